package embedded

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/logmining/drain"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/services/logs/internal/logstore"
	"github.com/triflow/triflow/services/logs/internal/logstore/storetest"
)

// storeModel pairs a store with its expected contents.
type storeModel struct {
	t       *rapid.T
	fs      *vfs.MemFS
	store   logstore.Store
	kept    []storetest.Entry // in commit order; bodies are unique
	created int
	// before is the retention cutoff.
	before time.Duration
}

func (m *storeModel) open() {
	m.store = openStore(m.t, m.fs, "logs", smallOptions)
}

func (m *storeModel) draw(name string, values ...string) string {
	return rapid.SampledFrom(values).Draw(m.t, name)
}

func (m *storeModel) second(name string) time.Duration {
	return time.Duration(rapid.IntRange(0, 200).Draw(m.t, name)) * time.Second
}

func (m *storeModel) append() {
	var all []storetest.Entry
	for range rapid.IntRange(0, 5).Draw(m.t, "records") {
		m.created++
		e := storetest.Entry{
			Service: m.draw("service", "cart", "pay"), At: m.second("time"),
			Body:     fmt.Sprintf("%s %d%s", m.draw("text", "Disk FULL", "ok", "été"), m.created, strings.Repeat(" more", rapid.IntRange(0, 60).Draw(m.t, "length"))),
			Severity: rapid.Int32Range(0, 24).Draw(m.t, "severity"), Template: rapid.ByteRange(0, 2).Draw(m.t, "template"),
			Resource: m.draw("region", "north", "south"), Scope: m.draw("library", "a", "b"), User: m.draw("user", "7", "ann", ""),
		}
		if rapid.Bool().Draw(m.t, "in a trace") {
			e.Trace, e.Span = id.Trace{rapid.ByteRange(1, 3).Draw(m.t, "trace")}, id.Span{rapid.ByteRange(1, 3).Draw(m.t, "span")}
		}

		all = append(all, e)
	}
	storetest.Commit(m.t, m.store, all...)

	for _, e := range all {
		if e.At >= m.before {
			m.kept = append(m.kept, e)
		}
	}
}

// crash simulates a power failure that loses part of the unsynced data.
func (m *storeModel) crash() {
	after := m.fs.CrashClone(vfs.CrashCloneCfg{
		UnsyncedDataPercent: rapid.IntRange(0, 100).Draw(m.t, "unsynced"), RNG: rand.New(rand.NewPCG(rapid.Uint64().Draw(m.t, "seed"), 0)),
	})
	require.NoError(m.t, m.store.Close())
	m.fs = after
	m.open()
	_, err := m.store.Retain(received.Add(m.before), 1<<40) // the service does this periodically
	require.NoError(m.t, err)
}

// expire applies time-based retention.
func (m *storeModel) expire() {
	before := m.second("before") / 2
	_, err := m.store.Retain(received.Add(before), 1<<40)
	require.NoError(m.t, err)
	m.remove(func(e storetest.Entry) bool { return e.At < before })
	m.before = max(m.before, before)
}

// shrink applies size-based retention.
func (m *storeModel) shrink() {
	maxBytes := rapid.Int64Range(0, 30_000).Draw(m.t, "bytes")
	_, err := m.store.Retain(time.Time{}, maxBytes)
	require.NoError(m.t, err)
	_, bytes := m.store.Size()
	require.LessOrEqual(m.t, bytes, maxBytes)

	remaining := make(map[string]bool)
	for _, l := range m.all(logstore.Query{}) {
		remaining[l.GetBody()] = true
	}
	m.remove(func(e storetest.Entry) bool { return !remaining[e.Body] })
	require.Len(m.t, m.kept, len(remaining))
}

func (m *storeModel) remove(matches func(storetest.Entry) bool) int {
	before := len(m.kept)
	m.kept = slices.DeleteFunc(m.kept, matches)
	return before - len(m.kept)
}

func (m *storeModel) delete() {
	n, err := m.store.Clear(context.Background())
	require.NoError(m.t, err)
	require.GreaterOrEqual(m.t, n, len(m.kept))
	m.kept = nil
}

// all returns the concatenated pages of a search.
func (m *storeModel) all(q logstore.Query) (logs []*logsv1.LogRecord) {
	q.Limit, q.ScanLimit = rapid.IntRange(1, 7).Draw(m.t, "limit"), rapid.IntRange(1, 50).Draw(m.t, "scan")
	for {
		page, err := m.store.Search(context.Background(), q)
		require.NoError(m.t, err)
		require.LessOrEqual(m.t, len(page.Logs), q.Limit)
		logs = append(logs, page.Logs...)
		if q.Cursor = page.Cursor; q.Cursor == "" {
			return logs
		}
	}
}

