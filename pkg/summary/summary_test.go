package summary

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/id"
)

const windowMillis = 5000

// merge returns the rows of one writer after a round trip through their encoding.
func merge(t *testing.T, blocks []Block, r Range) (rows []*Row, incomplete bool) {
	slices.SortStableFunc(blocks, func(a, b Block) int {
		return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Window, b.Window))
	})

	m := NewMerger(Ranges{r}, r.End)

	for _, b := range blocks {
		if b.Window == 0 || r.Contains(b.Window) {
			m.Add(1, b)
		}
	}

	rows, incomplete = m.Rows()
	rows, err := DecodeRows(EncodeRows(rows))
	require.NoError(t, err)

	return rows, incomplete
}

func TestRowsEqualAPlainCount(t *testing.T) {
	type observed struct {
		name     string
		window   int64
		duration time.Duration
		weight   float64
	}

	var (
		a      Accumulator
		blocks []Block
		live   []observed
	)

	random := rand.New(rand.NewPCG(1, 2))
	observe := func(o observed, sign float64) {
		a.Observe(NewSeries("tenant", &Key{Step: Step{Name: o.name}}), o.window, uint64(o.duration), sign*o.weight, id.Trace{1})
	}

	for i := range uint64(20_000) {
		switch n := random.IntN(1000); {
		case n < 20:
			blocks = append(blocks, a.Flush(i+1)...)
			if isRestart := n == 0; isRestart {
				a = Accumulator{}
			}
		case n < 300 && len(live) > 0:
			j := random.IntN(len(live))
			observe(live[j], -1)
			live = slices.Delete(live, j, j+1)
		default:
			o := observed{
				name: strconv.Itoa(random.IntN(20)), window: windowMillis * (110 + random.Int64N(20)),
				duration: time.Duration(random.IntN(1e6)) * time.Microsecond, weight: []float64{1, 2.5}[random.IntN(2)],
			}
			observe(o, 1)
			live = append(live, o)
		}
	}

	// The range spans two partitions.
	r := Range{Start: 115 * windowMillis, End: 125 * windowMillis}
	counts, seconds := map[string]float64{}, map[string]float64{}

	for _, o := range live {
		if r.Contains(o.window) {
			counts[o.name] += o.weight
			seconds[o.name] += o.weight * o.duration.Seconds()
		}
	}

	blocks = append(blocks, a.Flush(1e6)...)

	rows, incomplete := merge(t, blocks, r)
	require.False(t, incomplete)
	require.Len(t, rows, len(counts))

	for _, row := range rows {
		require.InDelta(t, counts[row.Name], row.Count, 0)
		require.InDelta(t, seconds[row.Name], row.Seconds, 1e-6)
		require.Equal(t, 10, row.ActiveSlots())
	}

	// The last step is shorter than the others.
	const step = 3 * windowMillis

	type nameAndStep struct {
		name  string
		index int64
	}

	want, got := map[nameAndStep]float64{}, map[nameAndStep]float64{}

	for _, o := range live {
		if r.Contains(o.window) {
			want[nameAndStep{o.name, (o.window - r.Start - 1) / step}] += o.weight
		}
	}

	for _, row := range stepsOf(blocks, r, step, "") {
		got[nameAndStep{row.Name, (row.Last-r.Start)/step - 1}] += row.Count
	}

	require.Equal(t, want, got)
	require.Empty(t, stepsOf(blocks, r, step, "another service"))
}

// stepsOf returns the rows of a Stepper for sorted blocks.
func stepsOf(blocks []Block, r Range, step int64, service string) []*Row {
	s := NewStepper(r, step, []string{service})

	for _, b := range blocks {
		if b.Window == 0 || r.Contains(b.Window) {
			s.Add(1, b)
		}
	}

	rows, _ := s.Rows()

	return rows
}

