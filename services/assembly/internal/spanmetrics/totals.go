package spanmetrics

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"go.opentelemetry.io/collector/pdata/pcommon"
	"go.opentelemetry.io/collector/pdata/pmetric"
	"go.opentelemetry.io/collector/pdata/pmetric/pmetricotlp"

	"github.com/triflow/triflow/pkg/trace/tree"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	"github.com/triflow/triflow/services/assembly/internal/red"
)

const (
	// Totals are published every totalsInterval, or after TotalsRetry if that failed.
	totalsInterval, TotalsRetry = 15 * time.Second, 3 * time.Second
	// totalsBatch is the number of points per call.
	totalsBatch = 2000
)

// PublishTotals writes the span and service graph metrics if they are due. They are cumulative, so
// the next write makes up for a failed one.
func (s *Publisher) PublishTotals(ctx context.Context) error {
	now := s.Now()
	if now.Before(s.nextTotals) {
		return nil
	}
	s.nextTotals = now.Add(TotalsRetry)
	s.Recorder.mu.Lock()
	names, edges := s.Recorder.stats.Names(), s.Recorder.stats.EdgeTotals()
	s.Recorder.mu.Unlock()
	sheet := s.newBuilder(now)
	for i := range edges {
		sheet.edge(&edges[i])
		if err := s.write(ctx, sheet, totalsBatch); err != nil {
			return err
		}
	}
	for _, service := range names {
		s.Recorder.mu.Lock() // lock per service to keep pushes responsive
		spans := s.Recorder.stats.Totals(service)
		own, operations := s.Recorder.stats.Loads(service, red.Last(time.Minute, now))
		s.Recorder.mu.Unlock()
		if len(operations) > 0 {
			sheet.load("triflow.service", own, labels{{"service.name", service}})
		}
		for name, l := range operations {
			sheet.load("triflow.operation", l, labels{{"service.name", service}, {"span.name", name}})
		}
		for i := range spans {
			sheet.span(service, &spans[i])
			if err := s.write(ctx, sheet, totalsBatch); err != nil {
				return err
			}
		}
	}
	if err := s.write(ctx, sheet, 1); err != nil {
		return err
	}
	s.Recorder.mu.Lock()
	s.Recorder.stats.Read(now)
	s.Recorder.mu.Unlock()
	s.nextTotals = now.Add(totalsInterval)
	return nil
}

// write sends and resets the builder once it has at least minPoints.
func (s *Publisher) write(ctx context.Context, of *metricsBuilder, enough int) error {
	if of.points < enough {
		return nil
	}
	payload, err := pmetricotlp.NewExportRequestFromMetrics(of.all).MarshalProto()
	if err != nil {
		return fmt.Errorf("encode totals: %w", err)
	}
	*of = *s.newBuilder(of.now.AsTime())
	ctx, cancel := context.WithTimeout(ctx, observeTimeout)
	defer cancel()
	_, err = s.Series.WriteMetrics(ctx, &anomalyv1.WriteMetricsRequest{Metrics: payload})
	return err
}

// metricsBuilder builds OTLP metrics with one timestamp. Names follow Tempo and the Collector's
// spanmetrics and servicegraph connectors.
type metricsBuilder struct {
	all         pmetric.Metrics
	metrics     pmetric.MetricSlice
	byName      map[string]pmetric.Metric
	now         pcommon.Timestamp
	points      int
	lastWaiting string // last operation flagged as waiting by design
}

func (s *Publisher) newBuilder(now time.Time) *metricsBuilder {
	out := &metricsBuilder{
		all: pmetric.NewMetrics(), byName: make(map[string]pmetric.Metric),
		now: pcommon.NewTimestampFromTime(now),
	}
	of := out.all.ResourceMetrics().AppendEmpty()
	of.Resource().Attributes().PutStr("service.name", "triflow")
	if s.Instance != "" {
		of.Resource().Attributes().PutStr("service.instance.id", s.Instance)
	}
	out.metrics = of.ScopeMetrics().AppendEmpty().Metrics()
	return out
}

// labels is a list of name-value pairs.
type labels [][2]string

func (l labels) put(to pcommon.Map) {
	for _, pair := range l {
		to.PutStr(pair[0], pair[1])
	}
}

var (
	spanKinds    = [...]string{"UNSPECIFIED", "INTERNAL", "SERVER", "CLIENT", "PRODUCER", "CONSUMER"}
	spanStatuses = [...]string{"UNSET", "OK", "ERROR"}
	connections  = [...]string{red.Direct: "", red.ToDatabase: "database", red.Messaging: "messaging_system", red.ToVirtualNode: "virtual_node"}
)

// span adds call counts and durations. Server and consumer spans also get classic histograms and
// the Tempo names that Grafana's service graph view queries.
func (s *metricsBuilder) span(service string, t *red.SpanTotals) {
	request := tree.Kind(t.Kind).Receives()
	of := labels{{"span.name", t.Name}, {"span.kind", "SPAN_KIND_" + spanKinds[t.Kind]}, {"status.code", "STATUS_CODE_" + spanStatuses[t.Status]}}
	byService := append(slices.Clone(of), [2]string{"service.name", service})
	s.count("traces.span.metrics.calls", t.Since, t.Count, byService)
	s.duration("traces.span.metrics.duration", "s", &t.Histogram, byService)
	if request {
		s.buckets("traces.span.metrics.duration", "s", &t.Histogram, byService)
		inTempo := append(slices.Clone(of), [2]string{"service", service})
		s.count("traces_spanmetrics_calls", t.Since, t.Count, inTempo)
		s.duration("traces_spanmetrics_latency", "", &t.Histogram, inTempo)
		s.buckets("traces_spanmetrics_latency", "", &t.Histogram, inTempo)
	}
	if operation := service + "\x1f" + t.Name; t.WaitsByDesign && operation != s.lastWaiting {
		s.lastWaiting = operation
		s.gauge("triflow.operation.waits_by_design", 1, labels{{"service.name", service}, {"span.name", t.Name}})
	}
}

