package offline

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"time"

	"github.com/triflow/triflow/cmd/triflow/internal/backend"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/otlp/metricdata"
	"github.com/triflow/triflow/pkg/otlp/otlpfile"
	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/sampling/threshold"
)

const (
	// maxSamplingEntries limits each map of a samplingCheck. Further entries are ignored.
	maxSamplingEntries = 200_000
	// maxRootNames limits the operations that are compared separately.
	maxRootNames = 50
	// minHarmed is the number of failed or slow requests below which a comparison is not made.
	minHarmed = 20
	// minZScore is the significance that a change of the request rate needs, for Poisson arrivals.
	minZScore = 3
	// slowRequest is below the usual thresholds of sampling policies.
	slowRequest = 250 * time.Millisecond
	// comparedBaseline is the time before a fault whose requests are compared with it.
	comparedBaseline = 10 * time.Minute

	overstated = "so the shares of failed and slow requests may be overstated"
)

// samplingCheck looks for signs of a sampler that did not record its probability in the tracestate.
// The analysis corrects for those that did. It must observe requests in the order of their times.
type samplingCheck struct {
	// spans counts all observed spans.
	spans int

	// minWeight and maxWeight are the extremes of the adjusted counts of server spans.
	minWeight, maxWeight float64
	// tailPolicy and jaegerSampler are the first values of the attributes that name a sampler.
	tailPolicy, jaegerSampler string
	// roots counts the root spans of requests by name. The empty name has all of them.
	roots       map[string]rootWindows
	rootEntries int
	// traced counts server spans, and measured the requests of each metric.
	traced, measured map[countKey]requestCounts
	// counters has the last value of each cumulative series.
	counters map[uint64]float64
}

type requestCounts struct{ failed, total float64 }

// countKey has no metric for spans.
type countKey struct {
	service, metric string
	window          int64
}

// rootCounts separates the failed or slow requests from the others.
// rootWindows is keyed by window.
type rootWindows map[int64]*rootCounts

type rootCounts struct{ normal, harmed float64 }

func newSamplingCheck() *samplingCheck {
	return &samplingCheck{
		minWeight: math.Inf(1),
		roots:     map[string]rootWindows{},
		traced:    map[countKey]requestCounts{},
		measured:  map[countKey]requestCounts{},
		counters:  map[uint64]float64{},
	}
}

func windowOf(unixNano int64) int64 { return unixNano / int64(eventtime.Step) }

func (c *samplingCheck) observe(r otlpfile.Request) error {
	switch r.Signal {
	case otlp.SignalTraces:
		return c.observeSpans(r.Body)
	case otlp.SignalMetrics:
		return c.observeMetrics(r.Body)
	}
	return nil
}

func (c *samplingCheck) observeSpans(body []byte) error {
	var view otlp.Traces
	if err := view.Scan(body, otlp.LevelFields); err != nil {
		return err
	}

	c.spans += len(view.Spans)

	for i := range view.Spans {
		span := &view.Spans[i]
		if span.Parent.IsZero() {
			c.observeAttributes(&view, span)
		}
		if span.Kind != otlp.KindServer {
			continue
		}

		weight := threshold.ParseState(view.BytesOf(span.TraceState)).Threshold.AdjustedCount()
		c.minWeight = min(c.minWeight, weight)
		c.maxWeight = max(c.maxWeight, weight)

		key := countKey{service: view.Service(span.Resource), window: windowOf(int64(span.Start))}
		addRequests(c.traced, key, 1, span.Status == otlp.StatusError)
		if span.Parent.IsZero() {
			c.observeRoot("", key.window, span)
			c.observeRoot(key.service+" "+string(view.BytesOf(span.Name)), key.window, span)
		}
	}
	return nil
}

func (c *samplingCheck) observeAttributes(view *otlp.Traces, span *otlp.Span) {
	// The Collector sets this on the scope, with the feature gate recordpolicy. Some exporters move it to the span.
	const policyKey = "tailsampling.policy"

	if policy, ok := view.ScopeAttr(span.Scope, policyKey); ok {
		c.tailPolicy = cmp.Or(c.tailPolicy, policy.Text())
	}
	if policy, ok := view.SpanAttr(span, policyKey); ok {
		c.tailPolicy = cmp.Or(c.tailPolicy, policy.Text())
	}

	if sampler, ok := view.SpanAttr(span, "sampler.type"); ok && c.jaegerSampler == "" {
		if name := sampler.Text(); name == "ratelimiting" || name == "lowerbound" {
			c.jaegerSampler = name
		}
	}
}

