package embedded

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/membudget"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	"github.com/triflow/triflow/pkg/storage/filter"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// maxSearchScan bounds the traces and blocks that one Search call examines.
const maxSearchScan = 50_000

// Search implements tracestore.Store. It scans candidate blocks, newest first.
func (s *Store) Search(ctx context.Context, q tracestore.Query) (page tracestore.Page, err error) {
	db, done, err := s.db.Acquire()
	if err != nil {
		return tracestore.Page{}, err
	}
	defer done()

	bounds, err := blockQuery(&q)
	if err != nil {
		return tracestore.Page{}, err
	}
	s.publishMu.RLock()

	snapshot := db.NewSnapshot()
	s.publishMu.RUnlock()
	defer snapshot.Close()

	search := newSearcher(s, snapshot, &q)
	hits, next, err := s.spans.Search(bounds, func(h *blockstore.Hit) (bool, error) { return search.accept(ctx, h) })
	if err != nil {
		return tracestore.Page{}, fmt.Errorf("search: %w", err)
	}

	all := make([]*traceRecord, len(hits))
	for i, h := range hits {
		if all[i], err = readRecord(snapshot, h.Start, h.ID); err != nil {
			return tracestore.Page{}, fmt.Errorf("search: %w", err)
		}

		page.Traces = append(page.Traces, all[i].summary)
	}
	s.flagCorrupt(all)
	if next != nil {
		page.Cursor = tracestore.FormatCursor(*next)
	}
	return page, nil
}

// unboundedQuery matches all chunks.
func unboundedQuery() blockstore.Query {
	q := blockstore.MatchAll()
	q.ScanLimit = maxSearchScan
	return q
}

// blockQuery translates q for the block store.
func blockQuery(q *tracestore.Query) (blockstore.Query, error) {
	in := unboundedQuery()
	in.MinDuration, in.Terms, in.Limit = int64(q.MinDuration), q.Terms(), q.Limit
	if q.MaxDuration > 0 {
		in.MaxDuration = int64(q.MaxDuration)
	}

	in.Prune = pruneBy(q)
	for _, e := range q.Filters {
		narrowDuration(&in, e)
	}
	if !q.From.IsZero() {
		in.MinStart = blockstore.UnixNano(q.From)
	}
	if !q.Until.IsZero() {
		in.MaxStart = blockstore.UnixNano(q.Until.Add(-1))
	}

	after, err := tracestore.ParseCursor(q.Cursor)
	in.After = after
	return in, err
}

// narrowDuration applies the bounds on the duration of a trace that e implies.
func narrowDuration(q *blockstore.Query, e filter.Expr) {
	for _, conjunct := range filter.Conjuncts(e) {
		c, ok := conjunct.(filter.Comparison)
		if !ok || c.Value.Type == filter.TypeDouble {
			continue
		}

		ofTrace := c.Field.Intrinsic == filter.TraceDuration
		ofSpan := c.Field.Intrinsic == filter.SpanDuration
		isLowerBound := c.Op == filter.Greater || c.Op == filter.GreaterOrEqual
		isUpperBound := c.Op == filter.Less || c.Op == filter.LessOrEqual
		if isLowerBound && (ofTrace || ofSpan) {
			q.MinDuration = max(q.MinDuration, c.Value.Int)
		}
		if isUpperBound && ofTrace {
			q.MaxDuration = min(q.MaxDuration, c.Value.Int)
		}
	}
}

// searcher is the state of one search.
type searcher struct {
	store    *Store
	snapshot pebble.Reader
	query    *tracestore.Query
	entities *entity.Cache
	// filtersOnlyTraces means that the summary decides the filters.
	filtersOnlyTraces bool
	// literals holds the possible encodings of each attribute value. A match contains one of each.
	literals [][][]byte
	// substrings is like literals for the regular expressions. It applies to the chunks of block.
	substrings [][][]byte
	block      blockstore.Location
	// sawOtherTenant is set once the search has read the summary of another tenant's trace.
	sawOtherTenant bool
	// Reused for each chunk.
	summary summaryView
	view    otlp.Traces
}

func newSearcher(s *Store, snapshot pebble.Reader, q *tracestore.Query) searcher {
	l := searcher{store: s, snapshot: snapshot, query: q, entities: new(entity.Cache), filtersOnlyTraces: q.FiltersOnlyTraces()}
	for _, t := range q.Equalities() {
		if encodings := otlp.Literals(t.Text); t.Intrinsic == "" && encodings != nil {
			l.literals = append(l.literals, encodings)
		}
	}

	return l
}

// maxTenantCheckBytes is the size of the largest chunk that is read only to check its tenant.
const maxTenantCheckBytes = 16 << 10

// isOfOtherTenant reports whether h is known to belong to another tenant. Tenants share blocks, so a few
// traces of one tenant can lie among thousands of another, whose summaries would each cost a read from
// Pebble. Blocks are decompressed for this check only after the search has met another tenant.
func (sr *searcher) isOfOtherTenant(h *blockstore.Hit) bool {
	if !sr.sawOtherTenant || h.SizeBytes() > maxTenantCheckBytes {
		return false
	}

	data, err := h.Data()
	if err != nil { // the summary also has the tenant
		return false
	}

	tenant, ok := model.ChunkTenant(data)
	return ok && string(tenant) != sr.query.Tenant
}

