package clickhouse

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	driver "github.com/ClickHouse/clickhouse-go/v2"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/trace/spanclass"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// write holds the changes that are inserted together. It has at most one change per trace.
type write struct {
	id        uint64
	time      int64 // Unix nanoseconds
	fragments []tracestore.Fragment
	// summaries update stored traces without adding spans.
	summaries []*model.TraceSummary
}

// Commit implements tracestore.Store.
func (s *Store) Commit(ctx context.Context, c *tracestore.Commit) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	if len(c.Fragments) > 0 || len(c.Annotations) > 0 {
		err := s.call(ctx, callTimeout, fmt.Sprintf("write %d traces", len(c.Fragments)), func(ctx context.Context) error {
			w := &write{id: s.nextWrite, time: c.Time.UnixNano(), fragments: slices.Clone(c.Fragments)}
			if err := s.annotate(ctx, w, c.Annotations); err != nil {
				return err
			}
			return s.write(ctx, w)
		})
		if err != nil {
			return err
		}
	}

	checkpoint := *c
	checkpoint.Fragments = nil
	checkpoint.Annotations = nil
	checkpoint.WriteState = s.writeState(s.nextWrite + 1)
	if err := s.local.Commit(ctx, &checkpoint); err != nil {
		return err
	}
	s.nextWrite++
	return nil
}

// annotate adds annotations to w. It ignores uncommitted attempts, so that none is applied twice.
func (s *Store) annotate(ctx context.Context, w *write, annotations []tracestore.Annotation) error {
	var keys []model.TraceKey
	counts := make(map[model.TraceKey]tracestore.Annotation)
	for _, a := range annotations {
		if a.Truncated > 0 || a.Conflicting > 0 {
			keys = append(keys, a.Trace)
			counts[a.Trace] = a
		}
	}

	traces, err := s.find(ctx, keys, slices.Concat(s.uncommitted, []uint64{w.id}))
	for key, t := range traces {
		summary := t.latest().summary
		summary.Proto.TruncatedSpanCount, summary.Proto.ConflictingCopies = t.annotations()
		summary.Annotate(counts[key].Truncated, counts[key].Conflicting)
		w.summaries = append(w.summaries, summary)
	}
	return err
}

// MarkReconciled implements tracestore.Store.
func (s *Store) MarkReconciled(ctx context.Context, now time.Time, keys []model.TraceKey, amended []tracestore.Fragment) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()

	err := s.call(ctx, callTimeout, fmt.Sprintf("mark %d traces reconciled", len(keys)), func(ctx context.Context) error {
		traces, err := s.find(ctx, keys, s.uncommitted)
		if err != nil {
			return err
		}

		w := &write{id: s.opts.Rand(), time: now.UnixNano()}
		for _, f := range amended {
			if traces[f.Key()] != nil { // deleted traces are not restored
				w.fragments = append(w.fragments, f)
				delete(traces, f.Key())
			}
		}

		for _, t := range traces {
			if summary := t.latest().summary; summary.Proto.GetProvisional() {
				summary.Proto.Provisional = false
				w.summaries = append(w.summaries, summary)
			}
		}
		return s.write(ctx, w)
	})
	if err != nil {
		return err
	}
	return s.local.MarkReconciled(ctx, now, keys, nil)
}

