package clickhouse

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	"github.com/triflow/triflow/pkg/storage/clickhouse"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

const (
	// maxQueryKeys keeps a statement below the default max_query_size of 256 KiB.
	maxQueryKeys = 8192
	// batchSpans is the number of spans above which traces are read in separate queries.
	batchSpans = 50_000
)

// part is one write of a trace.
type part struct {
	write    uint64
	storedAt time.Time
	// summary covers the spans of this part and of those that its writer had read.
	summary *model.TraceSummary
	at      location
	chunk   []byte // nil until the spans are read
}

// hasSpans returns false for a part that only updates the summary.
func (p *part) hasSpans() bool { return p.at.size > 0 }

// trace is a stored trace.
type trace struct {
	key   model.TraceKey
	parts []part // oldest first
	// summary is set by each, and spans if they were requested or had to be merged.
	summary *model.TraceSummary
	spans   []model.Spans
	view    *model.TraceView // caches parse
	// foundAt is the position of the index row that led to the trace, if any.
	foundAt blockstore.Position
}

func (t *trace) parse() (view *model.TraceView, err error) {
	if t.view == nil {
		if t.view, err = model.ParseView(t.spans); err != nil {
			return nil, fmt.Errorf("read trace %s: %w", t.key.ID, err)
		}
	}
	return t.view, nil
}

func (t *trace) latest() *model.TraceSummary { return t.parts[len(t.parts)-1].summary }

// written returns the times of the first and last parts that have spans, or zero times.
func (t *trace) written() (first, last time.Time) {
	for _, p := range t.parts {
		if p.hasSpans() {
			first, last = cmp.Or(first, p.storedAt), p.storedAt
		}
	}
	return first, last
}

// indexStart returns the start under which the trace is indexed. It is always the start of a part,
// so that a writer can supersede every earlier index row. It differs from the start of the trace only
// if merging concurrent writes changed the correction for clock skew.
func (t *trace) indexStart() int64 {
	start, earliest := t.summary.Start().UnixNano(), t.latest().Start().UnixNano()
	for _, p := range t.parts {
		at := p.summary.Start().UnixNano()
		if at == start {
			return start
		}
		earliest = min(earliest, at)
	}
	return earliest
}

// lookupKey returns the primary key of a trace in partsTable. Traces may share it.
func lookupKey(t model.TraceKey) uint64 {
	digest := t.Digest()
	return binary.BigEndian.Uint64(digest[:])
}

