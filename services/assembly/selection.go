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
	// maxReadTraces and maxReadSpans bound what is read to sum up traces, usualReadTraces is what is read if nothing is asked for.
	maxReadTraces, maxReadSpans, usualReadTraces = 5000, 2_000_000, 500
	// readPage is how many traces are searched for at a time.
	readPage = 200
)

// chosen is a kept trace that is to be read.
type chosen struct {
	id id.Trace
	// weight is how many traces it stands for.
	weight   float64
	start    time.Time
	duration time.Duration
	spans    int
}

// selection is traces, the newest first.
type selection struct {
	traces []chosen
	// more tells that there are others.
	more bool
}

// subquery checks a search that is a field of a request.
func subquery(faults *rpc.Violations, field string, req *assemblyv1.SearchTracesRequest) Query {
	q, found := query(req)
	for _, f := range found {
		faults.Add(field+"."+f.GetField(), f.GetDescription())
	}
	return q
}

// readBound checks how many traces may be read.
func readBound(faults *rpc.Violations, n int32) int {
	if n < 0 || n > maxReadTraces {
		faults.Add("max_traces", fmt.Sprintf("%d, want 1 to %d", n, maxReadTraces))
	}
	return int(cmp.Or(n, usualReadTraces))
}

// choose gives the newest traces that match q, at most so many, without those that are left out.
func (s *Service) choose(ctx context.Context, q Query, most int, out map[id.Trace]bool) (c selection, err error) {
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

// visit reads traces one after the other, each on one clock, as far as there is room for their spans, and tells whether there was
// for all.
func (s *Service) visit(ctx context.Context, traces []chosen, see func(i int, p *picture)) (all bool, err error) {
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
			continue // deleted since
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
	// stretches is into how many parts the time of a selection is divided to find others.
	stretches = 20
	// margin is how far before and after a selection others may start, at least.
	margin = time.Minute
)

// beside gives traces that match q and are not selected, and that started when the selected ones did: for each stretch of time
// up to as many as for any other, the selected ones being spread evenly over them. So what differs is not the time of day.
func (s *Service) beside(ctx context.Context, q Query, selected selection, most int) (c selection, err error) {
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

// ids of the traces.
func (c selection) ids() map[id.Trace]bool {
	ids := make(map[id.Trace]bool, len(c.traces))
	for _, t := range c.traces {
		ids[t.id] = true
	}
	return ids
}

// byTurns puts two selections into one, so that each is as far as the other everywhere, and tells which are of the first.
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
