package meter

import (
	"cmp"
	"hash/fnv"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/profile"
)

// keptDistances is the number of distances between exports from which the interval is estimated.
const keptDistances = 8

// Metric adds up the streams of one request metric of an entity, for the requests that it serves or for its calls to
// one peer.
//
// Instances export at different times. A window therefore ends when each of them has exported, and at the latest one
// interval after the previous window. Otherwise the healthy instances would cancel the evidence against a faulty one.
type Metric struct {
	Entity, Peer string
	Client       bool

	// Time is the last multiple of baseline.Resolution with a point, and Closed the end of the last window.
	Time, Closed evidence.Time
	// Exports has the last such time of each instance, and Distances the latest distances between two of one instance.
	Exports   map[string]evidence.Time
	Distances []time.Duration
	// Counters has the last point of each counter, by the hash of its identity.
	Counters map[uint64]Sample
	// Pending has the requests since Closed, by operation.
	Pending map[string]*Sums
}

// Sample is a point of a counter.
type Sample struct {
	Time  evidence.Time
	Value float64
}

// Sums adds up requests. Seconds and Durations are those of the successful ones.
type Sums struct {
	Requests, Failed       float64
	Seconds, FailedSeconds float64
	Durations              []evidence.Bucket
}

// point is one point of a stream.
type point struct {
	*Stream
	id     uint64
	index  int
	window evidence.Time
}

func appendPoints(points []point, stream *Stream, indexes []int) []point {
	hash := fnv.New64a()
	hash.Write([]byte(stream.Instance + "\x00" + stream.Name + "\x00" + stream.Route))

	for _, key := range slices.Sorted(maps.Keys(stream.Attributes)) {
		hash.Write([]byte("\x00" + key + "\x00" + stream.Attributes[key]))
	}

	for _, i := range indexes {
		points = append(points, point{Stream: stream, id: hash.Sum64(), index: i, window: windowOf(stream.Times[i])})
	}
	return points
}

// read adds points, and returns the windows that end by a time.
func (m *Metric) read(id string, points []point, until evidence.Time) (entries []Entry) {
	points = slices.DeleteFunc(points, func(p point) bool { return p.window <= m.Time })
	slices.SortFunc(points, func(a, b point) int {
		return cmp.Or(cmp.Compare(a.window, b.window), cmp.Compare(a.id, b.id), cmp.Compare(a.index, b.index))
	})

	m.allocate()

	byOperation := map[string]*Entry{}

	for i, p := range points {
		if len(m.Pending) > 0 && m.Time < p.window && m.due() < p.window {
			m.closeWindow(byOperation, m.due())
		}

		m.addExport(p)
		m.add(p)

		endsWindow := i+1 == len(points) || points[i+1].window > p.window
		if endsWindow && (m.due() <= p.window || m.isComplete()) {
			m.closeWindow(byOperation, p.window)
		}
	}

	if len(m.Pending) > 0 && m.due() <= until {
		m.closeWindow(byOperation, m.due())
	}

	for _, operation := range slices.Sorted(maps.Keys(byOperation)) {
		byOperation[operation].Metric = id
		entries = append(entries, *byOperation[operation])
	}
	return entries
}

// allocate adds the maps that a new or decoded metric lacks.
func (m *Metric) allocate() {
	if m.Exports == nil {
		m.Exports = map[string]evidence.Time{}
	}

	if m.Counters == nil {
		m.Counters = map[uint64]Sample{}
	}

	if m.Pending == nil {
		m.Pending = map[string]*Sums{}
	}
}

func (m *Metric) addExport(p point) {
	last := m.Exports[p.Instance]
	if last == p.window {
		return
	}

	if distance := p.window.Sub(last); distance <= baseline.Staleness {
		m.Distances = append(m.Distances, distance)
		m.Distances = m.Distances[max(0, len(m.Distances)-keptDistances):]
	}

	m.Exports[p.Instance] = p.window
	m.Time = p.window
}

// interval returns the export interval. It is the shortest distance, because a histogram omits the intervals without
// requests.
func (m *Metric) interval() time.Duration {
	if len(m.Distances) == 0 {
		return baseline.Resolution
	}
	return slices.Min(m.Distances)
}

// due returns the latest end of the pending window.
func (m *Metric) due() evidence.Time { return m.Closed.Add(m.interval()) }

// isComplete reports whether each instance of the previous window has exported again.
func (m *Metric) isComplete() bool {
	previous := evidence.Range{Start: m.Closed.Add(-m.interval()), End: m.Closed}

	for _, t := range m.Exports {
		if previous.Contains(t) {
			return false
		}
	}
	return true
}

