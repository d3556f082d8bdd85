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
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/services/logs/internal/drain"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

// storeModel pairs a store with its expected contents.
type storeModel struct {
	t       *rapid.T
	fs      *vfs.MemFS
	store   logstore.Store
	kept    []entry // in commit order; bodies are unique
	created int
	// before is the retention cutoff.
	before time.Duration
}

func (h *storeModel) open() {
	var err error
	h.store, err = Open(h.fs, "logs", smallOptions)
	require.NoError(h.t, err)
}

func (h *storeModel) draw(name string, values ...string) string {
	return rapid.SampledFrom(values).Draw(h.t, name)
}

func (h *storeModel) second(name string) time.Duration {
	return time.Duration(rapid.IntRange(0, 200).Draw(h.t, name)) * time.Second
}

func (h *storeModel) append() {
	var all []entry
	for range rapid.IntRange(0, 5).Draw(h.t, "records") {
		h.created++
		e := entry{
			tenant: h.draw("tenant", "", "shop", "bank"), service: h.draw("service", "cart", "pay"), at: h.second("time"),
			body:     fmt.Sprintf("%s %d%s", h.draw("text", "Disk FULL", "ok", "été"), h.created, strings.Repeat(" more", rapid.IntRange(0, 60).Draw(h.t, "length"))),
			severity: rapid.Int32Range(0, 24).Draw(h.t, "severity"), template: rapid.ByteRange(0, 2).Draw(h.t, "template"),
			resource: h.draw("region", "north", "south"), scope: h.draw("library", "a", "b"), user: h.draw("user", "7", "ann", ""),
		}
		if rapid.Bool().Draw(h.t, "in a trace") {
			e.trace, e.span = id.Trace{rapid.ByteRange(1, 3).Draw(h.t, "trace")}, id.Span{rapid.ByteRange(1, 3).Draw(h.t, "span")}
		}
		all = append(all, e)
	}
	commit(h.t, h.store, all...)
	for _, e := range all {
		if e.at >= h.before {
			h.kept = append(h.kept, e)
		}
	}
}

// crash simulates a power failure that loses part of the unsynced data.
func (h *storeModel) crash() {
	after := h.fs.CrashClone(vfs.CrashCloneCfg{
		UnsyncedDataPercent: rapid.IntRange(0, 100).Draw(h.t, "unsynced"), RNG: rand.New(rand.NewPCG(rapid.Uint64().Draw(h.t, "seed"), 0)),
	})
	require.NoError(h.t, h.store.Close())
	h.fs = after
	h.open()
	_, err := h.store.Retain(received.Add(h.before), 1<<40) // the service does this periodically
	require.NoError(h.t, err)
}

// expire applies time-based retention.
func (h *storeModel) expire() {
	before := h.second("before") / 2
	_, err := h.store.Retain(received.Add(before), 1<<40)
	require.NoError(h.t, err)
	h.remove(func(e entry) bool { return e.at < before })
	h.before = max(h.before, before)
}

// shrink applies size-based retention.
func (h *storeModel) shrink() {
	maxBytes := rapid.Int64Range(0, 30_000).Draw(h.t, "bytes")
	_, err := h.store.Retain(time.Time{}, maxBytes)
	require.NoError(h.t, err)
	_, bytes := h.store.Size()
	require.LessOrEqual(h.t, bytes, maxBytes)
	remaining := make(map[string]bool)
	for _, l := range h.all(logstore.Query{}) {
		remaining[l.GetBody()] = true
	}
	h.remove(func(e entry) bool { return !remaining[e.body] })
	require.Len(h.t, h.kept, len(remaining))
}

func (h *storeModel) remove(matches func(entry) bool) int {
	before := len(h.kept)
	h.kept = slices.DeleteFunc(h.kept, matches)
	return before - len(h.kept)
}

func (h *storeModel) delete() {
	tenant := h.draw("tenant", "shop", "bank", "none")
	n, err := h.store.Delete(context.Background(), tenant)
	require.NoError(h.t, err)
	require.Equal(h.t, h.remove(func(e entry) bool { return e.tenant == tenant }), n)
}

// all returns the concatenated pages of a search.
func (h *storeModel) all(q logstore.Query) (logs []*logsv1.LogRecord) {
	q.Limit, q.ScanLimit = rapid.IntRange(1, 7).Draw(h.t, "limit"), rapid.IntRange(1, 50).Draw(h.t, "scan")
	for {
		page, err := h.store.Search(q)
		require.NoError(h.t, err)
		require.LessOrEqual(h.t, len(page.Logs), q.Limit)
		logs = append(logs, page.Logs...)
		if q.Cursor = page.Cursor; q.Cursor == "" {
			return logs
		}
	}
}

