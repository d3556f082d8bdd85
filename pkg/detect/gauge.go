package detect

import (
	"cmp"
	"maps"
	"math"
	"regexp"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/detect/series"
	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/summary"
)

// The kinds of harm that only gauges show. They are symptoms of the knowledge base.
const (
	Backlog    Kind = "lag"
	HighCPU    Kind = "cpu"
	HighMemory Kind = "memory"
)

const (
	// A gauge is tested once it has minGaugePoints and is minGaugeAge old.
	minGaugePoints = 4
	minGaugeAge    = 35 * time.Second
	// maxUnlearned limits the levels that wait to be learned.
	maxUnlearned = 32
	// A measured share can exceed 1 slightly. Beyond maxMeasuredShare, it is a percentage.
	maxMeasuredShare = 2
)

// gauge is one quantity of an entity that counts no requests, such as a latency that its sender has averaged, the memory of
// a process or the backlog of a queue. It covers all instances, so a new instance has the usual range of its predecessors.
type gauge struct {
	Subject Subject
	Quantity
	First  int64
	Period period
	// IsOutgoing is true if it measures the calls of its entity to peers that it does not name.
	IsOutgoing bool
	// Members has the series with a point in the last two periods. IsPending is true if one is in the current period.
	Members   []member
	IsPending bool

	Usual distribution
	// Unlearned has the recent levels, oldest first.
	Unlearned []level
	// Run covers the levels above the usual range, since the test of the gauge has begun.
	Run gaugeRun

	// IsWatched is true if a test has used its latest level.
	IsWatched bool
}

// member is the latest value of one series of a gauge.
type member struct {
	ID       uint64
	Instance string
	// Window is the window of Value, which is the mean of a number of Points.
	Window        int64
	Value, Points float64
	// Previous is the value before Value, or 0 if there is none.
	Previous float64
	// Requests and Failures cover the current period. They are NaN if they are unknown.
	Requests, Failures float64
}

// level is the value of a gauge in one period.
type level struct {
	Time  int64
	Value float64
	IsBad bool
}

// gaugeSource identifies a series with its names.
type gaugeSource struct {
	id uint64
	series.Subject
}

// requestSource identifies the requests that some series describe.
type requestSource struct {
	series.Subject
	route    string
	isClient bool
}

func requestSourceOf(p *series.Point) requestSource {
	return requestSource{Subject: *p.Subject, route: semantics.Operation(p.Attributes), isClient: p.Meaning.Client}
}

// trafficOf returns the latest point of each gauge of traffic.
func trafficOf(points []series.Point) (traffic map[requestSource]*series.Point) {
	for i := range points {
		if p := &points[i]; p.Meaning.Class == semantics.Traffic && p.Type == series.Gauge && !p.Meaning.HasOutcome {
			allocate(&traffic)
			traffic[requestSourceOf(p)] = p
		}
	}

	return traffic
}

// eventsOf returns the number of events that a point counts in an interval. Whole numbers are counts per interval, unless
// the name or the unit says otherwise.
func eventsOf(p *series.Point, interval time.Duration) float64 {
	switch {
	case p.Type == series.Counter:
		return p.Count
	case p.Meaning.PerSecond, p.Value != math.Trunc(p.Value):
		return p.Value * interval.Seconds()
	}

	return p.Value
}

// kindOf returns the harm that a high level of a series shows, or "" if the series is not tested.
func (w *window) kindOf(p *series.Point) Kind {
	m := p.Meaning

	// Any process on a machine changes the metrics of that machine.
	isOfMachine := m.Scope != "" && !series.IsHost(p.Entity)

	switch {
	case m.Class == semantics.Lag:
		return Backlog
	case isOfMachine, w.isCovered(cmp.Or(p.Peer, p.Entity)) && m.Class != semantics.Memory:
		return ""
	case m.Class == semantics.Availability, m.Class == semantics.Errors && m.Harmful == semantics.Up:
		return Failed
	case m.Harmful != semantics.Up:
		return ""
	}

	switch m.Class {
	case semantics.Latency:
		// The latency of all calls of a service has no owner, and includes polls and idle connections, for which no request waits.
		if m.Client && p.Peer == "" {
			return ""
		}

		return Slow
	case semantics.CPU:
		return HighCPU
	case semantics.Memory:
		return HighMemory
	default:
		return ""
	}
}

// processAttribute matches the attributes that change when an instance is replaced.
var processAttribute = regexp.MustCompile(`(^|[._])(pod|instance|host|node|version|revision|image|pid|uid|id)($|[._])`)

// gaugeOf returns the gauge of a point, which it adds if necessary. It returns nil beyond the limit.
func (m *metrics) gaugeOf(p *series.Point, kind Kind, now int64) *gauge {
	source := gaugeSource{p.ID, *p.Subject}

	subject, isKnown := m.subjects[source]
	if !isKnown {
		common := series.Series{Name: p.Name}
		if !p.Meaning.Sum {
			common.Attributes = maps.Clone(p.Meaning.Measure(p.Attributes))
			maps.DeleteFunc(common.Attributes, func(key, _ string) bool { return processAttribute.MatchString(key) })
		}

		subject.Operation = Operation{
			Class: Entity, Service: p.Entity, Name: semantics.Operation(p.Attributes), Peer: summary.Peer{ID: p.Peer}, Metric: common.String(),
		}
		subject.Harm = Harm{Kind: kind, Owner: cmp.Or(p.Peer, p.Entity)}
		m.subjects[source] = subject
	}

	if m.Gauges[subject] == nil && len(m.Gauges) < maxMetrics {
		m.Gauges[subject] = &gauge{Subject: subject, First: now, IsOutgoing: p.Meaning.Client && p.Peer == ""}
	}

	return m.Gauges[subject]
}