func (c *samplingCheck) observeRoot(name string, window int64, span *otlp.Span) {
	if c.roots[name] == nil && len(c.roots) < maxRootNames {
		c.roots[name] = rootWindows{}
	}

	windows := c.roots[name]
	if windows != nil && windows[window] == nil && c.rootEntries < maxSamplingEntries {
		windows[window] = new(rootCounts)
		c.rootEntries++
	}

	switch counts := windows[window]; {
	case counts == nil:
	case span.Status == otlp.StatusError, span.End > span.Start+uint64(slowRequest):
		counts.harmed++
	default:
		counts.normal++
	}
}

func addRequests(counts map[countKey]requestCounts, key countKey, n float64, isFailed bool) {
	sum, exists := counts[key]
	if !exists && len(counts) >= maxSamplingEntries {
		return
	}

	sum.total += n
	if isFailed {
		sum.failed += n
	}

	counts[key] = sum
}

func (c *samplingCheck) observeMetrics(body []byte) error {
	var request metricdata.Request
	if err := request.Decode(body); err != nil {
		return err
	}

	for _, resource := range request.Resources {
		for _, scope := range resource.Scopes {
			for _, metric := range scope.Metrics {
				if serverMetric.Match(metric.Name) {
					c.observeMetric(&resource, &metric)
				}
			}
		}
	}
	return nil
}

// serverMetric matches the histograms that count the same requests as server spans.
var serverMetric = regexp.MustCompile(`^(http|rpc)[._]server[._].*(duration|requests)`)

func (c *samplingCheck) observeMetric(resource *metricdata.Resource, metric *metricdata.Metric) {
	name := string(metric.Name)
	service := resource.Attributes.Get("service.name").Text()

	for _, point := range metric.Points {
		distribution, ok := point.Distribution.(interface{ GetCount() uint64 })
		if !ok || point.NoRecordedValue {
			continue
		}

		requests := float64(distribution.GetCount())
		if metric.Temporality != metricdata.Delta {
			series := otlp.MixHash(otlp.MixHash(resource.Hash, metric.Hash), point.Hash)
			requests = c.increase(series, requests)
		}
		if requests == 0 {
			continue
		}

		attributes := map[string]string{}
		for key, value := range point.Attributes.All {
			attributes[string(key)] = value.Text()
		}

		meaning := semantics.Default().Resolve(semantics.Series{Name: name, Attributes: attributes, Distribution: true})
		if meaning.HasOutcome && meaning.Class != semantics.Ignored {
			addRequests(c.measured, countKey{service: service, metric: name, window: windowOf(int64(point.Time))}, requests, meaning.Failed)
		}
	}
}

// increase returns the growth of a counter. It is 0 for the first value and after a reset.
func (c *samplingCheck) increase(series uint64, value float64) float64 {
	previous, isKnown := c.counters[series]
	if isKnown || len(c.counters) < maxSamplingEntries {
		c.counters[series] = value
	}
	if !isKnown {
		return 0
	}
	return max(value-previous, 0)
}

// warning returns the strongest evidence of a biased sample, or "".
func (c *samplingCheck) warning(faults []backend.Range) string {
	// A sampler that prefers some traces and records that leaves different weights.
	if c.minWeight < c.maxWeight {
		return ""
	}

	text, isComplete := c.compareWithMetrics()

	switch {
	case text != "" || isComplete:
		return text
	case c.tailPolicy != "":
		return fmt.Sprintf("the traces may be a biased sample: tail sampling kept them (policy %.40q) without recording a probability, %s", c.tailPolicy, overstated)
	case c.jaegerSampler != "":
		return fmt.Sprintf("the traces may be a biased sample: the sampler %s keeps a fixed number per second, so it hides changes of traffic and favors rare operations", c.jaegerSampler)
	}

	// The variation of healthy operations can hide the traces that were added to another.
	for _, fault := range faults {
		for _, name := range slices.Sorted(maps.Keys(c.roots)) {
			if text := c.roots[name].compareWithBaseline(fault); text != "" {
				return text
			}
		}
	}
	return ""
}

