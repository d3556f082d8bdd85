package query

import (
	"context"
	"errors"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/tenant"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

const (
	// maxReadSpans bounds the spans read for one analysis.
	maxReadSpans = 2_000_000
	// selectPageSize is the page size of internal searches.
	selectPageSize = 200
)

// Selected is a stored trace selected for analysis.
type Selected struct {
	ID id.Trace
	// Weight is the adjusted count.
	Weight   float64
	Start    time.Time
	Duration time.Duration
	spans    int
}

// Selection is a list of traces, newest first.
type Selection struct {
	Traces []Selected
	// More is set if further traces match.
	More bool
}

// Select returns up to limit of the newest stored traces that match q and are not excluded.
func (qr *Querier) Select(ctx context.Context, q tracestore.Query, limit int, exclude map[id.Trace]bool) (c Selection, err error) {
	// One more trace shows whether there are more. A rare service has few matches, so each needless one costs a long scan.
	for q.Limit = min(limit+1, selectPageSize); ; q.Limit = min(2*q.Limit, selectPageSize) {
		if ctx.Err() != nil {
			return c, ctx.Err()
		}

		found, err := qr.SearchStored(ctx, q)
		if err != nil {
			return c, err
		}

		for _, summary := range found.Traces {
			t := summary.ID()
			if exclude[t] {
				continue
			}
			if len(c.Traces) == limit {
				c.More = true
				return c, nil
			}

			c.Traces = append(c.Traces, Selected{
				ID: t, Weight: max(summary.Proto.GetAdjustedCount(), 1), Start: summary.Proto.GetStartTime().AsTime(),
				Duration: summary.Proto.GetDuration().AsDuration(), spans: int(summary.Proto.GetSpanCount()),
			})
		}
		if q.Cursor = found.Cursor; q.Cursor == "" {
			return c, nil
		}
	}
}

// Visit reads the traces in order and corrects each for clock skew. It stops at the span limit and
// reports whether it read all of them.
func (qr *Querier) Visit(ctx context.Context, traces []Selected, visit func(i int, tv *model.TraceView)) (all bool, err error) {
	var stored tracestore.Getter
	var entities entity.Cache
	spans := 0
	for i, t := range traces {
		if ctx.Err() != nil {
			return false, ctx.Err()
		}
		if spans += t.spans; spans > maxReadSpans && i > 0 {
			return false, nil
		}
		if i%selectPageSize == 0 {
			if stored, err = qr.prefetch(ctx, traces[i:min(i+selectPageSize, len(traces))]); err != nil {
				return false, err
			}
		}

		r, err := readStored(ctx, stored, model.TraceKey{Tenant: tenant.FromContext(ctx), ID: t.ID}, &entities)
		if errors.Is(err, tracestore.ErrNotFound) || errors.Is(err, errCorrupt) {
			continue // deleted concurrently, or unreadable
		}
		if err != nil {
			return false, err
		}
		r.View.Align(r.Summary.Clocks())
		visit(i, r.View)
	}
	return true, nil
}

func (qr *Querier) prefetch(ctx context.Context, traces []Selected) (tracestore.Getter, error) {
	keys := make([]model.TraceKey, len(traces))
	for i, t := range traces {
		keys[i] = model.TraceKey{Tenant: tenant.FromContext(ctx), ID: t.ID}
	}
	return qr.local.Store.Prefetch(ctx, keys)
}

const (
	// baselineStrata is the number of time intervals from which a baseline is drawn.
	baselineStrata = 20
	// baselineMargin is the minimum extension of the time range on both sides of a selection.
	baselineMargin = time.Minute
)

// SelectBaseline returns unselected traces that match q. It draws equally from intervals that hold
// equal shares of the selection, so that the time of day does not confound a comparison.
func (qr *Querier) SelectBaseline(ctx context.Context, q tracestore.Query, selected Selection, limit int) (c Selection, err error) {
	traces := selected.Traces
	n := min(baselineStrata, len(traces), limit)
	if n == 0 {
		return c, nil
	}

	first, last := traces[len(traces)-1].Start, traces[0].Start
	margin := max(last.Sub(first)/baselineStrata, baselineMargin)
	part := q
	part.Until = last.Add(margin)
	for i := range n {
		part.From = traces[(i+1)*len(traces)/n-1].Start
		if i == n-1 && !selected.More {
			part.From = first.Add(-margin)
		}
		if !part.From.Before(part.Until) {
			continue
		}

		stratum, err := qr.Select(ctx, part, (i+1)*limit/n-i*limit/n, selected.IDs())
		if err != nil {
			return c, err
		}

		c.Traces, c.More = append(c.Traces, stratum.Traces...), c.More || stratum.More
		part.Until = part.From
	}
	return c, nil
}

// SelectRest returns traces that match q, but are outside the bounds that region has for the start and the duration.
// It draws equally from equal intervals of the time range of q, which must be closed.
func (qr *Querier) SelectRest(ctx context.Context, q, region tracestore.Query, limit int) (c Selection, err error) {
	width := q.Until.Sub(q.From) / baselineStrata

	for i := range baselineStrata {
		part := q
		part.Until = q.Until.Add(-time.Duration(i) * width)
		if i < baselineStrata-1 {
			part.From = part.Until.Add(-width)
		}

		// An interval with too few traces leaves its share to the next ones.
		share := (limit - len(c.Traces)) / (baselineStrata - i)

		stratum, err := qr.selectOutside(ctx, part, region, share)
		if err != nil {
			return c, err
		}

		c.Traces = append(c.Traces, stratum.Traces...)
		c.More = c.More || stratum.More
	}

	return c, nil
}

// selectOutside returns up to limit traces outside the bounds of region, among the newest page of the matches of q.
func (qr *Querier) selectOutside(ctx context.Context, q, region tracestore.Query, limit int) (Selection, error) {
	page, err := qr.Select(ctx, q, max(limit, selectPageSize-1), nil)

	outside := Selection{More: page.More}
	for _, t := range page.Traces {
		switch {
		case region.MatchesTimes(t.Start.UnixNano(), t.Duration):
		case len(outside.Traces) < limit:
			outside.Traces = append(outside.Traces, t)
		default:
			outside.More = true
		}
	}

	return outside, err
}

// IDs returns the set of trace IDs.
func (s Selection) IDs() map[id.Trace]bool {
	ids := make(map[id.Trace]bool, len(s.Traces))
	for _, t := range s.Traces {
		ids[t.ID] = true
	}
	return ids
}
