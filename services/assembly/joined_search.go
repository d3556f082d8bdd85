package assembly

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

// SearchStored runs Store.Search on all replicas. A split trace matches if one part and the merged
// trace both match. It is listed once, at its earliest matching part, which keeps pages stable.
func (s *Querier) searchStored(ctx context.Context, q Query) (Page, error) {
	page, several, err := s.scan(ctx, q)
	if err != nil || !several {
		return page, err
	}
	traces := make([]id.Trace, len(page.Rows))
	for i, row := range page.Rows {
		traces[i] = row.trace()
	}
	starts, err := s.find(ctx, traces)
	if err != nil {
		return page, err
	}
	rows := page.Rows
	page.Rows = nil
	for i, row := range rows {
		if len(starts[i]) > 1 {
			if row, err = s.whole(ctx, &q, row, starts[i]); err != nil {
				return page, err
			}
		}
		if row != nil {
			page.Rows = append(page.Rows, row)
		}
	}
	slices.SortStableFunc(page.Rows, func(a, b *Row) int { return b.start().Compare(a.start()) })
	return page, nil
}

// scan returns the next page from all stores and reports whether any peer responded. A split trace
// appears once per distinct start time.
func (s *Querier) scan(ctx context.Context, q Query) (page Page, several bool, err error) {
	others, err := ask(ctx, s.peers, patience, func() (err error) {
		page, err = s.local.Store.Search(q)
		return err
	}, func(ctx context.Context, c assemblyv1.PeerServiceClient) (*rows, error) {
		resp, err := c.SearchRows(ctx, &assemblyv1.SearchRowsRequest{Traces: searchRequest(&q), Cursor: []byte(q.Cursor)})
		if err != nil {
			return nil, err
		}
		r := &rows{node: resp.GetNode(), Page: Page{Cursor: string(resp.GetCursor())}}
		for _, b := range resp.GetRows() {
			row, err := parseRow(b)
			if err != nil {
				return nil, err
			}
			r.Rows = append(r.Rows, row)
		}
		return r, nil
	})
	if err != nil || len(others) == 0 {
		return page, false, err
	}
	pages := []Page{page}
	for _, o := range others {
		pages = append(pages, o.Page)
	}
	return mergePages(pages, q.Limit), true, nil
}

// peerPage is the search result of one peer.
type rows struct {
	node string
	Page
}

// GetNode implements fanout.Response.
func (r *rows) GetNode() string { return r.node }

// mergePages merges pages for the same query and cursor. The result ends at the first of their
// cursors, because not every source has been searched beyond it.
func mergePages(pages []Page, limit int) Page {
	type marked struct {
		at string
		*Row
	}
	var all []marked
	end := ""
	for _, p := range pages {
		for _, row := range p.Rows {
			all = append(all, marked{placeOf(row.position()), row})
		}
		if p.Cursor != "" && (end == "" || p.Cursor < end) {
			end = p.Cursor
		}
	}
	slices.SortFunc(all, func(a, b marked) int { return cmp.Compare(a.at, b.at) })
	all = slices.CompactFunc(all, func(a, b marked) bool { return a.at == b.at })
	all = slices.DeleteFunc(all, func(p marked) bool { return end != "" && p.at > end })
	if len(all) > limit {
		all = all[:limit]
		end = all[limit-1].at
	}
	page := Page{Cursor: end}
	for _, p := range all {
		page.Rows = append(page.Rows, p.Row)
	}
	return page
}

// searchLive returns up to q.Limit+1 live traces after the cursor and reports whether the scan was
// truncated. A split trace is positioned at its latest matching part, so that no page skips it.
func (s *Querier) searchOpen(ctx context.Context, q Query) (open []*Row, more bool, err error) {
	var found []blockstore.Position
	others, err := ask(ctx, s.peers, patience, func() error {
		found, more = s.local.Live.findOpen(&q)
		return nil
	}, func(ctx context.Context, c assemblyv1.PeerServiceClient) (*assemblyv1.SearchOpenResponse, error) {
		return c.SearchOpen(ctx, &assemblyv1.SearchOpenRequest{Traces: searchRequest(&q)})
	})
	if err != nil {
		return nil, false, err
	}
	for _, o := range others {
		for _, p := range o.GetPlaces() {
			if t := p.GetTraceId(); len(t) == len(id.Trace{}) {
				found = append(found, blockstore.Position{Start: p.GetStart(), ID: id.Trace(t)})
			}
		}
		more = more || o.GetMore()
	}
	// Deduplicate before applying the cursor, or each part of a split trace would be listed.
	found = slices.DeleteFunc(newestFirst(found), func(at blockstore.Position) bool { return placeOf(at) <= q.Cursor })
	if len(others) > 0 {
		open, err = s.openWholes(ctx, &q, found, q.Limit+1)
	} else {
		open, err = s.local.openRows(found, q.Limit+1)
	}
	return open, more, err
}

