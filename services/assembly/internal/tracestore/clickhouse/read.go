package clickhouse

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/membudget"
	"github.com/triflow/triflow/pkg/otlp"
	ch "github.com/triflow/triflow/pkg/storage/clickhouse"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

const (
	// maxQueryKeys keeps a statement below the default max_query_size of 256 KiB.
	maxQueryKeys = 4096
	// batchSpans is the number of spans above which traces are read in separate queries.
	batchSpans = 50_000
)

// part is a row of tracesTable.
type part struct {
	write, version uint64
	storedAt       int64
	hasSpans       bool
	summary        *model.TraceSummary
}

// trace is a stored trace.
type trace struct {
	key   model.TraceKey
	parts []part // oldest first
	// readSpans sets these unless the trace was deleted since it was found.
	summary *model.TraceSummary
	spans   []model.Spans
}

func (t *trace) latest() *part { return &t.parts[len(t.parts)-1] }

func (t *trace) spanCount() int { return int(t.latest().summary.Proto.GetSpanCount()) }

// storedAt returns the time of the last write with spans.
func (t *trace) storedAt() int64 {
	last := t.parts[0].storedAt
	for _, p := range t.parts[1:] {
		last = max(last, p.storedAt)
	}
	return last
}

// hasWrite reports whether one of the parts belongs to the given write.
func hasWrite(parts []part, write uint64) bool {
	return slices.ContainsFunc(parts, func(p part) bool { return p.write == write })
}

// ofTraces selects the rows of the given traces, and of other combinations of their tenants and IDs.
func ofTraces(keys []model.TraceKey) ch.SQL {
	tenants, ids := make(map[string]bool), make([]string, len(keys))
	for i, key := range keys {
		tenants[key.Tenant] = true
		ids[i] = "x'" + key.ID.String() + "'"
	}
	return ch.Bind("Tenant IN (?) AND TraceId IN ("+strings.Join(ids, ",")+")", slices.Collect(maps.Keys(tenants)))
}

// find returns the retained traces among keys, without their spans and without the excluded writes.
func (s *Store) find(ctx context.Context, keys []model.TraceKey, excluded []uint64) (map[model.TraceKey]*trace, error) {
	parts := make(map[model.TraceKey][]part)
	var p part
	var tenant, traceID string
	var encoded []byte
	for batch := range slices.Chunk(keys, maxQueryKeys) {
		query := ch.Bind("SELECT Tenant, TraceId, WriteId, Version, StoredAt, toBool(has(Writes.WriteId, WriteId)), Summary FROM "+tracesTable+
			" WHERE ? ORDER BY Version, StoredAt, WriteId", ofTraces(batch))
		err := s.db.Each(ctx, query, []any{&tenant, &traceID, &p.write, &p.version, &p.storedAt, &p.hasSpans, &encoded}, func() error {
			key := model.TraceKey{Tenant: tenant, ID: id.Trace([]byte(traceID))}
			if slices.Contains(excluded, p.write) || hasWrite(parts[key], p.write) {
				return nil
			}

			var err error
			if p.summary, err = model.ParseSummary(encoded); err != nil {
				return fmt.Errorf("trace %s: %w", key.ID, err)
			}

			p.summary.Tenant = tenant
			p.summary.Proto.TraceId = key.ID.String()
			parts[key] = append(parts[key], p)
			return nil
		})
		if err != nil {
			return nil, err
		}
	}

	traces := make(map[model.TraceKey]*trace, len(parts))
	for _, key := range keys {
		if t := (&trace{key: key, parts: parts[key]}); len(t.parts) > 0 && t.storedAt() >= s.expiredBefore.Load() {
			traces[key] = t
		}
	}
	return traces, nil
}