// query generates a query and the equivalent predicate.
func (m *storeModel) query() (logstore.Query, func(storetest.Entry) bool) {
	var q logstore.Query
	var rules []func(storetest.Entry) bool
	rule := func(name string, matches func(storetest.Entry) bool) bool {
		if rapid.IntRange(0, 4).Draw(m.t, name) > 0 {
			return false
		}

		rules = append(rules, matches)
		return true
	}
	if rule("by service", func(e storetest.Entry) bool { return e.Service == q.Service }) {
		q.Service = m.draw("service", "cart", "pay", "none")
	}
	if rule("by trace", func(e storetest.Entry) bool { return e.Trace == q.Trace }) {
		q.Trace = id.Trace{rapid.ByteRange(1, 4).Draw(m.t, "trace")}
	}
	if rule("by span", func(e storetest.Entry) bool { return e.Span == q.Span }) {
		q.Span = id.Span{rapid.ByteRange(1, 4).Draw(m.t, "span")}
	}
	if rule("by template", func(e storetest.Entry) bool { return slices.Contains(q.Templates, drain.ID{e.Template}) }) {
		q.Templates = rapid.SampledFrom([][]drain.ID{{{1}}, {{2}}, {{2}, {1}}}).Draw(m.t, "templates")
		q.Merged = rapid.Bool().Draw(m.t, "merged")
	}
	if rule("by severity", func(e storetest.Entry) bool { return e.Severity >= q.MinSeverity }) {
		q.MinSeverity = rapid.Int32Range(1, 24).Draw(m.t, "severity")
	}
	if rule("by text", func(e storetest.Entry) bool { return strings.Contains(strings.ToLower(e.Body), q.Contains) }) {
		q.Contains = m.draw("text", "disk full", "été", "ok 1", "none")
	}
	if rule("by user", func(e storetest.Entry) bool { return e.User == q.Attributes[0].Value }) {
		q.Attributes = append(q.Attributes, logstore.Attribute{Key: "user", Value: m.draw("user", "7", "ann", "bob", "")})
	}
	if rule("by region", func(e storetest.Entry) bool { return e.Resource == q.Attributes[len(q.Attributes)-1].Value }) {
		q.Attributes = append(q.Attributes, logstore.Attribute{Key: "region", Value: m.draw("region", "north", "south")})
	}
	if rule("not by region", func(e storetest.Entry) bool { return e.Resource != q.Without[0].Value }) {
		q.Without = append(q.Without, logstore.Attribute{Key: "region", Value: m.draw("no region", "north", "south")})
	}
	if rule("by time", func(e storetest.Entry) bool {
		return !received.Add(e.At).Before(q.From) && received.Add(e.At).Before(q.Until)
	}) {
		q.From = received.Add(m.second("from"))
		q.Until = q.From.Add(m.second("for") + 1)
	}
	return q, func(e storetest.Entry) bool {
		return !slices.ContainsFunc(rules, func(matches func(storetest.Entry) bool) bool { return !matches(e) })
	}
}

// search checks Search, Aggregate and Record against a scan of the model.
func (m *storeModel) search() {
	q, matches := m.query()
	want, found := map[string]int{}, m.all(q)
	for _, e := range m.kept {
		if matches(e) {
			want[e.Service]++
		}
	}
	require.True(m.t, slices.IsSortedFunc(found, func(a, b *logsv1.LogRecord) int {
		return cmp.Compare(b.GetTime().AsTime().UnixNano(), a.GetTime().AsTime().UnixNano())
	}))

	got, seen := map[string]int{}, map[string]bool{}
	for _, l := range found {
		i := slices.IndexFunc(m.kept, func(e storetest.Entry) bool { return e.Body == l.GetBody() })
		require.True(m.t, i >= 0 && matches(m.kept[i]) && !seen[l.GetBody()], "query %+v returned %v", q, l)
		seen[l.GetBody()] = true
		got[l.GetService()]++
		r, err := id.ParseTrace(l.GetId())
		require.NoError(m.t, err)
		full, err := m.store.Record(context.Background(), r)
		require.NoError(m.t, err)
		require.Equal(m.t, l.GetBody(), full.GetBody())
	}
	require.Equal(m.t, want, got)
	table, err := m.store.Aggregate(context.Background(), q, logstore.Grouping{Keys: []logstore.GroupKey{{Field: logstore.ByService}}})
	require.NoError(m.t, err)

	rows, _ := table.Top(10)
	counted := map[string]int{}
	for _, r := range rows {
		counted[(&logstore.Grouping{Keys: []logstore.GroupKey{{Field: logstore.ByService}}}).Values(r.Key)[0]] = int(r.Kept)
	}
	require.Equal(m.t, want, counted)
}

func TestStoreMatchesModelAcrossCrashes(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		h := &storeModel{t: t, fs: vfs.NewCrashableMem()}
		h.open()
		t.Repeat(map[string]func(*rapid.T){
			"append": func(*rapid.T) { h.append() },
			"more":   func(*rapid.T) { h.append() },
			"expire": func(*rapid.T) { h.expire() },
			"shrink": func(*rapid.T) { h.shrink() },
			"delete": func(*rapid.T) { h.delete() },
			"crash":  func(*rapid.T) { h.crash() },
			"search": func(*rapid.T) { h.search() },
		})
		require.NoError(t, h.store.Close())
	})
}
