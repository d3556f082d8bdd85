package query

import (
	"cmp"
	"context"
	"errors"
	"slices"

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

	storedIDs := make(map[string]bool, len(stored.Traces))
	for _, summary := range stored.Traces {
		storedIDs[summary.Proto.GetTraceId()] = true
	}
	var unstored []*model.TraceSummary
	for _, summary := range live {
		if !storedIDs[summary.Proto.GetTraceId()] {
			unstored = append(unstored, summary)
		}
	}

	merged := mergePages([]tracestore.Page{stored, {Traces: unstored}}, q.Limit)
	slices.SortStableFunc(merged.Traces, func(a, b *model.TraceSummary) int { return b.Start().Compare(a.Start()) })
	return merged, more, nil
}

// SearchStored returns one page of stored traces.
func (qr *Querier) SearchStored(ctx context.Context, q tracestore.Query) (tracestore.Page, error) {
	q.Tenant = tenant.FromContext(ctx)
	return qr.local.Store.Search(ctx, q)
}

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
	if end != "" {
		all = slices.DeleteFunc(all, func(p keyed) bool { return p.at > end })
	}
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
	found = newestFirst(found)
	found = slices.DeleteFunc(found, func(at model.Match) bool { return tracestore.FormatCursor(at.Position) <= q.Cursor })

	// The live search saw only parts of split traces, and cannot evaluate filters on the summary.
	confirm := len(remote) > 0 || q.HasFilters()
	for batch := range slices.Chunk(found, liveCopyBatch) {
		if len(live) > q.Limit {
			break
		}

		err := qr.visitUnstored(ctx, batch, func(t *Trace) {
			if !confirm || t.matches(&q) {
				t.Summary.SetClocks(qr.local.Clocks.Peek(q.Tenant), nil, t.View, qr.local.Now())
				live = append(live, t.Summary)
			}
		})
		if err != nil {
			return nil, false, err
		}
	}
	return live[:min(len(live), q.Limit+1)], more, nil
}

// liveCopyBatch is the number of live traces that a search requests from a peer at once.
const liveCopyBatch = 20

// visitUnstored reads live traces in order. It skips those that are partly stored, because the store
// search finds them.
func (qr *Querier) visitUnstored(ctx context.Context, found []model.Match, visit func(*Trace)) error {
	keys := make([]model.TraceKey, len(found))
	for i, at := range found {
		keys[i] = model.TraceKey{Tenant: tenant.FromContext(ctx), ID: at.Trace}
	}

	stored, err := qr.local.Store.Prefetch(ctx, keys)
	if err != nil {
		return err
	}

	var unstored []model.Match
	var ids []id.Trace
	for i, key := range keys {
		if _, err := stored.Summary(ctx, key); errors.Is(err, tracestore.ErrNotFound) {
			unstored = append(unstored, found[i])
			ids = append(ids, key.ID)
		} else if err != nil {
			return err
		}
	}

	return qr.visitLive(ctx, ids, func(i int, t *Trace) {
		t.Summary.FoundAt = unstored[i].Position
		visit(t)
	})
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
	slices.SortFunc(found, compareMatches)

	seen := make(map[id.Trace]bool, len(found))
	distinct := found[:0]
	for _, at := range found {
		if !seen[at.Trace] {
			seen[at.Trace] = true
			distinct = append(distinct, at)
		}
	}
	return distinct
}

// compareMatches orders matches by start time, newest first, and then by trace digest.
func compareMatches(a, b model.Match) int {
	if c := cmp.Compare(b.Position.Start, a.Position.Start); c != 0 {
		return c
	}
	return a.Position.ID.Compare(b.Position.ID)
}
