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
func (pub *Publisher) PublishTotals(ctx context.Context) error {
	now := pub.Now()
	if now.Before(pub.nextTotals) {
		return nil
	}
	pub.nextTotals = now.Add(TotalsRetry)
	pub.Recorder.mu.Lock()
	names, edges := pub.Recorder.stats.Names(), pub.Recorder.stats.EdgeTotals()
	pub.Recorder.mu.Unlock()
	builder := pub.newBuilder(now)
	for i := range edges {
		builder.edge(&edges[i])
		if err := pub.write(ctx, builder, totalsBatch); err != nil {
			return err
		}
	}
	for _, service := range names {
		pub.Recorder.mu.Lock() // lock per service to keep pushes responsive
		spans := pub.Recorder.stats.Totals(service)
		own, operations := pub.Recorder.stats.Loads(service, red.Last(time.Minute, now))
		pub.Recorder.mu.Unlock()
		if len(operations) > 0 {
			builder.load("triflow.service", own, labels{{"service.name", service}})
		}
		for name, l := range operations {
			builder.load("triflow.operation", l, labels{{"service.name", service}, {"span.name", name}})
		}
		for i := range spans {
			builder.span(service, &spans[i])
			if err := pub.write(ctx, builder, totalsBatch); err != nil {
				return err
			}
		}
	}
	if err := pub.write(ctx, builder, 1); err != nil {
		return err
	}
	pub.Recorder.mu.Lock()
	pub.Recorder.stats.MarkCollected(now)
	pub.Recorder.mu.Unlock()
	pub.nextTotals = now.Add(totalsInterval)
	return nil
}

// write sends and resets the builder once it has at least minPoints.
func (pub *Publisher) write(ctx context.Context, builder *metricsBuilder, minPoints int) error {
	if builder.points < minPoints {
		return nil
	}
	payload, err := pmetricotlp.NewExportRequestFromMetrics(builder.all).MarshalProto()
	if err != nil {
		return fmt.Errorf("encode totals: %w", err)
	}
	*builder = *pub.newBuilder(builder.now.AsTime())
	ctx, cancel := context.WithTimeout(ctx, observeTimeout)
	defer cancel()
	_, err = pub.Series.WriteMetrics(ctx, &anomalyv1.WriteMetricsRequest{Metrics: payload})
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
	lastFlagged string // last operation flagged as long-running
}