// selectParts reads columns from the parts of the given traces, except those of the excluded writes.
func (s *Store) selectParts(ctx context.Context, keys []model.TraceKey, excluded []uint64, columns string, dest []any, visit func(model.TraceKey, uint64) error) error {
	var tenant, hex string
	var write uint64
	for batch := range slices.Chunk(keys, maxQueryKeys) {
		numbers := make([]uint64, len(batch))
		for i, key := range batch {
			numbers[i] = lookupKey(key)
		}
		statement := clickhouse.Bind("SELECT Tenant, TraceId, WriteId, "+columns+" FROM "+partsTable+" WHERE Key IN (?)", numbers)
		if len(excluded) > 0 {
			statement = clickhouse.Bind("? AND WriteId NOT IN (?)", statement, excluded)
		}
		err := s.query(ctx, statement, append([]any{&tenant, &hex, &write}, dest...), func() error {
			t, err := id.ParseTrace(hex)
			if err != nil {
				return err
			}
			return visit(model.TraceKey{Tenant: tenant, ID: t}, write)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// find returns the parts, without spans, of the traces that are stored. It preserves their order and
// omits repeated keys.
func (s *Store) find(ctx context.Context, keys []model.TraceKey, excluded []uint64) ([]*trace, error) {
	found := make(map[model.TraceKey]*trace)
	var p part
	var encoded string
	dest := []any{&p.storedAt, &encoded, &p.at.block, &p.at.offset, &p.at.size}
	err := s.selectParts(ctx, keys, excluded, "StoredAt, Summary, BlockId, ChunkOffset, ChunkSize", dest, func(key model.TraceKey, write uint64) (err error) {
		if p.summary, err = model.ParseSummary([]byte(encoded)); err != nil {
			return fmt.Errorf("read trace %s: %w", key.ID, err)
		}
		if found[key] == nil {
			found[key] = &trace{key: key}
		}
		p.write, found[key].parts = write, slices.DeleteFunc(found[key].parts, func(retried part) bool { return retried.write == write })
		found[key].parts = append(found[key].parts, p)
		return nil
	})
	var traces []*trace
	for _, key := range keys {
		if t := found[key]; t != nil {
			slices.SortFunc(t.parts, func(a, b part) int {
				return cmp.Or(a.storedAt.Compare(b.storedAt), cmp.Compare(a.summary.Proto.GetSpanCount(), b.summary.Proto.GetSpanCount()), cmp.Compare(a.write, b.write))
			})
			traces = append(traces, t)
			delete(found, key)
		}
	}
	return traces, err
}

// findRetained is like find but omits expired traces.
func (s *Store) findRetained(ctx context.Context, keys []model.TraceKey, excluded []uint64) ([]*trace, error) {
	traces, err := s.find(ctx, keys, excluded)
	return slices.DeleteFunc(traces, func(t *trace) bool {
		_, last := t.written()
		return last.Before(time.Unix(0, s.expiredBefore.Load()))
	}), err
}

// detail selects how much of a trace is read.
type detail bool

const summaryOnly, withSpans detail = false, true

// each completes traces and visits them in order until visit returns false. It omits those that were
// deleted since they were found. Spans are read in batches and released after the visit.
func (s *Store) each(ctx context.Context, traces []*trace, d detail, visit func(*trace) (bool, error)) error {
	for len(traces) > 0 {
		n, spans := 0, 0
		var needed []*trace
		for ; n < len(traces) && spans < batchSpans; n++ {
			if t := traces[n]; d == withSpans || len(t.parts) > 1 {
				needed, spans = append(needed, t), spans+int(t.latest().Proto.GetSpanCount())
			} else {
				t.summary = t.latest()
			}
		}
		if err := s.readSpans(ctx, needed); err != nil {
			return err
		}
		for _, t := range traces[:n] {
			if t.summary == nil {
				continue
			}
			if more, err := visit(t); !more || err != nil {
				return err
			}
			t.spans, t.view = nil, nil
		}
		traces = traces[n:]
	}
	return nil
}

// readSpans reads and merges the spans of the parts that were found.
func (s *Store) readSpans(ctx context.Context, traces []*trace) error {
	if err := s.readChunks(ctx, traces); err != nil {
		return err
	}
	for _, t := range traces {
		if err := t.merge(); err != nil {
			return fmt.Errorf("read trace %s: %w", t.key.ID, err)
		}
	}
	return nil
}

// merge sets the spans and the summary from the chunks of the parts, if there are any.
func (t *trace) merge() error {
	var all []model.Spans
	for i := range t.parts {
		p := &t.parts[i]
		if len(p.chunk) == 0 {
			continue
		}
		spans, kind, err := model.ParseChunk(p.chunk)
		if err != nil {
			return err
		}
		if p.chunk = nil; kind == model.ChunkReplace { // the first of equal copies is kept
			all = slices.Insert(all, 0, spans)
		} else {
			all = append(all, spans)
		}
	}
	if len(all) == 0 {
		return nil
	}
	if len(t.parts) == 1 {
		t.summary, t.spans = t.latest(), all
		return nil
	}
	spans, view, err := model.Deduplicate(all)
	if err != nil {
		return err
	}
	t.summary, t.spans, t.view = t.summarize(view), spans, view
	return nil
}

// summarize combines the merged spans with the fields of the parts that spans do not determine.
func (t *trace) summarize(view *model.TraceView) *model.TraceSummary {
	latest := t.latest().Proto
	summary := model.Summarize(t.key.ID, view, latest.GetPhase(), &samplingv1.Decision{Policy: latest.GetPolicy(), AdjustedCount: latest.GetAdjustedCount()})
	to := summary.Proto
	to.Provisional, to.SettleTime = latest.GetProvisional(), latest.GetSettleTime()
	for _, p := range t.parts {
		from := p.summary.Proto
		to.Phase, to.ReusedTraceId = max(to.GetPhase(), from.GetPhase()), cmp.Or(to.GetReusedTraceId(), from.GetReusedTraceId())
		if len(from.GetClocks()) > len(to.GetClocks()) {
			to.Clocks = from.GetClocks()
		}
	}
	summary.Annotate(t.annotations())
	summary.CorrectTimes(view)
	return summary
}

// annotations returns the counts of truncated spans and conflicting copies, which are cumulative.
func (t *trace) annotations() (truncated, conflicting uint32) {
	for _, p := range t.parts {
		truncated, conflicting = max(truncated, p.summary.Proto.GetTruncatedSpanCount()), max(conflicting, p.summary.Proto.GetConflictingCopies())
	}
	return truncated, conflicting
}

// getter reads traces, first from those that were prefetched.
type getter struct {
	store    *Store
	excluded []uint64
	// prefetched has a nil element for a trace that is not stored.
	prefetched map[model.TraceKey]*trace
}

func (g *getter) get(ctx context.Context, key model.TraceKey, d detail) (*trace, error) {
	found, known := g.prefetched[key]
	if !known {
		err := g.store.call(ctx, callTimeout, "read trace "+key.ID.String(), func(ctx context.Context) error {
			traces, err := g.store.findRetained(ctx, []model.TraceKey{key}, g.excluded)
			if err != nil {
				return err
			}
			return g.store.each(ctx, traces, d, func(t *trace) (bool, error) {
				found = new(*t)
				return false, nil
			})
		})
		if err != nil {
			return nil, err
		}
	}
	if found == nil {
		return nil, tracestore.ErrNotFound
	}
	return found, nil
}

// Summary implements tracestore.Getter.
func (g *getter) Summary(ctx context.Context, key model.TraceKey) (*model.TraceSummary, error) {
	t, err := g.get(ctx, key, summaryOnly)
	if err != nil {
		return nil, err
	}
	return t.summary, nil
}

// Trace implements tracestore.Getter.
func (g *getter) Trace(ctx context.Context, key model.TraceKey) (*model.TraceSummary, []model.Spans, error) {
	t, err := g.get(ctx, key, withSpans)
	if err != nil {
		return nil, nil, err
	}
	return t.summary, t.spans, nil
}

// Summary implements tracestore.Store.
func (s *Store) Summary(ctx context.Context, key model.TraceKey) (*model.TraceSummary, error) {
	return (&getter{store: s}).Summary(ctx, key)
}

// Trace implements tracestore.Store.
func (s *Store) Trace(ctx context.Context, key model.TraceKey) (*model.TraceSummary, []model.Spans, error) {
	return (&getter{store: s}).Trace(ctx, key)
}

// Prefetch implements tracestore.Store.
func (s *Store) Prefetch(ctx context.Context, keys []model.TraceKey) (tracestore.Getter, error) {
	return s.prefetch(ctx, keys, nil)
}

// PrefetchCommitted implements tracestore.Store.
func (s *Store) PrefetchCommitted(ctx context.Context, keys []model.TraceKey) (tracestore.Getter, error) {
	return s.prefetch(ctx, keys, s.uncommitted)
}

// prefetch holds up to batchSpans spans in memory. Further traces are read when they are requested.
func (s *Store) prefetch(ctx context.Context, keys []model.TraceKey, excluded []uint64) (tracestore.Getter, error) {
	g := &getter{store: s, excluded: excluded, prefetched: make(map[model.TraceKey]*trace, len(keys))}
	if len(keys) == 0 {
		return g, nil
	}
	for _, key := range keys {
		g.prefetched[key] = nil
	}
	return g, s.call(ctx, callTimeout, "look up traces", func(ctx context.Context) error {
		traces, err := s.findRetained(ctx, keys, excluded)
		if err != nil {
			return err
		}
		var small []*trace
		spans := 0
		for _, t := range traces {
			if n := int(t.latest().Proto.GetSpanCount()); spans+n <= batchSpans {
				small, spans = append(small, t), spans+n
			} else {
				delete(g.prefetched, t.key)
			}
		}
		return s.each(ctx, small, withSpans, func(t *trace) (bool, error) {
			g.prefetched[t.key] = new(*t)
			return true, nil
		})
	})
}
