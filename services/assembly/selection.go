package assembly

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/rpc"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

const (
	// maxReadSpans bounds the spans read for one analysis.
	maxReadSpans = 2_000_000
	// selectPageSize is the page size of internal searches.
	readPage = 200
)

// Selected is a stored trace selected for analysis.
type chosen struct {
	id id.Trace
	// Weight is the adjusted count.
	weight   float64
	start    time.Time
	duration time.Duration
	spans    int
}

// Selection is a list of traces, newest first.
type selection struct {
	traces []chosen
	// More is set if further traces match.
	more bool
}

// parseSubquery validates a search nested in the given request field.
func subquery(faults *rpc.Violations, field string, req *assemblyv1.SearchTracesRequest) Query {
	q, found := query(req)
	for _, f := range found {
		faults.Add(field+"."+f.GetField(), f.GetDescription())
	}
	return q
}

// parseMaxTraces validates max_traces and applies its default.
func readBound(faults *rpc.Violations, n int32) int {
	if n < 0 || n > maxReadTraces {
		faults.Add("max_traces", fmt.Sprintf("must be between 1 and %d, got %d", maxReadTraces, n))
	}
	return int(cmp.Or(n, usualReadTraces))
}

// Select returns up to limit of the newest stored traces that match q and are not excluded.
func (s *Querier) choose(ctx context.Context, q Query, most int, out map[id.Trace]bool) (c selection, err error) {
	for q.Limit = readPage; ; {
		if ctx.Err() != nil {
			return c, ctx.Err()
		}
		found, err := s.searchStored(ctx, q)
		if err != nil {
			return c, err
		}
		for _, row := range found.Rows {
			t := row.trace()
			if out[t] {
				continue
			}
			if len(c.traces) == most {
				c.more = true
				return c, nil
			}
			c.traces = append(c.traces, chosen{
				id: t, weight: max(row.Summary.GetAdjustedCount(), 1), start: row.Summary.GetStartTime().AsTime(),
				duration: row.Summary.GetDuration().AsDuration(), spans: int(row.Summary.GetSpanCount()),
			})
		}
		if q.Cursor = found.Cursor; q.Cursor == "" {
			return c, nil
		}
	}
}

// Visit reads the traces in order and corrects each for clock skew. It stops at the span limit and
// reports whether it read all of them.
func (s *Querier) visit(ctx context.Context, traces []chosen, see func(i int, p *picture)) (all bool, err error) {
	spans, next := 0, s.reader(ctx, traces)
	for i, t := range traces {
		if ctx.Err() != nil {
			return false, ctx.Err()
		}
		if spans += t.spans; spans > maxReadSpans && i > 0 {
			return false, nil
		}
		r, err := next()
		if errors.Is(err, ErrNotFound) {
			continue // deleted concurrently
		}
		if err != nil {
			return false, err
		}
		r.pic.align(r.row.clocks())
		see(i, r.pic)
	}
	return true, nil
}

const (
	// baselineStrata is the number of time intervals from which a baseline is drawn.
	stretches = 20
	// baselineMargin is the minimum extension of the time range on both sides of a selection.
	margin = time.Minute
)

// SelectBaseline returns unselected traces that match q. It draws equally from intervals that hold
// equal shares of the selection, so that the time of day does not confound a comparison.
func (s *Querier) beside(ctx context.Context, q Query, selected selection, most int) (c selection, err error) {
	traces := selected.traces
	n := min(stretches, len(traces), most)
	if n == 0 {
		return c, nil
	}
	first, last := traces[len(traces)-1].start, traces[0].start
	around := max(last.Sub(first)/stretches, margin)
	part := q
	part.Until = last.Add(around)
	for i := range n {
		part.From = traces[(i+1)*len(traces)/n-1].start
		if i == n-1 && !selected.more {
			part.From = first.Add(-around)
		}
		if !part.From.Before(part.Until) {
			continue
		}
		some, err := s.choose(ctx, part, (i+1)*most/n-i*most/n, selected.ids())
		if err != nil {
			return c, err
		}
		c.traces, c.more = append(c.traces, some.traces...), c.more || some.more
		part.Until = part.From
	}
	return c, nil
}

// IDs returns the set of trace IDs.
func (c selection) ids() map[id.Trace]bool {
	ids := make(map[id.Trace]bool, len(c.traces))
	for _, t := range c.traces {
		ids[t.id] = true
	}
	return ids
}

// interleave merges a and b proportionally and reports which elements came from a.
func byTurns(a, b []chosen) (both []chosen, first []bool) {
	for i, j := 0, 0; i < len(a) || j < len(b); {
		if i*len(b) <= j*len(a) && i < len(a) || j == len(b) {
			both, first, i = append(both, a[i]), append(first, true), i+1
		} else {
			both, first, j = append(both, b[j]), append(first, false), j+1
		}
	}
	return both, first
}

// The limit and default of max_traces.
const maxReadTraces, usualReadTraces = 5000, 500