// readSpans sets the spans and the summary of up to maxQueryKeys traces.
func (s *Store) readSpans(ctx context.Context, traces map[model.TraceKey]*trace) error {
	if len(traces) == 0 {
		return nil
	}

	// fragment collects the spans of one write of a trace.
	type fragment struct {
		write    uint64
		request  otlp.Writer
		arrivals []model.Arrival
	}
	fragments := make(map[model.TraceKey][]*fragment)
	keys := slices.Collect(maps.Keys(traces))
	query := ch.Bind("SELECT Tenant, TraceId, WriteId, ReceivedAt, "+s.schema.request.Row()+" FROM "+spansTable+
		" WHERE (Tenant, StoredAt, TraceId) GLOBAL IN (SELECT Tenant, StoredAt, TraceId FROM "+tracesTable+" WHERE ?)"+
		" ORDER BY Precedence, WriteId, Ordinal LIMIT 1 BY Tenant, TraceId, WriteId, Ordinal", ofTraces(keys))

	var tenant, traceID string
	var write uint64
	var received, usedBytes int64
	var row []byte
	var view otlp.Traces
	err := s.db.Each(ctx, query, []any{&tenant, &traceID, &write, &received, &row}, func() error {
		key := model.TraceKey{Tenant: tenant, ID: id.Trace([]byte(traceID))}
		if t := traces[key]; t == nil || !hasWrite(t.parts, write) {
			return nil
		}

		request, err := s.schema.request.Decode(row)
		if err := errors.Join(err, view.Scan(request, otlp.LevelFraming)); err != nil || len(view.Spans) != 1 {
			return errors.Join(fmt.Errorf("trace %s has an invalid span", key.ID), err)
		}

		if n := len(fragments[key]); n == 0 || fragments[key][n-1].write != write {
			fragments[key] = append(fragments[key], &fragment{write: write})
		}

		f := fragments[key][len(fragments[key])-1]
		f.request.AddSpan(&view, &view.Spans[0])
		if n := len(f.arrivals); n == 0 || f.arrivals[n-1].Time != received {
			f.arrivals = append(f.arrivals, model.Arrival{Time: received})
		}
		f.arrivals[len(f.arrivals)-1].Spans++

		usedBytes += int64(view.Spans[0].Raw.Len)
		return membudget.Reserve(ctx, usedBytes)
	})

	for key, all := range fragments {
		t := traces[key]
		for _, f := range all {
			t.spans = append(t.spans, model.Spans{Tenant: key.Tenant, Request: f.request.Bytes(), Arrivals: f.arrivals})
		}

		err = errors.Join(err, t.merge())
	}
	return err
}

// merge removes repeated spans. It derives the summary from the others, and from the fields of the parts
// that spans do not determine.
func (t *trace) merge() error {
	t.summary = t.latest().summary
	if len(t.parts) == 1 {
		return nil
	}

	spans, view, err := model.Deduplicate(t.spans)
	if err != nil {
		return fmt.Errorf("read trace %s: %w", t.key.ID, err)
	}

	latest := t.summary.Proto
	t.spans = spans
	t.summary = model.Summarize(t.key.ID, view, latest.GetPhase(), &samplingv1.Decision{Policy: latest.GetPolicy(), AdjustedCount: latest.GetAdjustedCount()})

	to := t.summary.Proto
	to.Provisional = latest.GetProvisional()
	to.SettleTime = latest.GetSettleTime()
	for _, p := range t.parts {
		from := p.summary.Proto
		to.Phase = max(to.GetPhase(), from.GetPhase())
		if to.GetReusedTraceId() == "" {
			to.ReusedTraceId = from.GetReusedTraceId()
		}
		if len(from.GetClocks()) > len(to.GetClocks()) {
			to.Clocks = from.GetClocks()
		}
	}

	t.summary.Annotate(t.annotations())
	t.summary.CorrectTimes(view)
	return nil
}

// annotations returns the counts of truncated spans and conflicting copies, which are cumulative.
func (t *trace) annotations() (truncated, conflicting uint32) {
	for _, p := range t.parts {
		truncated = max(truncated, p.summary.Proto.GetTruncatedSpanCount())
		conflicting = max(conflicting, p.summary.Proto.GetConflictingCopies())
	}
	return truncated, conflicting
}

// summaries returns the summaries of the retained traces among keys. It reads the spans of a trace only
// if it has several parts.
func (s *Store) summaries(ctx context.Context, keys []model.TraceKey, excluded []uint64) (map[model.TraceKey]*model.TraceSummary, error) {
	traces, err := s.find(ctx, keys, excluded)
	summaries := make(map[model.TraceKey]*model.TraceSummary, len(traces))
	for key, t := range traces {
		if len(t.parts) == 1 {
			summaries[key] = t.latest().summary
			delete(traces, key)
		}
	}

	for err == nil && len(traces) > 0 {
		batch := takeBatch(traces)
		err = s.readSpans(ctx, batch)
		for key, t := range batch {
			summaries[key] = t.summary
		}
	}
	return summaries, err
}

