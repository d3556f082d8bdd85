package spancount

import (
	"math"

	"github.com/triflow/triflow/pkg/delivery/increments"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/spanseries"
	"github.com/triflow/triflow/pkg/trace/spanclass"
)

var (
	spanKinds   = [...]string{"UNSPECIFIED", "INTERNAL", "SERVER", "CLIENT", "PRODUCER", "CONSUMER"}
	statusCodes = [...]string{"UNSET", "OK", "ERROR"}
	nodeKinds   = [...]string{spanclass.Endpoint: "external", spanclass.Database: "database", spanclass.Queue: "queue"}
	connections = [...]string{spanclass.Endpoint: "virtual_node", spanclass.Database: "database", spanclass.Queue: "messaging_system"}
)

// The sign of a contribution.
const add, retract = 1.0, -1.0

func flag(set bool) string {
	if set {
		return spanseries.True
	}
	return ""
}

// withMarks appends the labels of marks.
func withMarks(marks spanclass.Marks, labels ...string) []string {
	return append(labels, spanseries.Excluded, flag(marks&spanclass.Excluded != 0),
		spanseries.Abandoned, flag(marks&spanclass.Abandoned != 0), spanseries.LongRunning, flag(marks&spanclass.LongRunning != 0))
}

type operationSeries struct {
	spans, resource *increments.Series
	// auxiliary replaces spans for consumer spans that are not requests.
	auxiliary *increments.Series
	// self is indexed by the flags isOwnError and isRoot.
	self [4]*increments.Series
	// These are set for requests.
	instance, variance         *increments.Series
	serviceLoad, operationLoad *loadSeries
}

// durations returns the Spans series in which s is counted. Only requests have marks there.
func (c *Counter) durations(s *span) *increments.Series {
	switch {
	case !s.op.isRequest():
		return c.operationSeries(s.op, &result{}).spans
	case s.counted.flags&isAuxiliary != 0:
		return c.operationSeries(s.op, &result{}).auxiliary
	}
	return c.operationSeries(s.op, &s.counted).spans
}

// operationSeries returns the series of the spans of o that have the marks and the outcome of r.
func (c *Counter) operationSeries(o *operation, r *result) *operationSeries {
	marks := r.marks()
	failed := r.flags&failedWithoutStatus != 0
	cached := &o.series[marks]
	if failed {
		cached = &o.failedSeries[marks]
	}

	if *cached != nil {
		return *cached
	}

	labels := withMarks(marks,
		spanseries.Service, o.Service, spanseries.Version, o.Version, spanseries.SpanName, o.Name,
		spanseries.SpanKind, "SPAN_KIND_"+spanKinds[o.Kind], spanseries.StatusCode, "STATUS_CODE_"+statusCodes[o.Status],
		spanseries.Failed, flag(failed))
	s := &operationSeries{spans: increments.NewSeries(o.Tenant, spanseries.Spans, labels...)}
	if o.Kind == otlp.KindConsumer {
		s.auxiliary = increments.NewSeries(o.Tenant, spanseries.Spans, append(labels, spanseries.Auxiliary, spanseries.True)...)
	}

	s.resource = increments.NewSeries(o.Tenant, entity.ItemsSeries, o.Resource.Labels(entity.Traces)...)
	if o.isRequest() {
		s.instance = increments.NewSeries(o.Tenant, spanseries.InstanceRequests, withMarks(marks,
			spanseries.Service, o.Service, spanseries.Instance, o.Instance, spanseries.Version, o.Version,
			spanseries.Host, o.Resource.Host, spanseries.Zone, o.Resource.Zone,
			spanseries.Failed, flag(failed || o.Status == otlp.StatusError))...)
		s.variance = increments.NewSeries(o.Tenant, spanseries.RequestVariance, spanseries.Service, o.Service)
		s.serviceLoad = c.loadSeries(o.Tenant, spanseries.Service, o.Service)
		s.operationLoad = c.loadSeries(o.Tenant, spanseries.Service, o.Service, spanseries.SpanName, o.Name)
	}

	*cached = s
	return s
}

func (c *Counter) selfSeries(o *operation, r *result) *increments.Series {
	s := &c.operationSeries(o, r).self[r.flags&(isOwnError|isRoot)]
	if *s == nil {
		*s = increments.NewSeries(o.Tenant, spanseries.SelfTime, withMarks(r.marks(),
			spanseries.Service, o.Service, spanseries.OwnError, flag(r.flags&isOwnError != 0), spanseries.Root, flag(r.flags&isRoot != 0))...)
	}
	return *s
}