// write inserts the spans and then the summaries. It reads only the traces that w amends. The caller
// holds writeMu.
func (s *Store) write(ctx context.Context, w *write) error {
	slices.SortFunc(w.fragments, compareFragments) // saves the server from sorting the spans

	spanColumns := s.schema.spanColumns()
	spanColumns.Reset()
	var amended []model.TraceKey
	var view otlp.Traces
	var request otlp.Writer
	newSpans := make([]int, len(w.fragments))
	for i := range w.fragments {
		f := &w.fragments[i]
		if err := view.Scan(f.Spans.Request, otlp.LevelFraming); err != nil {
			return fmt.Errorf("trace %s: %w", f.Trace, err)
		}
		s.appendSpans(w, f, &view, &request)
		if !f.ReplacesAll && !f.ReplacesSome {
			newSpans[i] = len(view.Spans)
		}
		if newSpans[i] < int(f.Summary.Proto.GetSpanCount()) {
			amended = append(amended, f.Key())
		}
		s.recent.add(f.Key())
	}

	for _, summary := range w.summaries {
		amended = append(amended, model.TraceKey{Tenant: summary.Tenant, ID: summary.ID()})
	}

	earlier, err := s.find(ctx, amended, []uint64{w.id})
	if err != nil {
		return err
	}

	s.schema.trace.Reset()

	for i, f := range w.fragments {
		own := part{write: w.id, storedAt: w.time, hasSpans: true, summary: f.Summary}
		if err := s.appendSummary(own, newSpans[i], earlier[f.Key()]); err != nil {
			return err
		}
	}

	for _, summary := range w.summaries {
		t := earlier[model.TraceKey{Tenant: summary.Tenant, ID: summary.ID()}]
		if t == nil { // deleted meanwhile
			continue
		}
		if err := s.appendSummary(part{write: w.id, storedAt: t.storedAt(), summary: summary}, 0, t); err != nil {
			return err
		}
	}

	// A block has no duplicates, and merging it row by row would triple the server's cost.
	ctx = driver.Context(ctx, driver.WithSettings(driver.Settings{"optimize_on_insert": 0}))
	if err := s.db.Insert(ctx, spansTable, spanColumns); err != nil {
		return err
	}
	return s.db.Insert(ctx, tracesTable, s.schema.trace)
}

// compareFragments orders fragments by tenant and then by trace ID.
func compareFragments(a, b tracestore.Fragment) int {
	if c := cmp.Compare(a.Summary.Tenant, b.Summary.Tenant); c != 0 {
		return c
	}
	return bytes.Compare(a.Trace[:], b.Trace[:])
}

// appendSpans adds the rows of spansTable for f, whose spans are in view.
func (s *Store) appendSpans(w *write, f *tracestore.Fragment, view *otlp.Traces, request *otlp.Writer) {
	precedence := w.time
	if f.ReplacesAll {
		precedence = -w.time
	}

	arrivals := f.Spans.Arrivals
	var arrival model.Arrival // of the remaining spans in the current run
	for i := range view.Spans {
		for arrival.Spans == 0 && len(arrivals) > 0 {
			arrival, arrivals = arrivals[0], arrivals[1:]
		}
		if arrival.Spans == 0 {
			arrival = model.Arrival{Spans: 1}
		}
		arrival.Spans--
		span := &view.Spans[i]
		resolved := s.entities.Resolve(&view.Groups, span.Resource)
		s.schema.span.Append(f.Summary.Tenant, w.time, w.id, int64(i), precedence, arrival.Time,
			resolved.Service.Name, resolved.ServiceID, uint64(spanclass.Instance(view, span, resolved.Instance)))
		request.AddSpan(view, span)
		s.schema.request.Append(request.Bytes())
	}
}

// appendSummary adds a row of tracesTable. It locates all writes of earlier, which is nil for a new
// trace, so that a query of a time range needs no rows outside it.
func (s *Store) appendSummary(own part, newSpans int, earlier *trace) error {
	id, summary := own.summary.ID(), proto.CloneOf(own.summary.Proto)
	summary.TraceId = ""
	encoded, err := model.AppendSummary(nil, &model.TraceSummary{Proto: summary, Groups: own.summary.Groups, MoreGroups: own.summary.MoreGroups})
	if err != nil {
		return err
	}

	parts := []part{own}
	if earlier != nil {
		parts = append(parts, earlier.parts...)
	}

	start := own.summary.Start().UnixNano()
	minStart, maxStart := start, start
	var writes [][]any
	for _, p := range parts {
		minStart = min(minStart, p.summary.Start().UnixNano())
		maxStart = max(maxStart, p.summary.Start().UnixNano())
		own.version = max(own.version, p.version)
		if p.hasSpans {
			writes = append(writes, []any{p.storedAt, p.write})
		}
	}

	version := (own.version>>32+1)<<32 | uint64(summary.GetSpanCount())
	s.schema.trace.Append(own.summary.Tenant, start, id[:], own.write, own.storedAt, version, int64(newSpans), minStart, maxStart,
		int64(summary.GetDuration().AsDuration()), max(summary.GetAdjustedCount(), 1), uint64(summary.GetErrorCount()),
		summary.GetRootService(), summary.GetRootServiceId(), summary.GetRootOperation(), encoded, writes)
	return nil
}
