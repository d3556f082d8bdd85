package query

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/tenant"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/fanout"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// Search returns one page of stored and live traces, ordered by start time (newest first) and trace
// digest, and reports whether some live traces were not scanned. Live traces are searched first so that
// a concurrent flush cannot hide a trace. A trace whose start moves back between two pages, as when
// an earlier span arrives, may be listed again.
func (qr *Querier) Search(ctx context.Context, q tracestore.Query) (tracestore.Page, bool, error) {
	q.Tenant = tenant.FromContext(ctx)
	live, more, err := qr.searchLive(ctx, q)
	if err != nil {
		return tracestore.Page{}, false, err
	}
	stored, err := qr.SearchStored(ctx, q)
	if err != nil {
		return tracestore.Page{}, false, err
	}
	live = slices.DeleteFunc(live, func(l *model.TraceSummary) bool {
		return slices.ContainsFunc(stored.Traces, func(r *model.TraceSummary) bool { return r.Proto.GetTraceId() == l.Proto.GetTraceId() })
	})
	merged := mergePages([]tracestore.Page{stored, {Traces: live}}, q.Limit)
	slices.SortStableFunc(merged.Traces, func(a, b *model.TraceSummary) int { return b.Start().Compare(a.Start()) })
	return merged, more, nil
}

// SearchStored runs Store.Search on all replicas. A split trace matches if one part and the merged
// trace both match. It is listed once, at its earliest matching part, which keeps pages stable.
func (qr *Querier) SearchStored(ctx context.Context, q tracestore.Query) (tracestore.Page, error) {
	q.Tenant = tenant.FromContext(ctx)
	page, multiReplica, err := qr.scan(ctx, q)
	if err != nil || !multiReplica {
		return page, err
	}
	traces := make([]id.Trace, len(page.Traces))
	for i, summary := range page.Traces {
		traces[i] = summary.ID()
	}
	starts, err := qr.StartTimes(ctx, traces)
	if err != nil {
		return page, err
	}
	summaries := page.Traces
	page.Traces = nil
	for i, summary := range summaries {
		if len(starts[i]) > 1 {
			if summary, err = qr.mergedSummary(ctx, &q, summary, starts[i]); err != nil {
				return page, err
			}
		}
		if summary != nil {
			page.Traces = append(page.Traces, summary)
		}
	}
	slices.SortStableFunc(page.Traces, func(a, b *model.TraceSummary) int { return b.Start().Compare(a.Start()) })
	return page, nil
}

// scan returns the next page from all stores and reports whether any peer responded. A split trace
// appears once per distinct start time.
func (qr *Querier) scan(ctx context.Context, q tracestore.Query) (page tracestore.Page, multiReplica bool, err error) {
	remote, err := fanout.Call(ctx, qr.peers, fanout.QueryTimeout, func() (err error) {
		page, err = qr.local.Store.Search(ctx, q)
		return err
	}, func(ctx context.Context, c assemblyv1.PeerServiceClient) (*peerPage, error) {
		resp, err := c.SearchStored(ctx, &assemblyv1.SearchStoredRequest{Traces: searchRequest(&q), Cursor: []byte(q.Cursor)})
		if err != nil {
			return nil, err
		}
		r := &peerPage{node: resp.GetNode(), Page: tracestore.Page{Cursor: string(resp.GetCursor())}}
		for _, b := range resp.GetSummaries() {
			summary, err := model.ParseSummary(b)
			if err != nil {
				return nil, err
			}
			r.Traces = append(r.Traces, summary)
		}
		return r, nil
	})
	if err != nil || len(remote) == 0 {
		return page, false, err
	}
	pages := []tracestore.Page{page}
	for _, o := range remote {
		pages = append(pages, o.Page)
	}
	return mergePages(pages, q.Limit), true, nil
}

// peerPage is the search result of one peer.
type peerPage struct {
	node string
	tracestore.Page
}

// GetNode implements fanout.Response.
func (p *peerPage) GetNode() string { return p.node }

// mergePages merges pages for the same query and cursor. The result ends at the first of their
// cursors, because not every source has been searched beyond it.
func mergePages(pages []tracestore.Page, limit int) tracestore.Page {
	type keyed struct {
		at string
		*model.TraceSummary
	}
	var all []keyed
	end := ""
	for _, p := range pages {
		for _, summary := range p.Traces {
			all = append(all, keyed{tracestore.FormatCursor(summary.Position()), summary})
		}
		if p.Cursor != "" && (end == "" || p.Cursor < end) {
			end = p.Cursor
		}
	}
	slices.SortFunc(all, func(a, b keyed) int { return cmp.Compare(a.at, b.at) })
	all = slices.CompactFunc(all, func(a, b keyed) bool { return a.at == b.at })
	all = slices.DeleteFunc(all, func(p keyed) bool { return end != "" && p.at > end })
	if len(all) > limit {
		all = all[:limit]
		end = all[limit-1].at
	}
	page := tracestore.Page{Cursor: end}
	for _, p := range all {
		page.Traces = append(page.Traces, p.TraceSummary)
	}
	return page
}