// query generates a query and the equivalent predicate.
func (h *storeModel) query() (logstore.Query, func(entry) bool) {
	var q logstore.Query
	var rules []func(entry) bool
	rule := func(name string, matches func(entry) bool) bool {
		if rapid.IntRange(0, 4).Draw(h.t, name) > 0 {
			return false
		}
		rules = append(rules, matches)
		return true
	}
	if rule("by tenant", func(e entry) bool { return e.tenant == q.Tenant }) {
		q.Tenant = h.draw("tenant", "shop", "bank")
	}
	if rule("by service", func(e entry) bool { return e.service == q.Service }) {
		q.Service = h.draw("service", "cart", "pay", "none")
	}
	if rule("by trace", func(e entry) bool { return e.trace == q.Trace }) {
		q.Trace = id.Trace{rapid.ByteRange(1, 4).Draw(h.t, "trace")}
	}
	if rule("by span", func(e entry) bool { return e.span == q.Span }) {
		q.Span = id.Span{rapid.ByteRange(1, 4).Draw(h.t, "span")}
	}
	if rule("by template", func(e entry) bool { return slices.Contains(q.Templates, drain.ID{e.template}) }) {
		q.Templates = []drain.ID{{1}, {2}}[:rapid.IntRange(1, 2).Draw(h.t, "templates")]
	}
	if rule("by severity", func(e entry) bool { return e.severity >= q.MinSeverity }) {
		q.MinSeverity = rapid.Int32Range(1, 24).Draw(h.t, "severity")
	}
	if rule("by text", func(e entry) bool { return strings.Contains(strings.ToLower(e.body), q.Contains) }) {
		q.Contains = h.draw("text", "disk full", "été", "ok 1", "none")
	}
	if rule("by user", func(e entry) bool { return e.user == q.Attributes[0].Value }) {
		q.Attributes = append(q.Attributes, logstore.Attribute{Key: "user", Value: h.draw("user", "7", "ann", "bob", "")})
	}
	if rule("by region", func(e entry) bool { return e.resource == q.Attributes[len(q.Attributes)-1].Value }) {
		q.Attributes = append(q.Attributes, logstore.Attribute{Key: "region", Value: h.draw("region", "north", "south")})
	}
	if rule("not by region", func(e entry) bool { return e.resource != q.Without[0].Value }) {
		q.Without = append(q.Without, logstore.Attribute{Key: "region", Value: h.draw("no region", "north", "south")})
	}
	if rule("by time", func(e entry) bool { return !received.Add(e.at).Before(q.From) && received.Add(e.at).Before(q.Until) }) {
		q.From = received.Add(h.second("from"))
		q.Until = q.From.Add(h.second("for") + 1)
	}
	return q, func(e entry) bool {
		return !slices.ContainsFunc(rules, func(matches func(entry) bool) bool { return !matches(e) })
	}
}

// search checks Search, Aggregate and Record against a scan of the model.
func (h *storeModel) search() {
	q, matches := h.query()
	want, found := map[string]int{}, h.all(q)
	for _, e := range h.kept {
		if matches(e) {
			want[e.service]++
		}
	}
	require.True(h.t, slices.IsSortedFunc(found, func(a, b *logsv1.LogRecord) int {
		return cmp.Compare(b.GetTime().AsTime().UnixNano(), a.GetTime().AsTime().UnixNano())
	}))
	got, seen := map[string]int{}, map[string]bool{}
	for _, l := range found {
		i := slices.IndexFunc(h.kept, func(e entry) bool { return e.body == l.GetBody() })
		require.True(h.t, i >= 0 && matches(h.kept[i]) && !seen[l.GetBody()], "query %+v returned %v", q, l)
		seen[l.GetBody()] = true
		got[l.GetService()]++
		r, err := id.ParseTrace(l.GetId())
		require.NoError(h.t, err)
		full, err := h.store.Record(r)
		require.NoError(h.t, err)
		require.Equal(h.t, l.GetBody(), full.GetBody())
	}
	require.Equal(h.t, want, got)
	table, err := h.store.Aggregate(context.Background(), q, logstore.Grouping{Keys: []logstore.GroupKey{{Field: logstore.ByService}}})
	require.NoError(h.t, err)
	rows, _ := table.Top(10)
	counted := map[string]int{}
	for _, r := range rows {
		counted[(&logstore.Grouping{Keys: []logstore.GroupKey{{Field: logstore.ByService}}}).Values(r.Key)[0]] = int(r.Kept)
	}
	require.Equal(h.t, want, counted)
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