// excludes reports whether h is a complete chunk whose spans cannot match. Looking for a literal is
// about 20 times cheaper than reading the summary, and evaluating the filters is also cheaper.
func (sr *searcher) excludes(ctx context.Context, h *blockstore.Hit) (bool, error) {
	if sr.filtersOnlyTraces {
		return false, nil
	}
	if len(sr.literals) == 0 && !sr.query.HasFilters() {
		return false, nil
	}
	if h.InPrunedBlock() { // the chunk is partial
		return false, nil
	}

	if err := membudget.Reserve(ctx, h.SizeBytes()); err != nil {
		return false, err
	}

	data, err := h.Data()
	if err != nil || !model.IsCompleteChunk(data) {
		return false, err
	}

	if !containsEach(data, sr.literals) || !containsEach(data, sr.substringsAt(h.Location)) {
		return true, nil
	}
	if !sr.query.HasFilters() {
		return false, nil
	}

	spans, _, err := model.ParseChunk(data)
	if err != nil {
		return false, err
	}

	match, err := sr.spansMatch([]model.Spans{spans}, nil)
	return !match, err
}

// substringsAt returns the substrings that the filters require of a chunk.
func (sr *searcher) substringsAt(chunk blockstore.Location) [][][]byte {
	block := blockstore.Location{Segment: chunk.Segment, Offset: chunk.Offset}

	if len(sr.query.Filters) > 0 && block != sr.block {
		_, spans := parseStatistics(sr.store.spans.Statistics(block))
		sr.substrings = spans.Substrings(filter.AllOf(sr.query.Filters...))
		sr.block = block
	}

	return sr.substrings
}

func containsEach(data []byte, literals [][][]byte) bool {
	for _, encodings := range literals {
		if !containsAny(data, encodings) {
			return false
		}
	}

	return true
}

// containsAny reports whether data contains one of the encodings of a literal.
func containsAny(data []byte, encodings [][]byte) bool {
	for _, encoding := range encodings {
		if bytes.Contains(data, encoding) {
			return true
		}
	}
	return false
}

// accept reports whether h is the newest chunk of a matching trace.
func (sr *searcher) accept(ctx context.Context, h *blockstore.Hit) (bool, error) {
	if err := ctx.Err(); err != nil {
		return false, err
	}

	if sr.isOfOtherTenant(h) {
		return false, nil
	}

	match, checkSpans, err := sr.matchSummary(ctx, h)
	if !match || !checkSpans {
		return match, err
	}

	spans, err := sr.spans(ctx, h)
	if err != nil {
		return false, err
	}
	return sr.spansMatch(spans, sr.summary.trace())
}

// matchSummary applies summaryView.matches if h is the newest chunk of its trace. Afterwards only
// the detached fields of the summary are valid.
func (sr *searcher) matchSummary(ctx context.Context, h *blockstore.Hit) (match, checkSpans bool, err error) {
	if excluded, err := sr.excludes(ctx, h); excluded || err != nil {
		return false, false, err
	}

	err = get(sr.snapshot, summaryKey(h.Start, h.ID), func(v []byte) error {
		if err := sr.summary.parse(h.Start, v); err != nil {
			return err
		}

		sr.sawOtherTenant = sr.sawOtherTenant || string(sr.summary.tenant) != sr.query.Tenant
		if sr.summary.locations[len(sr.summary.locations)-1] == h.Location {
			match, checkSpans = sr.summaryMatches()
			sr.summary.detach()
		}
		return nil
	})
	if errors.Is(err, tracestore.ErrNotFound) {
		return false, false, nil
	}
	if match && h.InPrunedBlock() {
		match = sr.store.mayMatchChunks(sr.query.Filters, sr.summary.locations)
	}
	return match, checkSpans, err
}

// summaryMatches is like summaryView.matches for the current summary, and also decides the filters on the trace.
func (sr *searcher) summaryMatches() (match, checkSpans bool) {
	match, isInconclusive := sr.summary.matches(sr.query)

	if match && sr.filtersOnlyTraces && sr.query.HasFilters() {
		return sr.query.MatchesTrace(sr.summary.trace()), isInconclusive
	}
	return match, match && (isInconclusive || sr.query.ReadsSpans())
}

// spans reads the trace whose newest chunk is h.
func (sr *searcher) spans(ctx context.Context, h *blockstore.Hit) ([]model.Spans, error) {
	reserve := func(bytes int64) error { return membudget.Reserve(ctx, h.SizeBytes()+bytes) }
	if err := reserve(0); err != nil {
		return nil, err
	}

	data, err := h.Data()
	if err != nil {
		return nil, err
	}

	newest, kind, err := model.ParseChunk(data)
	if err != nil {
		return nil, err
	}

	all, _, err := sr.store.readChunks(sr.summary.locations[:len(sr.summary.locations)-1], reserve)
	if all = append(all, newest); err == nil && kind == model.ChunkReplace {
		all, _, err = model.Deduplicate(all)
	}
	return all, err
}

// spansMatch evaluates the conditions that the summary cannot decide. See Query.Matcher for trace.
func (sr *searcher) spansMatch(all []model.Spans, trace *filter.Trace) (bool, error) {
	v, seen := &sr.view, sr.query.Matcher(trace)
	for _, spans := range all {
		if err := v.Scan(spans.Request, otlp.LevelFraming); err != nil {
			return false, err
		}

		for i := range v.Spans {
			service := ""
			if sr.query.Service != "" || sr.query.HasFilters() {
				service = sr.serviceID(v, &v.Spans[i])
			}
			seen.Add(v, &v.Spans[i], service)

			if seen.IsDecided() {
				return seen.Matches(), nil
			}
		}
	}
	return seen.Matches(), nil
}

func (sr *searcher) serviceID(v *otlp.Traces, s *otlp.Span) string {
	return sr.entities.Resolve(&v.Groups, s.Resource).ServiceID
}
