package clickhouse

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	chgo "github.com/ClickHouse/clickhouse-go/v2"
	"github.com/ClickHouse/clickhouse-go/v2/lib/driver"
	"golang.org/x/sync/errgroup"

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
	var locations []location
	var own [][]any
	if len(w.fragments) > 0 {
		group, ctx := errgroup.WithContext(ctx)
		group.Go(func() error { return s.insertSpans(ctx, w) })
		group.Go(func() (err error) {
			if locations, err = s.insertBlocks(ctx, w); err == nil {
				own, err = w.ownIndexRows(locations)
			}
			return err
		})
		if err := group.Wait(); err != nil {
			return err
		}
	}
	if len(w.fragments) > 0 || len(w.summaries) > 0 {
		if err := s.insert(ctx, partsSchema(), func(add addRow) error { return w.appendParts(locations, add) }); err != nil {
			return err
		}
	}
	rows, err := s.indexRows(ctx, w, own)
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

func (s *Store) insertSpans(ctx context.Context, w *write) error {
	var e *spanEncoder
	select {
	case e = <-s.idleEncoder:
	default:
		e = new(spanEncoder)
	}
	err := s.insertBatch(ctx, spansSchema(), func(batch driver.Batch) error { return e.load(batch, w) })
	select {
	case s.idleEncoder <- e:
	default:
	}
	return err
}

// addRow appends one value to each column of a batch. It does not retain its arguments.
type addRow func(values ...any) error

// insert sends the rows that fill adds as one block.
func (s *Store) insert(ctx context.Context, t table, fill func(addRow) error) error {
	return s.insertBatch(ctx, t, func(batch driver.Batch) error { return fill(batch.Append) })
}

func (s *Store) insertBatch(ctx context.Context, t table, fill func(driver.Batch) error) error {
	names, types := make([]string, len(t.columns)), make([]chgo.ColumnNameAndType, len(t.columns))
	for i, c := range t.columns {
		names[i], types[i] = c.name, chgo.ColumnNameAndType{Name: c.name, Type: c.kind}
	}
	// The types save a query over HTTP. Reads deduplicate, and merging the inserted block row by row would
	// triple the server's cost.
	ctx = chgo.Context(ctx, chgo.WithColumnNamesAndTypes(types), chgo.WithSettings(chgo.Settings{"optimize_on_insert": 0}))
	batch, err := s.db.PrepareBatch(ctx, "INSERT INTO "+t.name+" ("+strings.Join(names, ", ")+")")
	if err != nil {
		return fmt.Errorf("insert into %s: %w", t.name, classify(err))
	}
	defer batch.Close()
	if err = fill(batch); err == nil {
		err = classify(batch.Send())
	}
	if err != nil {
		return fmt.Errorf("insert into %s: %w", t.name, err)
	}
	return nil
}

func (w *write) appendParts(locations []location, add addRow) error {
	var encoded []byte
	addPart := func(summary *model.TraceSummary, at location) (err error) {
		trimmed := *summary
		trimmed.Outline = nil // aggregations use spansTable
		if encoded, err = model.AppendSummary(encoded[:0], &trimmed); err != nil {
			return err
		}
		key := model.TraceKey{Tenant: summary.Tenant, ID: summary.ID()}
		return add(lookupKey(key), key.Tenant, summary.Proto.GetTraceId(), w.id, w.time, encoded, at.block, at.offset, at.size)
	}
	for i := range w.fragments {
		if err := addPart(w.fragments[i].Summary, locations[i]); err != nil {
			return err
		}
	}
	for _, summary := range w.summaries {
		if err := addPart(summary, location{}); err != nil {
			return err
		}
	}
	return nil
}

// ownIndexRows returns one row per fragment, which is correct if its trace has no other parts.
func (w *write) ownIndexRows(locations []location) ([][]any, error) {
	var b indexBuilder
	for i, f := range w.fragments {
		t := trace{key: f.Key(), parts: []part{{storedAt: w.time, summary: f.Summary, at: locations[i]}}, summary: f.Summary, spans: []model.Spans{f.Spans}}
		if err := b.add(&t); err != nil {
			return nil, err
		}
	}
	return b.rows, nil
}

// indexRows returns the index rows for the traces of w, whose parts must have been inserted. own is the
// result of ownIndexRows.
func (s *Store) indexRows(ctx context.Context, w *write, own [][]any) ([][]any, error) {
	keys := make([]model.TraceKey, len(w.fragments))
	for i := range w.fragments {
		keys[i] = w.fragments[i].Key()
	}
	merge, hasOthers := slices.Clone(w.reindex), make(map[model.TraceKey]bool)
	err := s.selectParts(ctx, keys, []uint64{w.id}, "ChunkSize", []any{new(uint32)}, func(key model.TraceKey, _ uint64) error {
		merge, hasOthers[key] = append(merge, key), true
		return nil
	})
	if err != nil {
		return nil, err
	}
	var b indexBuilder
	for i, row := range own {
		if !hasOthers[keys[i]] {
			b.rows = append(b.rows, row)
		}
	}
	traces, err := s.find(ctx, merge, nil)
	if err != nil {
		return nil, err
	}
	err = s.each(ctx, traces, withSpans, func(t *trace) (bool, error) { return true, b.add(t) })
	return b.rows, err
}

// indexBuilder collects rows of indexTable.
type indexBuilder struct {
	rows    [][]any
	indexer tracestore.Indexer
	terms   []uint64
	short   []uint32
}

// add adds the current row of a trace, and a superseded row for each other start.
func (b *indexBuilder) add(t *trace) error {
	groups, err := t.groups()
	if err != nil {
		return err
	}
	if b.terms, err = b.indexer.AppendTerms(b.terms[:0], t.key.Tenant, groups, t.spans); err != nil {
		return fmt.Errorf("index trace %s: %w", t.key.ID, err)
	}
	n, terms := len(groups), b.shortTerms()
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
		b.rows = append(b.rows, []any{
			t.key.Tenant, ^start, digest[:], summary.GetTraceId(), version, start != current, first, last,
			int64(summary.GetDuration().AsDuration()), max(summary.GetAdjustedCount(), 1), summary.GetRootServiceId(), summary.GetRootOperation(),
			services, names, operations, failures, terms,
		})
	}
	return nil
}

// shortTerm returns the stored form of a term, which is never zero.
func shortTerm(term uint64) uint32 { return max(uint32(term), 1) }

// shortTerms returns the stored form of b.terms. It omits most repetitions, which is cheaper than
// sorting them out.
func (b *indexBuilder) shortTerms() []uint32 {
	var recent [1024]uint32
	b.short = b.short[:0]
	for _, long := range b.terms {
		if term := shortTerm(long); recent[term%1024] != term {
			recent[term%1024], b.short = term, append(b.short, term)
		}
	}
	return slices.Clone(b.short)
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
