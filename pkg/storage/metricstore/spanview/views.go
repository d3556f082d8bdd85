package spanview

import (
	"math"
	"slices"
	"strconv"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/metadata"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/spanseries"
	"github.com/triflow/triflow/pkg/storage/metricstore"
)

// form is the way in which the samples of a view are computed.
type form int

const (
	// Forms of histograms.
	formNative form = iota
	formCount
	formFailedCount
	formSum
	formBucket
	formOne
	// Forms of load counters, over the preceding minute.
	formMean
	formPeak
	formUtilization
)

// input selects stored series and maps their labels. Series with equal results are summed.
type input struct {
	selectors [][]*labels.Matcher
	mapping
}

// mapping converts the labels of a stored series to the labels of a view.
type mapping struct {
	relabel func(*labels.Builder)
	// idLabels maps each label of the view that has a service name to the stored label with the ID.
	idLabels map[string]string
}

// view is one metric name.
type view struct {
	input
	name string
	form form
	// unitsPerSecond converts stored durations to the unit of the view.
	unitsPerSecond float64
	// bounds holds the finite upper bounds of formBucket, in the unit of the view.
	bounds []float64
}

// catalog holds all views and their metadata.
type catalog struct {
	views    []view
	families []metricstore.Family
}

func newCatalog() *catalog {
	c := new(catalog)
	c.addSpans()
	c.addEdges()
	c.addLoad("triflow_service", absent(spanseries.SpanName))
	c.addLoad("triflow_operation", present(spanseries.SpanName))
	return c
}

func (c *catalog) addSpans() {
	requests := labels.MustNewMatcher(labels.MatchRegexp, spanseries.SpanKind, "SPAN_KIND_SERVER|SPAN_KIND_CONSUMER")
	collector := serviceLabels("service_name")
	all := input{stored(spanseries.Spans), collector}
	c.add("traces_span_metrics_calls_total", formCount, all, "Spans before sampling.")
	c.add("traces_span_metrics_duration_seconds", formNative, all, "Duration of spans before sampling.")
	c.addClassic("traces_span_metrics_duration_seconds", input{stored(spanseries.Spans, requests), collector})

	tempo := input{stored(spanseries.Spans, requests, absent(spanseries.Auxiliary)), serviceLabels("service")}
	c.add("traces_spanmetrics_calls_total", formCount, tempo, "Requests before sampling.")
	c.addHistogram("traces_spanmetrics_latency", tempo, "Duration of requests before sampling.")

	instances := input{stored(spanseries.InstanceRequests), collector}
	c.add("triflow_instance_requests_total", formCount, instances, "Requests by service instance.")
	c.add("triflow_instance_requests_failed_total", formFailedCount, instances, "Failed requests by service instance.")

	timed := input{stored(spanseries.InstanceRequests, absent(spanseries.LongRunning)), collector}
	c.addHistogram("triflow_instance_latency_seconds", timed, "Duration of requests by service instance, except long-running ones.")

	longRunning := input{stored(spanseries.Spans, requests, present(spanseries.LongRunning)), collector}
	longRunning.relabel = func(b *labels.Builder) {
		collector.relabel(b.Del(spanseries.SpanKind, spanseries.StatusCode, spanseries.Version))
	}
	c.add("triflow_operation_waits_by_design", formOne, longRunning, "1 for long polls, streams and subscriptions.")
}

// addCollectorHistogram adds the default histogram of the spanmetrics connector, as of v0.165.
func (c *catalog) addCollectorHistogram() {
	const name = "traces_span_metrics_duration_milliseconds"
	bounds := []float64{2, 4, 6, 8, 10, 50, 100, 200, 400, 800, 1000, 1400, 2000, 5000, 10_000, 15_000}
	c.addBuckets(name, input{stored(spanseries.Spans), serviceLabels("service_name")}, 1000, bounds)
	c.families = append(c.families, metricstore.Family{Name: name, Metadata: metadata.Metadata{
		Type: model.MetricTypeHistogram, Unit: "milliseconds", Help: "Duration of spans before sampling.",
	}})
}

func (c *catalog) addEdges() {
	const prefix = "traces_service_graph_request"
	client := input{stored(spanseries.EdgeClient), edgeLabels()}
	c.add(prefix+"_total", formCount, client, "Calls between two nodes.")
	c.add(prefix+"_failed_total", formFailedCount, client, "Failed calls between two nodes.")
	c.addHistogram(prefix+"_client_seconds", client, "Duration of calls, as the client measured them.")
	// Grafana requires a server duration for dependencies too, which have no spans.
	server := slices.Concat(
		stored(spanseries.EdgeServer, absent(spanseries.ServerKind)),
		stored(spanseries.EdgeClient, present(spanseries.ServerKind)),
	)
	c.addHistogram(prefix+"_server_seconds", input{server, edgeLabels()}, "Duration of calls, as the server measured them.")
}