// mergedLiveSummaries is liveSummaries for traces that may be split. The merged trace must match
// too.
func (s *Querier) openWholes(ctx context.Context, q *Query, found []blockstore.Position, limit int) (rows []*Row, err error) {
	for some := range slices.Chunk(found, openAtOnce) {
		if len(rows) >= limit {
			break
		}
		traces := make([]id.Trace, len(some))
		for i, at := range some {
			traces[i] = at.ID
		}
		wholes, err := s.gather(ctx, traces, liveAndStored)
		if err != nil {
			return nil, err
		}
		for i, whole := range wholes {
			if whole.err != nil || whole.settled() {
				continue // flushed concurrently, or unreadable
			}
			if whole.fits(q) {
				whole.row.at = some[i]
				rows = append(rows, whole.row)
			}
		}
	}
	return rows[:min(len(rows), limit)], nil
}

// ID returns the trace ID.
func (r *Row) trace() id.Trace {
	t, _ := id.ParseTrace(r.Summary.GetTraceId()) // written by id.Trace.String
	return t
}

// StartTimes returns the start, in Unix nanoseconds, of every stored part of each trace.
func (s *Querier) find(ctx context.Context, traces []id.Trace) (starts [][]int64, err error) {
	starts = make([][]int64, len(traces))
	others, err := ask(ctx, s.peers, patience, func() error {
		return s.local.findHere(traces, func(i int, start int64) { starts[i] = append(starts[i], start) })
	}, func(ctx context.Context, c assemblyv1.PeerServiceClient) (*assemblyv1.FindTracesResponse, error) {
		return c.FindTraces(ctx, &assemblyv1.FindTracesRequest{TraceIds: idsOf(traces)})
	})
	for _, o := range others {
		for _, p := range o.GetPlaces() {
			if i := p.GetIndex(); int(i) < len(starts) {
				starts[i] = append(starts[i], p.GetStart())
			}
		}
	}
	return starts, err
}

// StartTimes calls visit with the index and start of each trace that is stored locally.
func (s *Local) findHere(traces []id.Trace, tell func(i int, start int64)) error {
	for i, t := range traces {
		row, err := s.Store.Row(t)
		if errors.Is(err, ErrNotFound) {
			continue
		}
		if err != nil {
			return err
		}
		tell(i, row.start().UnixNano())
	}
	return nil
}

// mergedSummary returns the summary of a split trace of which part matched. It returns nil if the
// merged trace does not match or is listed at an earlier part.
func (s *Querier) whole(ctx context.Context, q *Query, part *Row, starts []int64) (*Row, error) {
	all, err := s.gather(ctx, []id.Trace{part.trace()}, storedOnly)
	if err != nil {
		return nil, err
	}
	if errors.Is(all[0].err, ErrNotFound) {
		return nil, nil // deleted concurrently
	}
	if all[0].err != nil {
		return part, nil // corrupt spans
	}
	if !all[0].fits(q) {
		return nil, nil
	}
	for _, start := range starts {
		at := time.Unix(0, start)
		if !at.Before(part.start()) || !q.From.IsZero() && at.Before(q.From) {
			continue
		}
		there := *q
		there.From, there.Until, there.Cursor, there.Limit = at, at.Add(1), "", readPage
		page, _, err := s.scan(ctx, there)
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(page.Rows, func(r *Row) bool { return r.Summary.GetTraceId() == part.Summary.GetTraceId() }) {
			return nil, nil
		}
	}
	all[0].row.at = part.position()
	return all[0].row, nil
}

// matches evaluates q against a merged trace.
func (r *reading) fits(q *Query) bool {
	m := q.evidence()
	for i := range int32(len(r.pic.entries)) {
		m.addEntry(r.pic.view(i), &r.pic.entries[i], r.pic.Service(i))
	}
	return m.fits() && q.matchesTimes(r.row.start().UnixNano(), r.row.Summary.GetDuration().AsDuration())
}

// searchRequest converts a query, without its cursor, to its protobuf form.
func searchRequest(q *Query) *assemblyv1.SearchTracesRequest {
	req := &assemblyv1.SearchTracesRequest{Service: q.Service, Operation: q.Operation, Status: q.Status, PageSize: int32(q.Limit)}
	if q.MinDuration > 0 {
		req.MinDuration = durationpb.New(q.MinDuration)
	}
	if q.MaxDuration > 0 {
		req.MaxDuration = durationpb.New(q.MaxDuration)
	}
	if !q.From.IsZero() {
		req.StartTime = timestamppb.New(q.From)
	}
	if !q.Until.IsZero() {
		req.EndTime = timestamppb.New(q.Until)
	}
	for _, a := range q.Attributes {
		req.Attribute = append(req.Attribute, a.Key+"="+a.Value)
	}
	return req
}
