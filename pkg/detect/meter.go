package detect

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/detect/series"
	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/otlp/semconv"
	"github.com/triflow/triflow/pkg/stats/exphist"
	"github.com/triflow/triflow/pkg/summary"
)

const (
	// maxInitialPeriods limits the first total of a new series to the requests that its metric has in this many periods. A
	// larger total was counted before the series was collected.
	maxInitialPeriods = 10
	// spanFailureMemory is the time constant of the count of failed spans. A point counts requests up to a minute before it.
	spanFailureMemory = 2 * time.Minute
)

// meter adds up the series of one request metric of an entity, for the requests that it serves or for its calls to one peer.
// It converts them to the rows of entries, which then have the same profile and tests as the entries of spans.
type meter struct {
	Key    Operation
	Period period
	// Requests is the number of requests in the latest period.
	Requests float64
	Pending  []*requestSums
}

// requestSums adds up the requests of one route with one outcome.
type requestSums struct {
	Route, Status string
	IsFailed      bool
	// Durations may be empty, or may lack some of the requests.
	Count, Seconds float64
	Durations      exphist.Histogram[float64]
}

// failingRoute names the requests of one route of an entity or, without a route, all its requests.
type failingRoute struct{ Server, Route string }

// decayingCount is a sum that forgets with the time constant spanFailureMemory.
type decayingCount struct {
	Count float64
	Time  int64
}

func (c decayingCount) at(now int64) float64 {
	return c.Count * math.Exp(-elapsed(c.Time, now).Seconds()/spanFailureMemory.Seconds())
}

// countsRequests reports whether a point counts requests or adds up their durations.
func countsRequests(p *series.Point) bool {
	m := p.Meaning

	switch {
	case m.Class != semantics.Traffic && m.Class != semantics.Latency, m.Sum && p.Type != series.Distribution:
		return false
	case p.Type == series.Distribution:
		// One observation may be a statistic of many requests.
		return p.Count != 1 || !m.Guessed() || len(p.Attributes) > 1 || m.HasOutcome
	case m.Class == semantics.Traffic:
		return p.Type == series.Counter || m.HasOutcome
	}

	return p.Type == series.Counter && m.Quantile == 0 && semantics.SecondsPer(m.Unit) > 0
}

// countSpanFailures records the failed requests of a window, if the tenant has request metrics.
func (m *metrics) countSpanFailures(w *window) {
	if len(m.Meters) == 0 {
		return
	}

	for _, s := range w.Samples {
		if s.Outcome != summary.Failed || s.Role == summary.Log {
			continue
		}

		// The spans of the server and of its callers describe the same requests, and either may be missing.
		var server string

		switch s.Measure {
		case summary.Duration:
			server = s.Service
		case summary.Charged:
			server = s.Charge.Owner
		default:
		}

		if server == "" {
			continue
		}

		id := w.names.Service(server, "")
		m.addSpanFailures(failingRoute{Server: id}, s.Count, w.End)

		// The name of a server span is its method and its route.
		if s.Measure == summary.Duration && s.Role == summary.Request && s.Name != "" {
			m.addSpanFailures(failingRoute{Server: id, Route: lastWord(s.Name)}, s.Count, w.End)
		}
	}
}

func (m *metrics) addSpanFailures(at failingRoute, count float64, now int64) {
	if known, isKnown := m.SpanFailures[at]; isKnown || len(m.SpanFailures) < maxMetrics {
		m.SpanFailures[at] = decayingCount{Count: known.at(now) + count, Time: now}
	}
}

func lastWord(name string) string { return name[strings.LastIndexByte(name, ' ')+1:] }

func (m *metrics) addRequests(w *window, p *series.Point, e *measured) {
	// Prometheus exposes the count and the sum of a histogram as two counters.
	name := strings.TrimSuffix(strings.TrimSuffix(p.Name, "_count"), "_sum")
	key := Operation{Class: Entry, Service: p.Entity, Peer: summary.Peer{ID: p.Peer}, Metric: name}

	own := m.Meters[key]
	if own == nil {
		if len(m.Meters) >= maxMetrics {
			return
		}

		own = &meter{Key: key}
		own.Period.Closed = w.End
		m.Meters[key] = own
	}

	own.Period.noteInterval(p.Interval())

	// SDKs create a series at its first request, but most give it the start time of the process.
	isNewSeries := elapsed(e.Instances[p.Instance].First, w.End) > own.Period.Interval && p.Count <= maxInitialPeriods*own.Requests
	if p.Start == 0 && !isNewSeries {
		return
	}

	wasEmpty := len(own.Pending) == 0
	if own.add(p); wasEmpty && len(own.Pending) > 0 {
		m.pendingMeters = append(m.pendingMeters, own)
	}
}

func (m *meter) add(p *series.Point) {
	count := p.Count
	if p.Type == series.Gauge {
		count = p.Value * p.Interval().Seconds()
	}
	if count <= 0 {
		return
	}

	sums := m.sumsOf(p)
	unit := semantics.SecondsPer(p.Meaning.Unit)

	if p.Type == series.Counter && p.Meaning.Class == semantics.Latency {
		sums.Seconds += count * unit
		return
	}

	sums.Count += count

	if p.Type == series.Distribution && unit > 0 && p.Value > 0 {
		sums.Seconds += count * p.Value * unit
		sums.addDistribution(count, p.Value*unit, p.P50*unit, p.P90*unit)
	}
}