func (pub *Publisher) newBuilder(now time.Time) *metricsBuilder {
	out := &metricsBuilder{
		all: pmetric.NewMetrics(), byName: make(map[string]pmetric.Metric),
		now: pcommon.NewTimestampFromTime(now),
	}
	resource := out.all.ResourceMetrics().AppendEmpty()
	resource.Resource().Attributes().PutStr("service.name", "triflow")
	if pub.Instance != "" {
		resource.Resource().Attributes().PutStr("service.instance.id", pub.Instance)
	}
	out.metrics = resource.ScopeMetrics().AppendEmpty().Metrics()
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
func (b *metricsBuilder) span(service string, t *red.SpanTotals) {
	request := tree.Kind(t.Kind).Receives()
	attrs := labels{{"span.name", t.Name}, {"span.kind", "SPAN_KIND_" + spanKinds[t.Kind]}, {"status.code", "STATUS_CODE_" + spanStatuses[t.Status]}}
	byService := append(slices.Clone(attrs), [2]string{"service.name", service})
	b.count("traces.span.metrics.calls", t.StartTime, t.Count, byService)
	b.duration("traces.span.metrics.duration", "s", &t.Histogram, byService)
	if request {
		b.buckets("traces.span.metrics.duration", "s", &t.Histogram, byService)
		inTempo := append(slices.Clone(attrs), [2]string{"service", service})
		b.count("traces_spanmetrics_calls", t.StartTime, t.Count, inTempo)
		b.duration("traces_spanmetrics_latency", "", &t.Histogram, inTempo)
		b.buckets("traces_spanmetrics_latency", "", &t.Histogram, inTempo)
	}
	if operation := service + "\x1f" + t.Name; t.LongRunning && operation != b.lastFlagged {
		b.lastFlagged = operation
		b.gauge("triflow.operation.waits_by_design", 1, labels{{"service.name", service}, {"span.name", t.Name}})
	}
}

// load adds the concurrency and utilization gauges.
func (b *metricsBuilder) load(prefix string, l red.Load, attrs labels) {
	b.gauge(prefix+".concurrency.mean", l.Mean, attrs)
	b.gauge(prefix+".concurrency.peak", l.Peak, attrs)
	b.gauge(prefix+".utilisation", l.Utilisation, attrs)
}

// edge adds the service graph series of one edge.
func (b *metricsBuilder) edge(t *red.EdgeTotals) {
	attrs := labels{{"client", t.Client}, {"server", t.Server}, {"connection_type", connections[t.Connection]}}
	b.count("traces_service_graph_request", t.Traffic.Client.StartTime, t.Traffic.Client.Count, attrs)
	b.count("traces_service_graph_request_failed", t.Traffic.Client.StartTime, t.Traffic.Failed, attrs)
	for name, h := range map[string]*red.Histogram{
		"traces_service_graph_request_client": &t.Traffic.Client, "traces_service_graph_request_server": &t.Traffic.Server,
	} {
		b.duration(name, "s", h, attrs)
		b.buckets(name, "s", h, attrs)
	}
}

// metric returns the named metric, creating it if necessary.
func (b *metricsBuilder) metric(name string, kind func(pmetric.Metric)) pmetric.Metric {
	b.points++
	m, known := b.byName[name]
	if !known {
		m = b.metrics.AppendEmpty()
		m.SetName(name)
		kind(m)
		b.byName[name] = m
	}
	return m
}

func (b *metricsBuilder) gauge(name string, value float64, attrs labels) {
	p := b.metric(name, func(m pmetric.Metric) { m.SetEmptyGauge() }).Gauge().DataPoints().AppendEmpty()
	p.SetTimestamp(b.now)
	p.SetDoubleValue(value)
	attrs.put(p.Attributes())
}

func (b *metricsBuilder) count(name string, since, n uint64, attrs labels) {
	p := b.metric(name, func(m pmetric.Metric) {
		m.SetEmptySum().SetIsMonotonic(true)
		m.Sum().SetAggregationTemporality(pmetric.AggregationTemporalityCumulative)
	}).Sum().DataPoints().AppendEmpty()
	p.SetStartTimestamp(pcommon.Timestamp(since))
	p.SetTimestamp(b.now)
	p.SetIntValue(int64(n))
	attrs.put(p.Attributes())
}

// duration adds an exponential histogram, with its exemplar.
func (b *metricsBuilder) duration(name, unit string, h *red.Histogram, attrs labels) {
	p := b.metric(name, func(m pmetric.Metric) {
		m.SetUnit(unit)
		m.SetEmptyExponentialHistogram().SetAggregationTemporality(pmetric.AggregationTemporalityCumulative)
	}).ExponentialHistogram().DataPoints().AppendEmpty()
	p.SetStartTimestamp(pcommon.Timestamp(h.StartTime))
	p.SetTimestamp(b.now)
	p.SetCount(h.Count)
	p.SetSum(float64(h.Sum) / 1e9)
	p.SetZeroCount(h.Zero)
	p.SetScale(int32(h.Scale))
	p.Positive().SetOffset(int32(h.First))
	p.Positive().BucketCounts().FromRaw(h.Buckets)
	attrs.put(p.Attributes())
	addExemplar(p.Exemplars(), h)
}

// addExemplar copies the exemplar of h, if any.
func addExemplar(to pmetric.ExemplarSlice, h *red.Histogram) {
	if exemplar := h.Exemplar; !exemplar.Trace.IsZero() {
		e := to.AppendEmpty()
		e.SetTraceID(pcommon.TraceID(exemplar.Trace))
		e.SetSpanID(pcommon.SpanID(exemplar.Span))
		e.SetTimestamp(pcommon.Timestamp(exemplar.End))
		e.SetDoubleValue(float64(exemplar.Duration) / 1e9)
	}
}

// Classic buckets end at powers of two from 2 ms to 16 s, which are exponential bucket bounds too.
const lowestBound, highestBound = -9, 4

// buckets adds h as a classic histogram.
func (b *metricsBuilder) buckets(name, unit string, h *red.Histogram, attrs labels) {
	p := b.metric(name+" classic", func(m pmetric.Metric) {
		m.SetName(name)
		m.SetUnit(unit)
		m.SetEmptyHistogram().SetAggregationTemporality(pmetric.AggregationTemporalityCumulative)
	}).Histogram().DataPoints().AppendEmpty()
	p.SetStartTimestamp(pcommon.Timestamp(h.StartTime))
	p.SetTimestamp(b.now)
	p.SetCount(h.Count)
	p.SetSum(float64(h.Sum) / 1e9)
	below := uint64(0)
	for exponent := lowestBound; exponent <= highestBound; exponent++ {
		n := h.CountUpTo(exponent)
		p.ExplicitBounds().Append(math.Ldexp(1, exponent))
		p.BucketCounts().Append(n - below)
		below = n
	}
	p.BucketCounts().Append(h.Count - below)
	attrs.put(p.Attributes())
	addExemplar(p.Exemplars(), h)
}