// load adds the concurrency and utilization gauges.
func (s *metricsBuilder) load(prefix string, l red.Load, of labels) {
	s.gauge(prefix+".concurrency.mean", l.Mean, of)
	s.gauge(prefix+".concurrency.peak", l.Peak, of)
	s.gauge(prefix+".utilisation", l.Utilisation, of)
}

// edge adds the service graph series of one edge.
func (s *metricsBuilder) edge(t *red.EdgeTotals) {
	of := labels{{"client", t.Client}, {"server", t.Server}, {"connection_type", connections[t.Connection]}}
	s.count("traces_service_graph_request", t.Traffic.Client.Since, t.Traffic.Client.Count, of)
	s.count("traces_service_graph_request_failed", t.Traffic.Client.Since, t.Traffic.Failed, of)
	for name, h := range map[string]*red.Histogram{
		"traces_service_graph_request_client": &t.Traffic.Client, "traces_service_graph_request_server": &t.Traffic.Server,
	} {
		s.duration(name, "s", h, of)
		s.buckets(name, "s", h, of)
	}
}

// metric returns the named metric, creating it if necessary.
func (s *metricsBuilder) metric(name string, kind func(pmetric.Metric)) pmetric.Metric {
	s.points++
	m, known := s.byName[name]
	if !known {
		m = s.metrics.AppendEmpty()
		m.SetName(name)
		kind(m)
		s.byName[name] = m
	}
	return m
}

func (s *metricsBuilder) gauge(name string, value float64, of labels) {
	p := s.metric(name, func(m pmetric.Metric) { m.SetEmptyGauge() }).Gauge().DataPoints().AppendEmpty()
	p.SetTimestamp(s.now)
	p.SetDoubleValue(value)
	of.put(p.Attributes())
}

func (s *metricsBuilder) count(name string, since, n uint64, of labels) {
	p := s.metric(name, func(m pmetric.Metric) {
		m.SetEmptySum().SetIsMonotonic(true)
		m.Sum().SetAggregationTemporality(pmetric.AggregationTemporalityCumulative)
	}).Sum().DataPoints().AppendEmpty()
	p.SetStartTimestamp(pcommon.Timestamp(since))
	p.SetTimestamp(s.now)
	p.SetIntValue(int64(n))
	of.put(p.Attributes())
}

// duration adds an exponential histogram, with its exemplar.
func (s *metricsBuilder) duration(name, unit string, h *red.Histogram, of labels) {
	p := s.metric(name, func(m pmetric.Metric) {
		m.SetUnit(unit)
		m.SetEmptyExponentialHistogram().SetAggregationTemporality(pmetric.AggregationTemporalityCumulative)
	}).ExponentialHistogram().DataPoints().AppendEmpty()
	p.SetStartTimestamp(pcommon.Timestamp(h.Since))
	p.SetTimestamp(s.now)
	p.SetCount(h.Count)
	p.SetSum(float64(h.Sum) / 1e9)
	p.SetZeroCount(h.Zero)
	p.SetScale(int32(h.Scale))
	p.Positive().SetOffset(int32(h.First))
	p.Positive().BucketCounts().FromRaw(h.Buckets)
	of.put(p.Attributes())
	addExemplar(p.Exemplars(), h)
}

// addExemplar copies the exemplar of h, if any.
func addExemplar(to pmetric.ExemplarSlice, h *red.Histogram) {
	if shown := h.Exemplar; !shown.Trace.IsZero() {
		e := to.AppendEmpty()
		e.SetTraceID(pcommon.TraceID(shown.Trace))
		e.SetSpanID(pcommon.SpanID(shown.Span))
		e.SetTimestamp(pcommon.Timestamp(shown.End))
		e.SetDoubleValue(float64(shown.Duration) / 1e9)
	}
}

// Classic buckets end at powers of two from 2 ms to 16 s, which are exponential bucket bounds too.
const lowestBound, highestBound = -9, 4

// buckets adds h as a classic histogram.
func (s *metricsBuilder) buckets(name, unit string, h *red.Histogram, of labels) {
	p := s.metric(name+" classic", func(m pmetric.Metric) {
		m.SetName(name)
		m.SetUnit(unit)
		m.SetEmptyHistogram().SetAggregationTemporality(pmetric.AggregationTemporalityCumulative)
	}).Histogram().DataPoints().AppendEmpty()
	p.SetStartTimestamp(pcommon.Timestamp(h.Since))
	p.SetTimestamp(s.now)
	p.SetCount(h.Count)
	p.SetSum(float64(h.Sum) / 1e9)
	below := uint64(0)
	for exponent := lowestBound; exponent <= highestBound; exponent++ {
		n := h.UpTo(exponent)
		p.ExplicitBounds().Append(math.Ldexp(1, exponent))
		p.BucketCounts().Append(n - below)
		below = n
	}
	p.BucketCounts().Append(h.Count - below)
	of.put(p.Attributes())
	addExemplar(p.Exemplars(), h)
}
