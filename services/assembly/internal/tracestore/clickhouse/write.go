package clickhouse

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// write holds the changes that are inserted together. It has at most one part per trace.
type write struct {
	id        uint64
	time      time.Time
	fragments []tracestore.Fragment
	// summaries update stored traces without adding spans.
	summaries []*model.TraceSummary
	// reindex lists stored traces that have no fragment but whose index row may be missing or outdated.
	reindex []model.TraceKey
}

// Commit implements tracestore.Store.
func (s *Store) Commit(ctx context.Context, c *tracestore.Commit) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	if len(c.Fragments) > 0 || len(c.Annotations) > 0 {
		err := s.call(ctx, callTimeout, fmt.Sprintf("write %d traces", len(c.Fragments)), func(ctx context.Context) error {
			w := &write{id: s.nextWrite, time: c.Time, fragments: c.Fragments}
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
	checkpoint.Fragments, checkpoint.Annotations, checkpoint.WriteState = nil, nil, s.writeState(s.nextWrite+1)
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
		w.reindex = append(w.reindex, a.Trace)
		if a.Truncated > 0 || a.Conflicting > 0 {
			keys, counts[a.Trace] = append(keys, a.Trace), a
		}
	}
	traces, err := s.findRetained(ctx, keys, slices.Concat(s.uncommitted, []uint64{w.id}))
	for _, t := range traces {
		summary := t.latest()
		summary.Proto.TruncatedSpanCount, summary.Proto.ConflictingCopies = t.annotations()
		summary.Annotate(counts[t.key].Truncated, counts[t.key].Conflicting)
		w.summaries = append(w.summaries, summary)
	}
	return err
}

// MarkReconciled implements tracestore.Store.
func (s *Store) MarkReconciled(ctx context.Context, now time.Time, keys []model.TraceKey, amended []tracestore.Fragment) error {
	if len(keys) == 0 {
		return nil
	}
	fragments := make(map[model.TraceKey]tracestore.Fragment, len(amended))
	for _, f := range amended {
		fragments[f.Key()] = f
	}
	err := s.call(ctx, callTimeout, fmt.Sprintf("mark %d traces reconciled", len(keys)), func(ctx context.Context) error {
		traces, err := s.findRetained(ctx, keys, s.uncommitted)
		if err != nil {
			return err
		}
		w := &write{id: s.opts.Rand(), time: now}
		for _, t := range traces { // deleted traces are not restored
			if f, ok := fragments[t.key]; ok {
				w.fragments = append(w.fragments, f)
			} else if summary := t.latest(); summary.Proto.GetProvisional() {
				summary.Proto.Provisional = false
				w.summaries, w.reindex = append(w.summaries, summary), append(w.reindex, t.key)
			}
		}
		return s.write(ctx, w)
	})
	if err != nil {
		return err
	}
	return s.local.MarkReconciled(ctx, now, keys, nil)
}

// write inserts into the tables in the order that the package comment explains.
func (s *Store) write(ctx context.Context, w *write) error {
	if len(w.fragments) > 0 {
		if err := s.insert(ctx, spansSchema(), func(add addRow) error { return appendSpans(w, add) }); err != nil {
			return err
		}
	}
	if len(w.fragments) > 0 || len(w.summaries) > 0 {
		if err := s.insert(ctx, partsSchema(), w.appendParts); err != nil {
			return err
		}
	}
	rows, err := s.indexRows(ctx, w)
	if err != nil || len(rows) == 0 {
		return err
	}
	return s.insert(ctx, indexSchema(), func(add addRow) error {
		for _, row := range rows {
			if err := add(row...); err != nil {
				return err
			}
		}
		return nil
	})
}

// addRow appends one value to each column of a batch. It does not retain its arguments.
type addRow func(values ...any) error

// insert sends the rows that fill adds as one block.
func (s *Store) insert(ctx context.Context, t table, fill func(addRow) error) error {
	names := make([]string, len(t.columns))
	for i, c := range t.columns {
		names[i] = c.name
	}
	batch, err := s.db.PrepareBatch(ctx, "INSERT INTO "+t.name+" ("+strings.Join(names, ", ")+")")
	if err != nil {
		return fmt.Errorf("insert into %s: %w", t.name, classify(err))
	}
	defer batch.Close()
	if err = fill(batch.Append); err == nil {
		err = classify(batch.Send())
	}
	if err != nil {
		return fmt.Errorf("insert into %s: %w", t.name, err)
	}
	return nil
}

func (w *write) appendParts(add addRow) error {
	var encoded, chunk []byte
	addPart := func(summary *model.TraceSummary, chunk []byte) (err error) {
		trimmed := *summary
		trimmed.Outline = nil // aggregations use spansTable
		if encoded, err = model.AppendSummary(encoded[:0], &trimmed); err != nil {
			return err
		}
		key := model.TraceKey{Tenant: summary.Tenant, ID: summary.ID()}
		return add(lookupKey(key), key.Tenant, summary.Proto.GetTraceId(), w.id, w.time, len(chunk) > 0, encoded, chunk)
	}
	for i := range w.fragments {
		f, kind := &w.fragments[i], model.ChunkAppend
		if f.ReplacesAll {
			kind = model.ChunkReplace
		}
		chunk = model.AppendChunk(chunk[:0], &f.Spans, kind)
		if err := addPart(f.Summary, chunk); err != nil {
			return err
		}
	}
	for _, summary := range w.summaries {
		if err := addPart(summary, []byte{}); err != nil {
			return err
		}
	}
	return nil
}

// indexRows returns the index rows for the traces of w, whose parts must have been inserted.
func (s *Store) indexRows(ctx context.Context, w *write) (rows [][]any, err error) {
	keys := make([]model.TraceKey, len(w.fragments))
	for i := range w.fragments {
		keys[i] = w.fragments[i].Key()
	}
	merge, hasOthers := slices.Clone(w.reindex), make(map[model.TraceKey]bool)
	err = s.selectParts(ctx, keys, []uint64{w.id}, "HasSpans", []any{new(bool)}, func(key model.TraceKey, _ uint64) error {
		merge, hasOthers[key] = append(merge, key), true
		return nil
	})
	if err != nil {
		return nil, err
	}
	for i, f := range w.fragments {
		if hasOthers[keys[i]] {
			continue
		}
		t := trace{key: keys[i], parts: []part{{storedAt: w.time, summary: f.Summary, hasSpans: true}}, summary: f.Summary, spans: []model.Spans{f.Spans}}
		if rows, err = t.appendIndexRows(rows); err != nil {
			return nil, err
		}
	}
	traces, err := s.find(ctx, merge, nil)
	if err != nil {
		return nil, err
	}
	err = s.each(ctx, traces, withSpans, func(t *trace) (more bool, err error) {
		rows, err = t.appendIndexRows(rows)
		return true, err
	})
	return rows, err
}

// appendIndexRows appends the current row of a trace, and a superseded row for each other start.
func (t *trace) appendIndexRows(rows [][]any) ([][]any, error) {
	groups, err := t.groups()
	if err != nil {
		return nil, err
	}
	n := len(groups)
	services, names, operations, failures := make([]string, n), make([]string, n), make([]string, n), make([]bool, n)
	for i, g := range groups {
		services[i], names[i], operations[i], failures[i] = g.Service, entity.ServiceName(g.Service), g.Operation, g.Failed
	}
	starts := make([]int64, len(t.parts))
	for i, p := range t.parts {
		starts[i] = p.summary.Start().UnixNano()
	}
	slices.Sort(starts)
	// The version grows with each part, even after the TTL has deleted earlier ones.
	version := uint64(t.parts[len(t.parts)-1].storedAt.Unix())<<24 | uint64(len(t.parts))
	first, last := t.written()
	digest, summary, current := t.key.Digest(), t.summary.Proto, t.indexStart()
	for _, start := range slices.Compact(starts) {
		rows = append(rows, []any{
			t.key.Tenant, ^start, digest[:], summary.GetTraceId(), version, start != current, first, last,
			int64(summary.GetDuration().AsDuration()), max(summary.GetAdjustedCount(), 1), summary.GetRootServiceId(), summary.GetRootOperation(),
			services, names, operations, failures,
		})
	}
	return rows, nil
}

// groups returns the groups of the summary, or one per span if those are truncated.
func (t *trace) groups() ([]model.Group, error) {
	if !t.summary.MoreGroups {
		return t.summary.Groups, nil
	}
	view, err := t.parse()
	if err != nil {
		return nil, err
	}
	groups := make([]model.Group, len(view.Entries))
	for i := range groups {
		groups[i] = model.Group{Service: view.ServiceID(int32(i)), Operation: view.Operation(int32(i)), Failed: view.Entries[i].Failed()}
	}
	return groups, nil
}