// searchLive returns up to q.Limit+1 live traces after the cursor and reports whether the scan was
// truncated. A split trace is positioned at its latest matching part, so that no page skips it.
func (qr *Querier) searchLive(ctx context.Context, q tracestore.Query) (live []*model.TraceSummary, more bool, err error) {
	var found []model.Match
	remote, err := fanout.Call(ctx, qr.peers, fanout.QueryTimeout, func() error {
		found, more = qr.local.Live.Search(&q)
		return nil
	}, func(ctx context.Context, c assemblyv1.PeerServiceClient) (*assemblyv1.SearchLiveResponse, error) {
		return c.SearchLive(ctx, &assemblyv1.SearchLiveRequest{Traces: searchRequest(&q)})
	})
	if err != nil {
		return nil, false, err
	}
	for _, o := range remote {
		for _, p := range o.GetPositions() {
			if t := p.GetTraceId(); len(t) == len(id.Trace{}) {
				found = append(found, model.TraceKey{Tenant: q.Tenant, ID: id.Trace(t)}.Match(p.GetStart()))
			}
		}
		more = more || o.GetMore()
	}
	// Deduplicate before applying the cursor, or each part of a split trace would be listed.
	found = slices.DeleteFunc(newestFirst(found), func(at model.Match) bool { return tracestore.FormatCursor(at.Position) <= q.Cursor })
	if len(remote) > 0 {
		live, err = qr.mergedLiveSummaries(ctx, &q, found, q.Limit+1)
	} else {
		live, err = qr.local.liveSummaries(ctx, &q, found, q.Limit+1)
	}
	return live, more, err
}

// mergedLiveSummaries is liveSummaries for traces that may be split. The merged trace must match
// too.
func (qr *Querier) mergedLiveSummaries(ctx context.Context, q *tracestore.Query, found []model.Match, limit int) (summaries []*model.TraceSummary, err error) {
	for chunk := range slices.Chunk(found, liveCopyBatch) {
		if len(summaries) >= limit {
			break
		}
		traces := make([]id.Trace, len(chunk))
		for i, at := range chunk {
			traces[i] = at.Trace
		}
		results, err := qr.gather(ctx, traces, liveAndStored)
		if err != nil {
			return nil, err
		}
		for i, merged := range results {
			if merged.err != nil || merged.Stored() {
				continue // flushed concurrently, or unreadable
			}
			if merged.matches(q) {
				merged.Summary.FoundAt = chunk[i].Position
				summaries = append(summaries, merged.Summary)
			}
		}
	}
	return summaries[:min(len(summaries), limit)], nil
}

// StartTimes returns the start, in Unix nanoseconds, of every stored part of each trace.
func (qr *Querier) StartTimes(ctx context.Context, traces []id.Trace) (starts [][]int64, err error) {
	starts = make([][]int64, len(traces))
	remote, err := fanout.Call(ctx, qr.peers, fanout.QueryTimeout, func() error {
		return qr.local.StartTimes(ctx, tenant.FromContext(ctx), traces, func(i int, start int64) { starts[i] = append(starts[i], start) })
	}, func(ctx context.Context, c assemblyv1.PeerServiceClient) (*assemblyv1.FindTracesResponse, error) {
		return c.FindTraces(ctx, &assemblyv1.FindTracesRequest{TraceIds: encodeIDs(traces)})
	})
	for _, o := range remote {
		for _, p := range o.GetPositions() {
			if i := p.GetIndex(); int(i) < len(starts) {
				starts[i] = append(starts[i], p.GetStart())
			}
		}
	}
	return starts, err
}

// mergedSummary returns the summary of a split trace of which part matched. It returns nil if the
// merged trace does not match or is listed at an earlier part.
func (qr *Querier) mergedSummary(ctx context.Context, q *tracestore.Query, part *model.TraceSummary, starts []int64) (*model.TraceSummary, error) {
	all, err := qr.gather(ctx, []id.Trace{part.ID()}, storedOnly)
	if err != nil {
		return nil, err
	}
	if errors.Is(all[0].err, tracestore.ErrNotFound) {
		return nil, nil // deleted concurrently
	}
	if all[0].err != nil {
		return part, nil // corrupt spans
	}
	if !all[0].matches(q) {
		return nil, nil
	}
	for _, start := range starts {
		at := time.Unix(0, start)
		if !at.Before(part.Start()) || !q.From.IsZero() && at.Before(q.From) {
			continue
		}
		probe := *q
		probe.From, probe.Until, probe.Cursor, probe.Limit = at, at.Add(1), "", selectPageSize
		page, _, err := qr.scan(ctx, probe)
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(page.Traces, func(r *model.TraceSummary) bool { return r.Proto.GetTraceId() == part.Proto.GetTraceId() }) {
			return nil, nil
		}
	}
	all[0].Summary.FoundAt = part.Position()
	return all[0].Summary, nil
}

// matches evaluates q against a merged trace.
func (t *Trace) matches(q *tracestore.Query) bool {
	m := q.Matcher(tracestore.FilterTrace(t.Summary.Proto))
	for i := range int32(len(t.View.Entries)) {
		m.AddEntry(t.View.Request(i), &t.View.Entries[i], t.View.ServiceID(i))
	}
	return m.Matches() && q.MatchesTimes(t.Summary.Start().UnixNano(), t.Summary.Proto.GetDuration().AsDuration())
}

// newestFirst sorts positions in search order and keeps the first of each trace.
func newestFirst(found []model.Match) []model.Match {
	slices.SortFunc(found, func(a, b model.Match) int {
		return cmp.Or(cmp.Compare(b.Position.Start, a.Position.Start), a.Position.ID.Compare(b.Position.ID))
	})
	seen := make(map[id.Trace]bool, len(found))
	return slices.DeleteFunc(found, func(at model.Match) bool {
		prev := seen[at.Trace]
		seen[at.Trace] = true
		return prev
	})
}
