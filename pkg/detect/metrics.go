package detect

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/detect/series"
	"github.com/triflow/triflow/pkg/detect/state"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/identity"
	"github.com/triflow/triflow/pkg/otlp/semantics"
)

const (
	// maxMetrics limits each table of metrics. Further metrics are ignored until others expire.
	maxMetrics = 20_000
	// metricRetention is the time after which a metric without points is forgotten. It covers a long weekend.
	metricRetention = 4 * Day
	// startTime is the time for which a new process may be slow or busy. It includes the minute over which metrics are
	// commonly averaged.
	startTime = 2 * time.Minute
	// minMetricSilence is the shortest time without points after which an entity is silent.
	minMetricSilence = 30 * time.Second
	// lostMetricsTime is the time for which the loss of the metrics of an entity is reported.
	lostMetricsTime = time.Hour
)

// metrics holds the state of the tests that read metric points. Its fields are exported only for encoding/gob.
type metrics struct {
	Meters   map[Operation]*meter
	Gauges   map[Subject]*gauge
	Entities map[string]*measured
	// SpanFailures counts the recent failed requests to each entity and route according to spans.
	SpanFailures map[failingRoute]decayingCount
	// Lags has the latest lag of each topic. Each is one of Entities.
	Lags map[string]lag

	// pendingMeters and pendingGauges have the metrics with points that have not been tested, in the order of their arrival.
	pendingMeters []*meter
	pendingGauges []*gauge
	// subjects caches the gauge of each series.
	subjects map[gaugeSource]Subject
}

// measured is an entity that has metrics. Its times are windows.
type measured struct {
	First, Last int64
	LongestGap  time.Duration
	// Serves is true if the metrics describe its requests.
	Serves bool
	// Instances has the times of each instance, and Started the first window of the latest one that came after the others.
	Instances map[string]span
	Started   int64
}

// span has the first and the last window of something.
type span struct{ First, Last int64 }

// prepare restores the unexported fields.
func (m *metrics) prepare() {
	if m.subjects != nil {
		return
	}

	m.subjects = map[gaugeSource]Subject{}

	allocate(&m.Meters)
	allocate(&m.Gauges)
	allocate(&m.Entities)
	allocate(&m.SpanFailures)
	allocate(&m.Lags)

	for _, meter := range m.Meters {
		if len(meter.Pending) > 0 {
			m.pendingMeters = append(m.pendingMeters, meter)
		}
	}

	for _, g := range m.Gauges {
		if g.IsPending {
			m.pendingGauges = append(m.pendingGauges, g)
		}
	}
}

func allocate[K comparable, V any](m *map[K]V) {
	if *m == nil {
		*m = map[K]V{}
	}
}

// count adds the points of a window. The requests that they count become entries of that window.
func (m *metrics) count(w *window) {
	m.prepare()
	m.countSpanFailures(w)

	traffic := trafficOf(w.Points)

	for i := range w.Points {
		p := &w.Points[i]
		if p.Meaning.Indirect || p.Meaning.Class == semantics.Status || p.Name == "up" {
			continue
		}

		isClient := p.Meaning.Client || p.Peer != ""
		if isClient && w.names.IsTraced(p.Entity) && w.isCovered(p.Entity) && p.Meaning.Class != semantics.Lag {
			continue
		}

		e := m.noteEntity(w, p)

		switch {
		case e == nil:
		case countsRequests(p):
			m.addRequests(w, p, e)
		default:
			m.addLag(p, w.End)
			m.addLevel(w, p, e, traffic)
		}
	}

	m.closeMeters(w)
}

// noteEntity records a point of an entity. It returns nil beyond the limit.
func (m *metrics) noteEntity(w *window, p *series.Point) *measured {
	e := m.Entities[p.Entity]
	if e == nil && len(m.Entities) < maxMetrics {
		e = &measured{First: w.End, Last: w.End}
		m.Entities[p.Entity] = e
	}

	// An alert keeps only the services of the profile from being learned.
	s := w.profile.service(p.Entity, w.End)
	if e == nil || s == nil {
		return nil
	}

	s.Last = w.End

	if p.Peer != "" {
		w.profile.Edges.add(p.Entity, p.Peer, w.End)
	}

	e.addInstance(p.Instance, w.End)
	w.noteCoverage(p, s, e)

	// An agent goes on measuring the container of a process that has stopped.
	if class := p.Meaning.Class; class == semantics.Latency || class == semantics.Traffic || class == semantics.Availability {
		if gap := elapsed(e.Last, w.End); e.Serves && !e.isSilent(gap) {
			e.LongestGap = max(e.LongestGap, gap)
		}

		e.Serves = true
		e.Last = w.End
	}

	return e
}

func (e *measured) addInstance(name string, now int64) {
	allocate(&e.Instances)

	instance, isKnown := e.Instances[name]
	if !isKnown && len(e.Instances) >= maxKinds {
		return
	}

	if !isKnown {
		instance.First = now

		if elapsed(e.First, now) > maxLearnedGap {
			e.Started = now
		}
	}

	instance.Last = now
	e.Instances[name] = instance
}

// isSilent reports whether a time without request metrics is far longer than the earlier ones.
func (e *measured) isSilent(gap time.Duration) bool {
	isRegular := e.LongestGap > 0 && elapsed(e.First, e.Last) >= minGaps*e.LongestGap
	return isRegular && gap > max(minMetricSilence, minGapFactor*e.LongestGap)
}