func TestOverflowKeepsTotalsAndNewErrors(t *testing.T) {
	const excess = 100

	var a Accumulator

	for i := range maxKeys + excess {
		a.Observe(NewSeries("", &Key{Step: Step{Name: strconv.Itoa(i)}}), windowMillis, 1, 1, id.Trace{})
	}

	a.Observe(NewSeries("", &Key{Step: Step{Name: "new"}, Outcome: Failed}), windowMillis, 1, 1, id.Trace{})

	counts := map[string]int{}

	rows, _ := merge(t, a.Flush(1), Range{End: windowMillis})
	for _, r := range rows {
		counts[r.Name] += int(r.Count)
	}

	require.Equal(t, excess, counts[Overflow])
	require.Equal(t, 1, counts["new"])
}

func TestRowsWithoutTheirKeysAreReported(t *testing.T) {
	var a Accumulator

	a.Observe(NewSeries("", &Key{}), windowMillis, 1, 1, id.Trace{})

	rows, incomplete := merge(t, a.Flush(1)[1:], Range{End: windowMillis})
	require.Empty(t, rows)
	require.True(t, incomplete)
}

func TestTemplates(t *testing.T) {
	for text, want := range map[string]string{
		"status: 503 after 2 tries [Errno 28]":           "status: 503 after # tries [Errno 28]",
		"order 17 not found":                             "order # not found",
		"job 0ffb638a-06bf-11f2-b996-73be952331e4 ended": "job # ended",
		"timed out after 30004ms.\n\t retrying":          "timed out after #. retrying",
		"read tcp 10.0.0.1:47744->10.0.0.7:5432: reset":  "read tcp #:#->10.0.0.7:5432: reset",
		"dial db-2:5432 at 14:59:24":                     "dial db-2:5432 at #:#:#",
	} {
		require.Equal(t, want, string(AppendTemplate(nil, []byte(text))))
	}
}

func TestMessagesAreMasked(t *testing.T) {
	var m Messages

	for _, text := range []string{
		"cannot reach postgres://app:opensesame@db/shop",
		"read-only: INSERT /* view=cart */ INTO mail (body) VALUES ('opensesame')",
	} {
		require.NotContains(t, fmt.Sprint(m.Get(1, 1, []byte(text))), "opensesame")
	}
}

func TestAMillionDistinctTextsHideNoRepeatedError(t *testing.T) {
	const repeated = "the disk is full"

	var m Messages

	distinct := map[Message]int{}

	for i := range 1_000_000 {
		// Digits would be masked, so the name has only letters.
		name := []byte(strconv.Itoa(i))
		for j := range name {
			name[j] += 'a' - '0'
		}

		distinct[m.Get(1, 1, append(name, " is not known"...))]++

		if i > 500_000 && i%1000 == 0 {
			distinct[m.Get(1, 1, []byte(repeated))]++
		}
	}

	require.Len(t, distinct, maxTemplates+2)
	require.Greater(t, distinct[Message{Template: repeated, Text: repeated}], 490)
}

func TestRootCause(t *testing.T) {
	require.Equal(t, "B: b", string(RootCause([]byte("E: e\n\tat x\nCaused by: A: a\n\tat y\nCaused by: B: b\n\tat z"))))
	require.Equal(t, "OSError: full", string(RootCause([]byte("Traceback (most recent call last):\n  File x\nOSError: full\n"))))
	require.Empty(t, RootCause([]byte("Error: e\n    at x")))
}

func TestPeaksShowWhenASlowdownBegan(t *testing.T) {
	var a Accumulator

	series := NewSeries("tenant", &Key{})
	for i, seconds := range []uint64{10, 11, 9, 90, 100, 10} {
		a.Observe(series, int64(i+1)*windowMillis, seconds*uint64(time.Second), 1, id.Trace{1})
	}

	rows, _ := merge(t, a.Flush(1), Range{End: 6 * windowMillis})
	require.Equal(t, []Peak{{Window: windowMillis, Seconds: 10}, {Window: 4 * windowMillis, Seconds: 90}}, rows[0].Peaks)
}

func TestTemplateKeepsVendorCodes(t *testing.T) {
	for text, want := range map[string]string{
		"ORA-00018":                           "ORA-00018",
		"Exception: HAPI-1223: 7 are unknown": "Exception: HAPI-1223: # are unknown",
		"order ORD-12345: not found":          "order #: not found",
		"no such order: ORD-12345":            "no such order: #",
	} {
		require.Equal(t, want, string(AppendTemplate(nil, []byte(text))))
	}
}