// sumsOf returns the sums for a point, which it adds if necessary. Beyond a limit, the routes are not told apart.
func (m *meter) sumsOf(p *series.Point) *requestSums {
	want := requestSums{IsFailed: p.Meaning.Failed}
	if len(m.Pending) < maxKinds {
		want.Route = semantics.Operation(p.Attributes)
	}

	if want.IsFailed && len(m.Pending) < maxKinds {
		want.Status = p.Attribute(semconv.HTTPStatusCode.Keys()...)
	}

	for _, s := range m.Pending {
		if s.Route == want.Route && s.Status == want.Status && s.IsFailed == want.IsFailed {
			return s
		}
	}

	m.Pending = append(m.Pending, &want)

	return &want
}

// addDistribution adds durations with a mean and two quantiles, in seconds. Most requests take the median, and the slowest
// take the rest of the sum, so that one outlier does not make all requests slow. The sum limits the quantiles, because
// the quantiles of wide buckets can be far too high.
func (s *requestSums) addDistribution(count, mean, p50, p90 float64) {
	const upperShare, slowestShare = 0.15, 0.05

	if count < 2 {
		s.addDurations(count, mean)
		return
	}

	slowest := math.Ceil(slowestShare * count)
	upper := math.Floor(upperShare * count)
	lower := count - upper - slowest

	median := min(mean, p50)
	rest := count*mean - lower*median
	high := min(max(median, p90), rest/(upper+slowest))

	s.addDurations(lower, median)
	s.addDurations(upper, high)
	s.addDurations(slowest, (rest-upper*high)/slowest)
}

func (s *requestSums) addDurations(count, seconds float64) {
	const minSeconds, maxSeconds = 1e-6, 1e6

	if count > 0 {
		s.Durations.Scale = summary.Scale
		s.Durations.Add(uint64(1e9*min(max(seconds, minSeconds), maxSeconds)), count)
	}
}

// closeMeters counts the requests of each period that ends with the window.
func (m *metrics) closeMeters(w *window) {
	var due []*meter

	m.pendingMeters = slices.DeleteFunc(m.pendingMeters, func(own *meter) bool {
		if own.Period.isDue(w.End) {
			due = append(due, own)
		}

		return own.Period.isDue(w.End)
	})

	slices.SortFunc(due, func(a, b *meter) int { return compareOperations(a.Key, b.Key) })

	for _, own := range due {
		server := cmp.Or(own.Key.Peer.ID, own.Key.Service)
		own.close(w, server, own.routesWithFailedSpans(server, m.SpanFailures, w.End))
	}
}

// routesWithFailedSpans returns the routes whose pending failures spans have also shown. It compares the totals of the server
// unless the metric and the spans have the same name for some failing route.
func (m *meter) routesWithFailedSpans(server string, spanFailures map[failingRoute]decayingCount, now int64) map[string]bool {
	failed := map[string]float64{}

	var total float64

	for _, s := range m.Pending {
		if s.IsFailed {
			failed[s.Route] += s.Count
			total += s.Count
		}
	}

	isShown := func(route string, count float64) bool {
		return 2*spanFailures[failingRoute{server, lastWord(route)}].at(now) >= count
	}

	shown := map[string]bool{}

	for route, count := range failed {
		if route != "" && isShown(route, count) {
			shown[route] = true
		}
	}

	hasCommonName := len(shown) > 0

	for route := range failed {
		if route == "" || !hasCommonName {
			shown[route] = isShown("", total)
		}
	}

	return shown
}

// close counts the pending requests. If spans show the requests to their server, it counts only the failures that spans lack.
func (m *meter) close(w *window, server string, hasFailedSpans map[string]bool) {
	mayHaveSpans := w.names.IsCovered(server)

	m.Requests = 0

	for _, s := range m.Pending {
		m.Requests += s.Count

		key := m.Key
		key.Name = s.Route

		if s.Count <= 0 || s.IsFailed && mayHaveSpans && hasFailedSpans[s.Route] {
			continue
		}

		row := s.sample(key, server, w.End)
		if w.isCovered(server) {
			row.Flags = summary.Waits
		}

		if op := w.profile.operation(key, w.End); op != nil {
			w.countCharge(op, row)
		}
	}

	m.Pending = nil
	m.Period.Closed = w.End
}

func (s *requestSums) sample(op Operation, server string, window int64) *summary.Sample {
	// Counters of the requests and of their time give only the mean.
	if len(s.Durations.Buckets) == 0 && s.Seconds > 0 {
		s.addDurations(s.Count, s.Seconds/s.Count)
	}

	key := &summary.Key{
		Step: summary.Step{Service: op.Service, Name: op.Name, Peer: op.Peer, Status: s.Status},
		Role: summary.Request, Measure: summary.Charged, Charge: summary.Charge{Owner: server},
	}

	if server != op.Service {
		key.Role = summary.Call
		key.Charge.Client = op.Service
	}

	if s.IsFailed {
		key.Outcome = summary.Failed
	}

	if len(s.Durations.Buckets) == 0 {
		key.Flags = summary.Waits
	}

	return &summary.Sample{Key: key, Window: window, Count: s.Count, Seconds: s.Seconds, Histogram: s.Durations}
}