func (m *metrics) addLevel(w *window, p *series.Point, e *measured, traffic map[requestSource]*series.Point) {
	kind := w.kindOf(p)
	if kind == "" || p.Type == series.Distribution && p.Count == 0 {
		return
	}

	g := m.gaugeOf(p, kind, w.End)
	if g == nil {
		return
	}

	// SDKs create a counter of errors at the first error.
	isNewCounter := kind == Failed && p.Type == series.Counter && g.First == w.End && g.Usual.Count == 0
	if isNewCounter && elapsed(e.Instances[p.Instance].First, w.End) > startTime {
		g.First = e.Instances[p.Instance].First
		g.Usual.add(0, minGaugePoints)
	}

	if p.Type == series.Counter && p.Start == 0 {
		return
	}

	var requests *series.Point
	if kind == Failed || kind == Slow {
		requests = traffic[requestSourceOf(p)]
	}

	if g.add(p, requests, w.End) && !g.IsPending {
		g.IsPending = true
		m.pendingGauges = append(m.pendingGauges, g)
	}
}

// add reports whether the point has a value. traffic is nil if the requests behind the point are unknown.
func (g *gauge) add(p, traffic *series.Point, now int64) bool {
	value, ok := g.normalize(p, traffic)
	if !ok {
		return false
	}

	i := slices.IndexFunc(g.Members, func(m member) bool { return m.ID == p.ID })
	if i < 0 {
		if i = len(g.Members); i >= maxKinds {
			return false
		}

		g.Members = append(g.Members, member{ID: p.ID, Instance: p.Instance, Window: now})
	}

	m := &g.Members[i]

	interval := cmp.Or(p.Interval(), elapsed(m.Window, now))
	g.Period.noteInterval(interval)

	if m.Window != now {
		m.Previous = m.Value
		m.Points = 0
	}

	m.Window = now
	m.Points++
	m.Value += (value - m.Value) / m.Points

	requests := math.NaN()
	if traffic != nil {
		requests = eventsOf(traffic, interval)
	}

	m.Requests += requests

	if g.IsRatio {
		m.Failures += value * requests
	} else {
		m.Failures += eventsOf(p, interval)
	}

	return true
}

// close ends the current period, and returns its level, its requests and its failures. The instances share the requests,
// whereas each has resources of its own.
func (g *gauge) close(now int64) (value, requests, failures float64) {
	g.Members = slices.DeleteFunc(g.Members, func(m member) bool {
		return m.Window <= g.Period.Closed && elapsed(m.Window, now) > g.Period.Interval*3/2
	})

	var parts []keyedCount[string]

	for i := range g.Members {
		m := &g.Members[i]

		switch {
		case g.Subject.Kind == Failed, g.Subject.Kind == Slow:
			value += m.Value / float64(len(g.Members))
		case g.IsSum:
			parts = addCount(parts, m.Instance, m.Value)
			value = max(value, countOf(parts, m.Instance))
		default:
			value = max(value, m.Value)
		}

		requests += m.Requests
		failures += m.Failures

		m.Requests = 0
		m.Failures = 0
	}

	g.Period.Closed = now
	g.IsPending = false

	return value, requests, failures
}

// sustainedLatency returns the level of the latest period without the spikes that last for only one point of one series.
func (g *gauge) sustainedLatency() (value float64) {
	for _, m := range g.Members {
		value += min(m.Value, cmp.Or(m.Previous, m.Value)) / float64(len(g.Members))
	}

	return value
}

// testGauges tests each gauge whose period ends with the window.
func (m *metrics) testGauges(w *window, watched []Subject) {
	if len(m.pendingGauges) == 0 {
		return
	}

	isWatched := map[Subject]bool{}
	for _, s := range watched {
		isWatched[s] = true
	}

	first := len(w.observations)

	for _, g := range m.pendingGauges {
		if !g.Period.isDue(w.End) {
			continue
		}

		g.IsWatched = isWatched[g.Subject]

		if o := g.test(w.End, m.Entities[g.Subject.Service]); o != nil && (o.IsBad || g.IsWatched) {
			g.IsWatched = true

			w.observe(o)
		}

		// Only the gauge can end its test.
		if kind := g.Subject.Kind; g.IsWatched && kind != HighMemory && kind != Backlog {
			w.keepMetrics(g.Subject.Service)
			w.keepMetrics(g.Subject.Owner)
		}
	}

	m.pendingGauges = slices.DeleteFunc(m.pendingGauges, func(g *gauge) bool { return !g.IsPending })

	slices.SortFunc(w.observations[first:], func(a, b Observation) int { return compareOperations(a.Operation, b.Operation) })
}

// learn adds the healthy levels to the usual ranges. A high level waits for the result of its test.
func (m *metrics) learn(now int64, learningOf func(service string, at int64) Learning) {
	for _, g := range m.Gauges {
		for len(g.Unlearned) > 0 && elapsed(g.Unlearned[0].Time, now) >= LearningDelay {
			l := g.Unlearned[0]

			if learningOf(g.Subject.Service, l.Time).allows(g.Subject.Kind) {
				if l.IsBad && g.IsWatched && len(g.Unlearned) <= maxUnlearned {
					break
				}

				g.Usual.add(l.Value, 1)
			}

			g.Unlearned = g.Unlearned[1:]
		}
	}
}