// test completes the observations of the request metrics, and runs the other tests of metrics.
func (m *metrics) test(w *window, states *state.Tracker, watched []Subject) {
	// Successful spans say nothing about the harm that only a metric shows.
	w.observations = slices.DeleteFunc(w.observations, func(o Observation) bool { return o.Metric != "" && o.IsIndirect })

	for i := range w.observations {
		o := &w.observations[i]
		if o.Metric == "" || m.Meters[o.widest()] == nil {
			continue
		}

		o.Windows = m.Meters[o.widest()].Period.windows()

		// The tail of the durations is estimated from their sum. If that tail is always long, the estimate crosses a limit by chance.
		if hasUsualMean := o.Seconds < delayFactor*o.UsualSeconds; o.Kind == Slow && o.IsBad && hasUsualMean {
			o.refute()
		}
	}

	m.testGauges(w, watched)

	var silent []string

	for id, e := range m.Entities {
		if e.isSilent(elapsed(e.Last, w.End)) && !w.names.IsCovered(id) && !states.WasStopped(id, e.Last) {
			silent = append(silent, id)
		}
	}

	slices.Sort(silent)

	for _, id := range silent {
		m.Entities[id].testSilence(w, id, states)
	}
}

// testSilence reports an entity without spans whose request metrics have stopped.
func (e *measured) testSilence(w *window, id string, states *state.Tracker) {
	o := &Observation{Subject: Subject{Operation{Class: Entity, Service: id}, Harm{Owner: id}}, State: &State{Since: e.Last}}
	silence := elapsed(e.Last, w.End)

	switch {
	case states.AwaitsStatus(id, e.Last, w.End):
		return
	case states.FailsScrapes(id, w.End) && !states.WasReduced(id, e.Last):
		o.Kind = Silence
		o.State.Severity = "warning"
		o.Statement = nameOf(id) + " has stopped reporting requests, and its scrapes fail."
	case silence < lostMetricsTime && elapsed(e.First, e.Last) >= steadyTime:
		o.Kind = LostTelemetry
		o.State.Severity = "info"
		o.Statement = "The request metrics of " + nameOf(id) + " have stopped arriving."
	default:
		return
	}

	w.observe(o)
}

// age multiplies all counts by a factor, and forgets whatever has not been seen for long.
func (m *metrics) age(now int64, factor float64) {
	maps.DeleteFunc(m.Meters, func(_ Operation, meter *meter) bool { return elapsed(meter.Period.Closed, now) > metricRetention })
	maps.DeleteFunc(m.Gauges, func(_ Subject, g *gauge) bool { return elapsed(g.Period.Closed, now) > metricRetention })
	maps.DeleteFunc(m.SpanFailures, func(_ failingRoute, c decayingCount) bool { return c.at(now) < forgottenCount })
	maps.DeleteFunc(m.Lags, func(_ string, l lag) bool { return elapsed(l.Window, now) > lagLifetime })
	clear(m.subjects)

	for id, e := range m.Entities {
		maps.DeleteFunc(e.Instances, func(_ string, s span) bool { return elapsed(s.Last, now) > max(time.Hour, minGapFactor*e.LongestGap) })

		if len(e.Instances) == 0 && elapsed(e.Last, now) > Retention {
			delete(m.Entities, id)
		}
	}

	for _, g := range m.Gauges {
		g.Usual.scale(factor)
	}
}

// period divides the points of the instances of a metric into periods of one export interval. Instances export at different
// times, and the healthy ones would otherwise cancel the evidence against a faulty one.
type period struct {
	// Closed is the window in which the latest period has ended.
	Closed   int64
	Interval time.Duration
}

// isDue allows for jitter, by which a point may fall into the previous window.
func (p *period) isDue(now int64) bool {
	if p.Interval > 2*eventtime.Step {
		return elapsed(p.Closed, now) >= p.Interval-eventtime.Step
	}

	return elapsed(p.Closed, now) >= p.Interval.Round(eventtime.Step)
}

// noteInterval follows a shorter interval at once, and a longer one slowly, because a series may omit intervals without requests.
func (p *period) noteInterval(interval time.Duration) {
	const growth = 1.05

	switch {
	case interval <= 0:
	case p.Interval == 0:
		p.Interval = interval
	default:
		p.Interval = min(interval, time.Duration(growth*float64(p.Interval)))
	}
}

func (p *period) windows() float64 {
	return max(1, float64(p.Interval.Round(eventtime.Step)/eventtime.Step))
}

// edges has the latest window in which the metrics of a client have named each of its peers.
type edges map[edge]int64

type edge struct{ Client, Peer string }

func (e *edges) add(client, peer string, now int64) {
	if *e == nil {
		*e = edges{}
	}

	if key := (edge{client, peer}); (*e)[key] != 0 || len(*e) < maxMetrics {
		(*e)[key] = now
	}
}

func (e *edges) expire(now int64) {
	maps.DeleteFunc(*e, func(_ edge, last int64) bool { return elapsed(last, now) > Day })
}

// links returns the dependencies, sorted.
func (e *edges) links() (links []identity.Link) {
	for key := range *e {
		links = append(links, identity.Link{Kind: identity.Dependency, From: key.Client, To: key.Peer, Evidence: "Its metrics describe the calls."})
	}

	slices.SortFunc(links, func(a, b identity.Link) int { return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.To, b.To)) })

	return links
}

// compareOperations orders the operations of metrics.
func compareOperations(a, b Operation) int {
	return cmp.Or(cmp.Compare(a.Service, b.Service), cmp.Compare(a.Metric, b.Metric), cmp.Compare(a.Peer.ID, b.Peer.ID), cmp.Compare(a.Name, b.Name))
}
