package drain

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func line(text string) Line { return Line{Text: text, Time: time.Unix(1, 0), Severity: 9} }

func TestManyVariantsMerge(t *testing.T) {
	m := New("mail", Limits{Templates: 10, Tokens: 64})
	var ids []ID
	for _, user := range []string{"ann", "bob", "carol", "dave", "eve", "fred"} {
		ids = append(ids, m.Add(line("session "+user+" was opened by root")).ID)
	}
	require.Equal(t, 1, m.Len())

	for tmpl := range m.All {
		require.Equal(t, "session <*> was opened by root", tmpl.Text())
		require.EqualValues(t, 6, tmpl.Count)
		require.Subset(t, append(tmpl.Aliases, tmpl.ID), ids)
	}

	_, removed := m.Changed()
	require.Len(t, removed, 2)
}

func TestIDSurvivesGeneralization(t *testing.T) {
	m := New("mail", Limits{Templates: 10, Tokens: 64})
	for range 2 {
		m.Add(line("user ann has logged in from home"))
	}

	first := *m.Add(line("user ann has logged in from home"))
	for _, user := range []string{"bob", "carol", "dave", "eve"} {
		m.Add(line("user " + user + " has logged in from home"))
	}
	require.Equal(t, "user <*> has logged in from home", m.byID[first.ID].Text())

	again := New("mail", Limits{Templates: 10, Tokens: 64}).Add(line("user ann has logged in from home"))
	require.Equal(t, first.ID, again.ID, "the ID must depend only on the service and initial text")

	other := New("web", Limits{Templates: 1, Tokens: 9}).Add(line("user ann has logged in from home"))
	require.NotEqual(t, first.ID, other.ID)
}

func TestUniqueLinesDoNotEvictUsedTemplates(t *testing.T) {
	m := New("web", Limits{Templates: 20, Tokens: 64})
	for range 50 {
		m.Add(line("checkout failed: card declined"))
	}

	for i := range 5000 {
		m.Add(line(strings.Repeat(string(rune('a'+i%26)), 1+i/26%40) + " junk" + strings.Repeat("z", i%97)))
	}

	used := m.Add(line("checkout failed: card declined"))
	require.EqualValues(t, 51, used.Count)
	require.LessOrEqual(t, m.Len(), 20)
	require.EqualValues(t, 5051, total(m))
	require.Equal(t, Other, m.other.Text())
	require.Positive(t, m.other.Count)
}

func TestEmptyLineCountsAsOther(t *testing.T) {
	m := New("web", Limits{Templates: 1, Tokens: 4})
	require.Equal(t, Other, m.Add(line(" \t ")).Text())
	require.Equal(t, "<*>", m.Add(line("17")).Text())
	require.EqualValues(t, 2, total(m))
}

func TestLongLineIsTruncated(t *testing.T) {
	m := New("web", Limits{Templates: 5, Tokens: 8})
	long := strings.Repeat("word ", 100_000)
	a := m.Add(line(long))
	require.Same(t, a, m.Add(line(long+"!")))
	require.Equal(t, strings.Repeat("word ", 8)+Wildcard, a.Text())
	require.Len(t, a.Example, maxExample)
}

func TestExampleEndsAtRuneBoundary(t *testing.T) {
	m := New("web", Limits{Templates: 5, Tokens: 8})
	require.True(t, utf8.ValidString(m.Add(line("x"+strings.Repeat("é", 1000))).Example))
}

// words generates lines from values and a small vocabulary, so that templates collide.
func words() *rapid.Generator[string] {
	word := rapid.OneOf(
		rapid.SampledFrom([]string{"open", "close", "file", "user", "id=", "(", "a,b", "\"q\"", "x:", "level=warn", "[", "GET"}),
		rapid.Map(rapid.IntRange(0, 99), func(n int) string { return fmt.Sprint(n) }),
		rapid.StringMatching(`[a-c]{1,2}`),
	)
	return rapid.Map(rapid.SliceOfN(word, 0, 8), func(w []string) string { return strings.Join(w, " ") })
}