func (m *Metric) add(p point) {
	var add Sums

	switch value := p.Values[p.index]; {
	case p.Quantity == TotalDuration:
		add.Seconds = m.increase(p) * p.Seconds
	case len(p.Counts) == 0:
		add.Requests = m.increase(p)
	case p.MayBeGauge && p.Counts[p.index] == 1:
	case p.Quantity == ErrorRatio:
		add.Requests = p.Counts[p.index]
		add.Failed = value * add.Requests
	default:
		add.Requests = p.Counts[p.index]
		add.Seconds = value * add.Requests * p.Seconds
	}

	if add.Requests <= 0 && add.Seconds <= 0 {
		return
	}

	sums := m.Pending[p.Route]
	if sums == nil {
		sums = &Sums{}
		m.Pending[p.Route] = sums
	}

	sums.Requests += add.Requests

	switch {
	case p.Failed:
		sums.Failed += add.Requests
		sums.FailedSeconds += add.Seconds
	case p.Quantity == MeanDuration:
		sums.Seconds += add.Seconds
		sums.addDurations(p)
	case p.Quantity == TotalDuration:
		sums.Seconds += add.Seconds
	default:
		sums.Failed += add.Failed
	}
}

// increase returns that of a counter since its previous point, or 0 if it is unknown.
func (m *Metric) increase(p point) float64 {
	current := Sample{Time: p.Times[p.index], Value: p.Values[p.index]}
	previous := m.Counters[p.id]
	m.Counters[p.id] = current

	distance := current.Time.Sub(previous.Time)
	hasPrevious := distance <= baseline.Staleness

	switch {
	case p.Cumulative && hasPrevious:
		return max(0, current.Value-previous.Value)
	case p.Cumulative:
		return 0
	case hasPrevious:
		return current.Value * distance.Seconds()
	case len(m.Distances) > 0:
		return current.Value * m.interval().Seconds()
	}
	return 0
}

// addDurations adds a distribution with the count, the mean and the quantiles of a point. Most requests take the median
// duration, and the slowest take the rest of the sum, so that one outlier does not make all requests slow. The sum
// limits the quantiles, because those of wide buckets can be far too high.
func (s *Sums) addDurations(p point) {
	const upperShare, slowestShare = 0.15, 0.05

	count, mean := p.Counts[p.index], p.Values[p.index]*p.Seconds
	if len(p.P50) == 0 || len(p.P90) == 0 || count < 2 {
		s.addBucket(count, mean)
		return
	}

	slowest := math.Ceil(slowestShare * count)
	upper := math.Floor(upperShare * count)
	lower := count - upper - slowest

	median := min(mean, p.P50[p.index]*p.Seconds)
	rest := count*mean - lower*median
	p90 := min(max(median, p.P90[p.index]*p.Seconds), rest/(upper+slowest))

	s.addBucket(lower, median)
	s.addBucket(upper, p90)
	s.addBucket(slowest, (rest-upper*p90)/slowest)
}

func (s *Sums) addBucket(count, seconds float64) {
	if count > 0 {
		s.Durations = append(s.Durations, evidence.Bucket{Index: int32(math.Ceil(profile.Position(seconds))), Count: count})
	}
}

// closeWindow moves the pending requests to the entries of their operations.
func (m *Metric) closeWindow(entries map[string]*Entry, end evidence.Time) {
	period := min(end.Sub(m.Closed), m.interval())
	if m.Closed == 0 {
		period = m.interval()
	}

	for operation, sums := range m.Pending {
		if sums.Requests <= 0 {
			continue
		}

		if entries[operation] == nil {
			entries[operation] = m.newEntry(operation)
		}

		entries[operation].add(end, period, sums)
	}

	if isNewMinute := end.UTC().Truncate(time.Minute).After(m.Closed.UTC()); isNewMinute {
		maps.DeleteFunc(m.Exports, func(_ string, t evidence.Time) bool { return end.Sub(t) > baseline.Staleness })
		maps.DeleteFunc(m.Counters, func(_ uint64, s Sample) bool { return end.Sub(s.Time) > baseline.Staleness })
	}

	clear(m.Pending)
	m.Closed = end
}

func (m *Metric) newEntry(operation string) *Entry {
	e := &Entry{Entry: evidence.Entry{Entity: cmp.Or(m.Peer, m.Entity), Operation: operation, Kind: otlp.KindServer}}
	e.Charges = []evidence.Charge{{Owner: e.Entity}}

	if m.Client {
		e.Kind = otlp.KindClient
	}
	return e
}

func (e *Entry) add(end evidence.Time, period time.Duration, s *Sums) {
	succeeded := s.Requests - s.Failed

	// Counters of the requests and of their time give only the mean.
	if len(s.Durations) == 0 && s.Seconds > 0 {
		s.addBucket(succeeded, s.Seconds/succeeded)
	}

	var timed float64
	for _, b := range s.Durations {
		timed += b.Count
	}

	e.Times = append(e.Times, end)
	e.Periods = append(e.Periods, period)
	e.Requests = append(e.Requests, s.Requests)
	e.Timed = append(e.Timed, timed)
	e.Durations = append(e.Durations, s.Durations)

	c := &e.Charges[0]
	for _, column := range c.Columns() {
		*column = append(*column, 0)
	}

	last := len(e.Times) - 1
	c.Calls[last] = succeeded
	c.Seconds[last] = s.Seconds
	c.FailedCalls[last] = s.Failed
	c.FailedSeconds[last] = s.FailedSeconds
	c.Failed[last] = s.Failed
}