// takeBatch removes and returns at least one of the traces, if there is any, and as many as one query reads.
func takeBatch(traces map[model.TraceKey]*trace) map[model.TraceKey]*trace {
	batch := make(map[model.TraceKey]*trace)
	spans := 0
	for key, t := range traces {
		fits := len(batch) < maxQueryKeys && spans+t.spanCount() <= batchSpans
		if fits || len(batch) == 0 {
			batch[key] = t
			spans += t.spanCount()
			delete(traces, key)
		}
	}
	return batch
}

// getter reads traces, first from those that were prefetched.
type getter struct {
	store    *Store
	excluded []uint64
	// prefetched has a nil element for a trace that is not stored.
	prefetched map[model.TraceKey]*trace
}

// Summary implements tracestore.Getter.
func (g *getter) Summary(ctx context.Context, key model.TraceKey) (summary *model.TraceSummary, err error) {
	if _, known := g.prefetched[key]; known {
		summary, _, err = g.Trace(ctx, key)
		return summary, err
	}

	err = g.store.call(ctx, callTimeout, "read trace "+key.ID.String(), func(ctx context.Context) error {
		found, err := g.store.summaries(ctx, []model.TraceKey{key}, g.excluded)
		summary = found[key]
		return err
	})
	if err == nil && summary == nil {
		return nil, tracestore.ErrNotFound
	}
	return summary, err
}

// Trace implements tracestore.Getter.
func (g *getter) Trace(ctx context.Context, key model.TraceKey) (*model.TraceSummary, []model.Spans, error) {
	t, known := g.prefetched[key]
	if !known {
		single, err := g.store.prefetch(ctx, []model.TraceKey{key}, g.excluded)
		if err != nil {
			return nil, nil, err
		}

		t = single.prefetched[key]
	}
	if t == nil || t.summary == nil {
		return nil, nil, tracestore.ErrNotFound
	}
	return t.summary, t.spans, nil
}

// Prefetch implements tracestore.Store.
func (s *Store) Prefetch(ctx context.Context, keys []model.TraceKey) (tracestore.Getter, error) {
	return s.prefetch(ctx, keys, nil)
}

// PrefetchCommitted implements tracestore.Store.
func (s *Store) PrefetchCommitted(ctx context.Context, keys []model.TraceKey, firstKept ...model.TraceKey) (tracestore.Getter, error) {
	keys = slices.Clone(keys)
	var absent []model.TraceKey
	for _, key := range firstKept {
		if s.recent.has(key) {
			keys = append(keys, key)
		} else {
			absent = append(absent, key)
		}
	}

	g, err := s.prefetch(ctx, keys, s.uncommitted)
	for _, key := range absent {
		g.prefetched[key] = nil
	}
	return g, err
}

// prefetch holds one batch of traces in memory. Further traces are read when they are requested.
func (s *Store) prefetch(ctx context.Context, keys []model.TraceKey, excluded []uint64) (*getter, error) {
	g := &getter{store: s, excluded: excluded, prefetched: make(map[model.TraceKey]*trace, len(keys))}
	if len(keys) == 0 {
		return g, nil
	}
	return g, s.call(ctx, callTimeout, "read traces", func(ctx context.Context) error {
		traces, err := s.find(ctx, keys, excluded)
		if err != nil {
			return err
		}

		batch := takeBatch(traces)
		for _, key := range keys {
			if traces[key] == nil {
				g.prefetched[key] = batch[key]
			}
		}
		return s.readSpans(ctx, batch)
	})
}

// recentKeys is a cache of the hashes of the traces that this process wrote, in 16 MiB. It recognizes a
// trace ID that is reused after its sampling decision has expired. A key is still present after n others
// with probability exp(-n / 4,194,304). It is safe for concurrent use.
type recentKeys struct {
	seed  maphash.Seed
	slots [1 << 22]atomic.Uint32
}

func (r *recentKeys) add(key model.TraceKey) {
	hash := maphash.Comparable(r.seed, key)
	r.slots[hash%uint64(len(r.slots))].Store(uint32(hash >> 32))
}

func (r *recentKeys) has(key model.TraceKey) bool {
	hash := maphash.Comparable(r.seed, key)
	return r.slots[hash%uint64(len(r.slots))].Load() == uint32(hash>>32)
}