// compareWithMetrics describes a service whose failed requests have spans far more often than its
// other requests. Without one, it reports whether the metrics show that all requests have spans.
func (c *samplingCheck) compareWithMetrics() (text string, isComplete bool) {
	const (
		// Counts differ at the ends of the data, and by requests that only one signal records.
		completeShare, sampledShare = 0.8, 0.5
		minOverstatement            = 2
	)

	type extent struct{ first, last int64 }

	// Compare only the time for which a service has both signals.
	extents := map[countKey]extent{}
	for _, counts := range []map[countKey]requestCounts{c.traced, c.measured} {
		for key := range counts {
			source := countKey{service: key.service, metric: key.metric}
			e := cmp.Or(extents[source], extent{first: key.window})
			extents[source] = extent{first: min(e.first, key.window), last: max(e.last, key.window)}
		}
	}

	var allTraced, allMeasured float64

	sources := slices.SortedFunc(maps.Keys(extents), func(a, b countKey) int {
		return cmp.Or(cmp.Compare(a.service, b.service), cmp.Compare(a.metric, b.metric))
	})
	for _, source := range sources {
		spans := countKey{service: source.service}
		if source == spans {
			continue
		}

		first := max(extents[source].first, extents[spans].first)
		last := min(extents[source].last, extents[spans].last, first+maxSamplingEntries)
		traced := sumWindows(c.traced, spans, first, last)
		measured := sumWindows(c.measured, source, first, last)
		stored := traced.total * c.maxWeight
		allTraced += min(stored, measured.total)
		allMeasured += measured.total

		if min(traced.failed, measured.failed) < minHarmed || stored > sampledShare*measured.total {
			continue
		}

		tracedRatio := traced.failed / traced.total
		measuredRatio := measured.failed / measured.total
		if tracedRatio >= minOverstatement*measuredRatio {
			return fmt.Sprintf("the traces are a biased sample: %.0f%% of the traced requests to %s failed, but %.1f%% of all according to %s, %s",
				100*tracedRatio, source.service, 100*measuredRatio, source.metric, overstated), false
		}
	}
	return "", allMeasured > 0 && allTraced >= completeShare*allMeasured
}

func sumWindows(counts map[countKey]requestCounts, key countKey, first, last int64) (sum requestCounts) {
	for key.window = first; key.window <= last; key.window++ {
		sum.failed += counts[key].failed
		sum.total += counts[key].total
	}
	return sum
}

// compareWithBaseline describes failed or slow traces that were added to the usual number of traces.
// In an unbiased sample they replace normal ones.
func (w rootWindows) compareWithBaseline(fault backend.Range) string {
	// The first third of the baseline may be a start-up with less traffic.
	_, available := w.sumRoots(fault.Start.Add(-comparedBaseline), fault.Start)
	settled := fault.Start.Add(-time.Duration(available*2/3) * time.Second)

	before, secondsBefore := w.sumRoots(settled, fault.Start)
	during, seconds := w.sumRoots(fault.Start, fault.End)
	if secondsBefore == 0 || seconds == 0 {
		return ""
	}

	// This is the conditional test for the ratio of two Poisson rates (Przyborowski and Wilenski 1940).
	scale := seconds / secondsBefore
	zScore := func(count, earlier float64) float64 {
		return (count - scale*earlier) / math.Sqrt(scale*(count+earlier))
	}

	total := during.normal + during.harmed
	totalBefore := before.normal + before.harmed
	addedHarmed := during.harmed - scale*before.harmed
	hasMoreTraces := zScore(total, totalBefore) >= minZScore
	isNormalSteady := math.Abs(during.normal-scale*before.normal) < addedHarmed/2 && zScore(during.normal, before.normal) < minZScore
	if addedHarmed < minHarmed || !hasMoreTraces || !isNormalSteady {
		return ""
	}

	return fmt.Sprintf("the traces may be a biased sample: from %s, %.0f failed or slow traces were added while the others went from %.0f to %.0f per minute; "+
		"unless clients sent more requests, a sampler prefers such traces, %s",
		fault.Start.UTC().Format(time.RFC3339), addedHarmed, 60*before.normal/secondsBefore, 60*during.normal/seconds, overstated)
}

// sumRoots returns the root spans of a range, and the time from the first of them to the last.
func (w rootWindows) sumRoots(start, end time.Time) (sum rootCounts, seconds float64) {
	var windows []int64

	for window, counts := range w {
		if window < windowOf(start.UnixNano()) || window >= windowOf(end.UnixNano()) {
			continue
		}

		windows = append(windows, window)
		sum.normal += counts.normal
		sum.harmed += counts.harmed
	}
	if len(windows) == 0 {
		return sum, 0
	}
	return sum, float64(slices.Max(windows)-slices.Min(windows)+1) * eventtime.Step.Seconds()
}