func (c *catalog) addLoad(prefix string, level *labels.Matcher) {
	inFlight := input{stored(spanseries.InFlight, present(spanseries.Service), level), serviceLabels("service_name")}
	busy := input{stored(spanseries.Busy, present(spanseries.Service), level), inFlight.mapping}
	c.add(prefix+"_concurrency_mean", formMean, inFlight, "Mean number of requests in flight during the last minute.")
	c.add(prefix+"_concurrency_peak", formPeak, inFlight, "Mean number of requests in flight during the busiest 5 s of the last minute.")
	c.add(prefix+"_utilisation", formUtilization, busy, "Fraction of the last minute with a request in flight.")
}

func (c *catalog) add(name string, f form, in input, help string) {
	meta := metadata.Metadata{Type: model.MetricTypeGauge, Help: help}
	switch f {
	case formNative:
		meta.Type, meta.Unit = model.MetricTypeHistogram, "seconds"
	case formCount, formFailedCount:
		meta.Type = model.MetricTypeCounter
	}

	c.views = append(c.views, view{input: in, name: name, form: f, unitsPerSecond: 1})
	c.families = append(c.families, metricstore.Family{Name: name, Metadata: meta})
}

// addHistogram adds a native histogram and its classic series.
func (c *catalog) addHistogram(name string, in input, help string) {
	c.add(name, formNative, in, help)
	c.addClassic(name, in)
}

// addClassic adds classic series in seconds. The buckets end at powers of two from 2 ms to 16 s, which
// are native bucket bounds too.
func (c *catalog) addClassic(name string, in input) {
	var bounds []float64
	for upper := 1.0 / 512; upper <= 16; upper *= 2 {
		bounds = append(bounds, upper)
	}
	c.addBuckets(name, in, 1, bounds)
}

func (c *catalog) addBuckets(name string, in input, unitsPerSecond float64, bounds []float64) {
	c.views = append(c.views,
		view{in, name + "_bucket", formBucket, unitsPerSecond, bounds},
		view{in, name + "_count", formCount, unitsPerSecond, nil},
		view{in, name + "_sum", formSum, unitsPerSecond, nil})
}

func stored(name string, matchers ...*labels.Matcher) [][]*labels.Matcher {
	return [][]*labels.Matcher{append(matchers, labels.MustNewMatcher(labels.MatchEqual, model.MetricNameLabel, name))}
}

func absent(label string) *labels.Matcher { return labels.MustNewMatcher(labels.MatchEqual, label, "") }

func present(label string) *labels.Matcher {
	return labels.MustNewMatcher(labels.MatchNotEqual, label, "")
}

func serviceLabels(nameLabel string) mapping {
	return mapping{
		relabel:  func(b *labels.Builder) { splitID(b, spanseries.Service, nameLabel, "") },
		idLabels: map[string]string{nameLabel: spanseries.Service},
	}
}

func edgeLabels() mapping {
	return mapping{
		relabel: func(b *labels.Builder) {
			splitID(b, spanseries.Client, "client", "client_")
			splitID(b, spanseries.Server, "server", "server_")
			b.Del(spanseries.ClientKind, spanseries.ServerKind)
		},
		idLabels: map[string]string{"client": spanseries.Client, "server": spanseries.Server},
	}
}

// splitID replaces a service ID with the labels that the Collector derives from its attributes.
func splitID(b *labels.Builder, idLabel, nameLabel, prefix string) {
	s := entity.ParseService(b.Get(idLabel))
	b.Del(idLabel).Set(nameLabel, s.Name)
	b.Set(prefix+"service_namespace", s.Namespace).Set(prefix+"deployment_environment_name", s.Environment)
}

// output is one series of a view.
type output struct {
	labels labels.Labels
	// lower and upper are the bounds of a classic bucket in seconds. They are infinite for other series.
	lower, upper float64
}

// outputs returns the series of v that a stored series contributes to.
func (v *view) outputs(source labels.Labels) (all []output) {
	b := labels.NewBuilder(source).Del(spanseries.Failed, spanseries.Excluded, spanseries.Abandoned, spanseries.LongRunning, spanseries.Auxiliary)
	v.relabel(b.Set(model.MetricNameLabel, v.name).Set(model.JobLabel, viewJob))

	lower := math.Inf(-1)
	if v.form == formBucket {
		for _, bound := range v.bounds {
			upper := bound / v.unitsPerSecond
			all = append(all, output{b.Set(model.BucketLabel, strconv.FormatFloat(bound, 'f', -1, 64)).Labels(), lower, upper})
			lower = upper
		}
		b.Set(model.BucketLabel, "+Inf")
	}
	return append(all, output{b.Labels(), lower, math.Inf(1)})
}

// named reports whether the name of v satisfies the matchers.
func (v *view) named(matchers []*labels.Matcher) bool {
	for _, m := range matchers {
		if m.Name == model.MetricNameLabel && !m.Matches(v.name) {
			return false
		}
	}
	return true
}

func (o *output) matches(matchers []*labels.Matcher) bool {
	return labels.Selector(matchers).Matches(o.labels)
}