func TestCountsSumToLines(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := New("s", Limits{Templates: rapid.IntRange(1, 8).Draw(t, "templates"), Tokens: rapid.IntRange(1, 6).Draw(t, "tokens")})
		stored := map[ID]Template{}
		for n := range rapid.IntRange(0, 60).Draw(t, "lines") {
			m.Add(line(words().Draw(t, "line")))
			require.EqualValues(t, n+1, total(m))
			require.LessOrEqual(t, m.Len(), m.limits.Templates)
			if n%7 == 0 {
				apply(stored, m)
			}
		}
		apply(stored, m)
		restored := New("s", m.limits)
		for _, tmpl := range stored {
			restored.Restore(tmpl)
		}
		require.Equal(t, total(m), total(restored), "Changed must report the complete state")
		require.Equal(t, texts(m), texts(restored))
	})
}

func TestRestartDoesNotChangeIDs(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		limits := Limits{Templates: 1000, Tokens: 6}
		running, restarted := New("s", limits), New("s", limits)
		lines := rapid.SliceOfN(words(), 20, 40).Draw(t, "lines")

		for _, l := range lines[:15] {
			running.Add(line(l))
		}

		changed, _ := running.Changed()
		data, err := json.Marshal(changed)
		require.NoError(t, err)
		var stored []Template
		require.NoError(t, json.Unmarshal(data, &stored))

		for _, tmpl := range rapid.Permutation(stored).Draw(t, "order") {
			restarted.Restore(tmpl)
		}

		for _, l := range lines {
			require.Equal(t, running.Add(line(l)).ID, restarted.Add(line(l)).ID, l)
		}
	})
}

func TestMergedTemplateMatchesEarlierLines(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m, ids := New("s", Limits{Templates: 1000, Tokens: 6}), map[string]ID{}
		for _, l := range rapid.SliceOfN(words(), 20, 40).Draw(t, "lines") {
			ids["copy of "+l] = m.Add(line("copy of " + l)).ID
		}

		for l, id := range ids {
			text := m.byID[id].Text()
			require.Equal(t, strings.TrimSpace(l), substitute(text, Parameters(text, l)))
		}
	})
}

func TestKnownLineDoesNotAllocate(t *testing.T) {
	m := New("s", Limits{Templates: 10, Tokens: 64})
	require.Zero(t, testing.AllocsPerRun(10, func() { m.Add(line(`sent 3 items to="ann" in 5ms`)) }))
}

func substitute(template string, values []string) string {
	for _, v := range values {
		template = strings.Replace(template, Wildcard, v, 1)
	}
	return template
}

func texts(m *Miner) (out []string) {
	for tmpl := range m.All {
		out = append(out, tmpl.Text())
	}
	slices.Sort(out)
	return out
}

func apply(stored map[ID]Template, m *Miner) {
	changed, removed := m.Changed()
	for _, id := range removed {
		delete(stored, id)
	}

	for _, tmpl := range changed {
		stored[tmpl.ID] = tmpl
	}
}

func total(m *Miner) (n uint64) {
	for tmpl := range m.All {
		n += tmpl.Count
	}
	return n
}

func BenchmarkAdd(b *testing.B) {
	lines := []string{
		"consumed message topic=orders.retry partition=8 offset=3127422 lag=203",
		"cache hit for key cart:678e8a64-60c1-4d3c-854a-3dd906e70459",
		`level=info ts=2026-06-20T09:27:49Z caller=ads.go:440 msg="ad served" campaign=17 user=alice latency=12ms`,
		"slow request: /api/cart/3705 took 5.34s (limit 500ms)",
		"Transaction 074aff5f-cacf-7dee-bb85-ebd98e140c3c processed in 1.93s",
	}
	m := New("shop", Limits{Templates: 1000, Tokens: 128})
	now := time.Unix(1, 0)
	b.ReportAllocs()

	for i := 0; b.Loop(); i++ {
		m.Add(Line{Text: lines[i%len(lines)], Time: now})
		if i%1000 == 0 {
			m.Changed()
		}
	}
}

func TestExampleHasNoColors(t *testing.T) {
	m := New("rate", Limits{Templates: 10, Tokens: 64})
	require.Equal(t, "PNC no cache", m.Add(line("\x1b[1m\x1b[31mPNC\x1b[0m no cache")).Example)
}