type edgeSeries struct {
	client, server, transit, connect, variance *increments.Series
	load                                       *loadSeries
}

func (c *Counter) edgeSeries(e *edge) *edgeSeries {
	if e.series != nil {
		return e.series
	}

	connection := connections[e.ServerKind]
	transitMarks := e.Marks
	if e.Messaging {
		transitMarks &^= spanclass.LongRunning // the delay of a message excludes the wait for it
		connection = connections[spanclass.Queue]
	}

	labels := []string{
		spanseries.Client, e.Client, spanseries.ClientKind, nodeKinds[e.ClientKind],
		spanseries.Server, e.Server, spanseries.ServerKind, nodeKinds[e.ServerKind],
		spanseries.Connection, connection, spanseries.Failed, flag(e.Failed),
	}
	transit := increments.NewSeries(e.Tenant, spanseries.EdgeTransit, withMarks(transitMarks, labels...)...)
	labels = withMarks(e.Marks, labels...)
	e.series = &edgeSeries{
		client:   increments.NewSeries(e.Tenant, spanseries.EdgeClient, labels...),
		server:   increments.NewSeries(e.Tenant, spanseries.EdgeServer, labels...),
		transit:  transit,
		connect:  increments.NewSeries(e.Tenant, spanseries.EdgeConnect, labels...),
		variance: increments.NewSeries(e.Tenant, spanseries.EdgeVariance, labels...),
		load:     c.loadSeries(e.Tenant, spanseries.Client, e.Client, spanseries.Server, e.Server),
	}
	return e.series
}

// countSpan adds or retracts the contribution of s that does not depend on other spans.
func (c *Counter) countSpan(s *span, sign float64) {
	if s.end == 0 {
		c.changes.Uncounted.Add(s.op.Tenant, s.op.Unusable, int64(sign))
		return
	}
	if s.op.Overflow && sign == add {
		c.changes.Overflow++
	}

	window := eventtime.WindowEnd(s.end)
	c.sums.Add(c.operationSeries(s.op, &result{}).resource, window, sign)
	if !s.op.isRequest() {
		c.sums.Observe(c.durations(s), window, s.duration(), sign*s.weight)
	}
}

func (c *Counter) countVariance(s *span, sign float64, series *increments.Series) {
	if s.weight > 1 {
		c.sums.Add(series, eventtime.WindowEnd(s.end), sign*roundForCounter(s.weight*(s.weight-1)))
	}
}

// roundForCounter rounds v to a multiple of 2^-9. These are exact both in binary and in the nine
// decimals of the metric store.
func roundForCounter(v float64) float64 { return math.Round(v*0x1p9) * 0x1p-9 }

// countResult adds or retracts s.counted, apart from the series of viewsOf.
func (c *Counter) countResult(s *span, sign float64) {
	r := &s.counted
	if r.isEmpty() {
		return
	}

	window, weight := eventtime.WindowEnd(s.end), sign*s.weight
	if s.op.isRequest() && r.flags&isAuxiliary == 0 {
		series := c.operationSeries(s.op, r)
		c.countVariance(s, sign, series.variance)
		c.countLoad(s, sign, series.serviceLoad, series.operationLoad)
	}
	if r.flags&hasSelf != 0 {
		c.sums.Observe(c.selfSeries(s.op, r), window, r.self, weight)
	}
	if r.edge == nil {
		return
	}

	series := c.edgeSeries(r.edge)
	if s.op.Role == spanclass.Connect {
		c.sums.Observe(series.connect, window, s.duration(), weight)
		if r.flags&isFailedCall == 0 {
			return
		}
	}
	if sign == add && (r.edge.Client == spanseries.Overflow || r.edge.Server == spanseries.Overflow) {
		c.changes.Overflow++
	}
	c.sums.Observe(series.client, window, s.duration(), weight)
	c.countVariance(s, sign, series.variance)
	c.countLoad(s, sign, series.load)
	if r.flags&hasServer != 0 {
		c.sums.Observe(series.server, window, r.server, weight)
	}
	if r.flags&hasTransit != 0 {
		c.sums.Observe(series.transit, window, r.transit, weight)
	}
}
