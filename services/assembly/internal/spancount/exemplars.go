package spancount

import (
	"time"

	"github.com/triflow/triflow/pkg/delivery/increments"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/trace/spanclass"
)

// OfferExemplars offers the spans and calls of a counted trace as exemplars.
func (c *Counter) OfferExemplars(tenant string, t id.Trace) {
	c.traces.get(traceKey(tenantKey(c.salt, tenant), t), &c.current)

	for i := range c.current.spans {
		s := &c.current.spans[i]
		if s.end == 0 {
			continue
		}
		c.offer(c.durations(s), t, s, s.duration())
		if r := &s.counted; r.edge != nil && (s.op.Role != spanclass.Connect || r.flags&isFailedCall != 0) {
			c.offer(c.edgeSeries(r.edge).client, t, s, s.duration())
			if r.flags&hasServer != 0 {
				c.offer(c.edgeSeries(r.edge).server, t, s, r.server)
			}
		}
	}
}

func (c *Counter) offer(series *increments.Series, t id.Trace, s *span, nanos uint64) {
	e := increments.Exemplar{Trace: t, Span: s.id, Value: time.Duration(nanos).Seconds(), Time: time.Duration(s.end).Milliseconds()}
	c.sums.OfferExemplar(series, eventtime.WindowEnd(s.end), e)
}
