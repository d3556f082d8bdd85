// Package meter converts request metrics to entries like those of the request ledger, so that package detect can judge
// the entities that have no charges, and the failures that spans do not show.
//
// Like detection, it is a fold: the result does not depend on how the points are divided among snapshots.
package meter

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
)

const (
	// lifetime is how long a metric or an entity without points is remembered. It covers a long weekend.
	lifetime = 4 * 24 * time.Hour
	// MaxMetrics limits the metrics of a tenant. Further ones are ignored until others expire.
	MaxMetrics = 10_000
)

// State is what the conversion remembers of one tenant. The zero value is empty. Its fields are exported so that it
// can be stored, and it is not safe for concurrent use.
type State struct {
	// Metrics is indexed by evidence.Entry.Metric.
	Metrics map[string]*Metric
	// Senders has the entities of the metrics.
	Senders map[string]*Sender
	// Charged has the last window in which the ledger charged an entity.
	Charged map[string]evidence.Time
	// SpanFailures has the number of failed requests to each entity in its recent windows with any, according to spans.
	SpanFailures map[Window]float64
}

// Sender describes the request metrics of one entity. Its times are the windows of the first such points.
type Sender struct {
	Seen evidence.Time
	// FailuresSince and DurationsSince concern the requests that it serves.
	FailuresSince, DurationsSince evidence.Time
	// PeersSince has the entities that it calls.
	PeersSince map[string]evidence.Time
}

// Entry is one operation of a metric. It has one charge, to the entity that serves the requests.
type Entry struct {
	evidence.Entry
	// Periods has the length of each window.
	Periods []time.Duration
	// Coverage has the coverage of each window. Only State.Read sets it.
	Coverage []Coverage
	// Stream is one of the streams of the metric. It is nil if the entry has only points of an earlier call to State.Read.
	Stream *Stream
}

// Harm returns a harm of e without a period.
func (e *Entry) Harm(kind harm.Kind) harm.Harm {
	isOutgoing := e.Stream != nil && e.Stream.Client && e.Stream.Peer == ""

	return harm.Harm{Entry: &e.Entry, Kind: kind, Metric: &harm.Metric{Counted: true, Unit: "s", Outgoing: isOutgoing}}
}

// ErrorRatios returns those of each operation in the well-known metrics of the requests that an entity serves. Their names
// identify their metrics.
func ErrorRatios(snapshot *evidence.Snapshot, entity string) (ratios []*evidence.Series) {
	own := &evidence.Snapshot{Range: snapshot.Range}

	for i := range snapshot.Series {
		s := &snapshot.Series[i]
		if s.Entity == entity && s.Source == evidence.Metrics && s.Signal == "" && countsServedRequests(s) && !s.MetricMeaning().Guessed() {
			own.Series = append(own.Series, *s)
		}
	}

	for _, e := range Entries(own, map[string]bool{entity: true}) {
		ratio := e.Harm(harm.Failed).Series(harm.AllCharges(&e.Entry))
		ratio.Name = e.Metric
		ratios = append(ratios, ratio)
	}

	return ratios
}

// Read returns the windows of request metrics that end in r, sorted by metric and operation. While the ledger charges
// an entity, it reads only the metrics of the requests that the entity serves.
// Points that an earlier call has read are ignored.
func (s *State) Read(snapshot *evidence.Snapshot, r evidence.Range) []Entry {
	uncharged := s.uncharged(snapshot, r)

	entries := s.read(snapshot, r, func(points *evidence.Series) []evidence.Range {
		ranges, hasCharges := uncharged[points.Entity]

		switch {
		case !hasCharges:
			return []evidence.Range{r}
		case points.Source == evidence.Spans: // the ledger has the same requests
			return nil
		case countsServedRequests(points):
			return []evidence.Range{r}
		}
		return ranges
	})

	s.addSpanFailures(snapshot, r)
	s.setCoverage(entries, uncharged)
	s.expire(r.End)
	return entries
}

// Entries returns all windows that a snapshot has of the request metrics of some entities.
func Entries(snapshot *evidence.Snapshot, entities map[string]bool) []Entry {
	all := evidence.Range{End: snapshot.Range.End}

	return new(State).read(snapshot, all, func(points *evidence.Series) []evidence.Range {
		if entities[points.Entity] {
			return []evidence.Range{all}
		}
		return nil
	})
}

// Total adds up the requests that one instance of an entity has served in r, according to the metric that counts most.
// It lacks their durations.
func Total(snapshot *evidence.Snapshot, entity, instance string, r evidence.Range) (most Sums) {
	own := &evidence.Snapshot{}

	for _, s := range snapshot.Series {
		if s.Entity == entity && s.Instance == instance {
			s.Instance = "" // StreamOf reads only the totals of spans
			own.Series = append(own.Series, s)
		}
	}

	all := evidence.Range{End: r.End.Add(baseline.Resolution)}
	byMetric := map[string]Sums{}

	for _, e := range new(State).read(own, all, func(*evidence.Series) []evidence.Range { return []evidence.Range{all} }) {
		if e.Stream.Client {
			continue
		}

		c, sums := &e.Charges[0], byMetric[e.Metric]
		sums.Requests += e.Sum(e.Requests, r)
		sums.Failed += e.Sum(c.Failed, r)
		sums.Seconds += e.Sum(c.Seconds, r)
		sums.FailedSeconds += e.Sum(c.FailedSeconds, r)
		byMetric[e.Metric] = sums

		most.Requests = max(most.Requests, sums.Requests)
		most.Failed = max(most.Failed, sums.Failed)
		most.Seconds = max(most.Seconds, sums.Seconds)
		most.FailedSeconds = max(most.FailedSeconds, sums.FailedSeconds)
	}

	return most
}

// read converts the points of each series whose windows end in the ranges that selected returns.
func (s *State) read(snapshot *evidence.Snapshot, r evidence.Range, selected func(*evidence.Series) []evidence.Range) (entries []Entry) {
	points := map[string][]point{}

	for i := range snapshot.Series {
		indexes := indexesIn(&snapshot.Series[i], selected(&snapshot.Series[i]))
		if len(indexes) == 0 {
			continue
		}

		if stream, ok := StreamOf(&snapshot.Series[i]); ok {
			id := s.register(&stream)
			points[id] = appendPoints(points[id], &stream, indexes)
		}
	}

	var due []string
	for id, m := range s.Metrics {
		if len(points[id]) > 0 || len(m.Pending) > 0 {
			due = append(due, id)
		}
	}

	slices.Sort(due)

	for _, id := range due {
		m := s.Metrics[id]
		s.describeSender(m, points[id])

		var stream *Stream
		if len(points[id]) > 0 {
			stream = points[id][0].Stream
		}

		for _, e := range m.read(id, points[id], r.End) {
			e.Stream = stream
			entries = append(entries, e)
		}
	}
	return entries
}

func indexesIn(points *evidence.Series, ranges []evidence.Range) (indexes []int) {
	for _, r := range ranges {
		from, to := points.Bounds(evidence.Range{Start: lastWindow(r.Start), End: lastWindow(r.End)})
		for i := from; i < to; i++ {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// IsFull reports whether s has MaxMetrics metrics.
func (s *State) IsFull() bool { return len(s.Metrics) >= MaxMetrics }

// register returns the ID of the metric of a stream, which it adds if necessary.
func (s *State) register(stream *Stream) string {
	id := stream.Entity + " " + stream.Metric
	if stream.Client {
		id += " to " + stream.Peer
	}

	if s.Metrics == nil {
		s.Metrics = map[string]*Metric{}
		s.Senders = map[string]*Sender{}
	}

	if s.Metrics[id] == nil && !s.IsFull() {
		s.Metrics[id] = &Metric{Entity: stream.Entity, Peer: stream.Peer, Client: stream.Client}
	}
	return id
}

func (s *State) describeSender(m *Metric, points []point) {
	sender := s.Senders[m.Entity]
	if sender == nil {
		sender = &Sender{}
		s.Senders[m.Entity] = sender
	}

	if sender.PeersSince == nil {
		sender.PeersSince = map[string]evidence.Time{}
	}

	for _, p := range points {
		sender.Seen = max(sender.Seen, p.window)

		if m.Peer != "" {
			sender.PeersSince[m.Peer] = earliest(sender.PeersSince[m.Peer], p.window)
		}

		if !m.Client && p.HasOutcome {
			sender.FailuresSince = earliest(sender.FailuresSince, p.window)
		}

		if !m.Client && (p.Quantity == MeanDuration || p.Quantity == TotalDuration) {
			sender.DurationsSince = earliest(sender.DurationsSince, p.window)
		}
	}
}

// earliest returns the lower of two times, of which the first may be unset.
func earliest(known, t evidence.Time) evidence.Time { return min(cmp.Or(known, t), t) }

// Measures reports whether, at a time, the metrics of an entity can show a kind of harm to the requests that it serves.
func (s *State) Measures(entity string, kind harm.Kind, at evidence.Time) bool {
	sender := s.Senders[entity]
	if sender == nil {
		return false
	}

	since := sender.FailuresSince
	if kind == harm.Slow {
		since = sender.DurationsSince
	}
	return since != 0 && since <= at
}

// Reached returns an entity and those that its metrics have shown it to call by a time, directly or through others.
func (s *State) Reached(entity string, at evidence.Time) []string {
	reached := []string{entity}

	for i := 0; i < len(reached); i++ {
		sender := s.Senders[reached[i]]
		if sender == nil {
			continue
		}

		for peer, since := range sender.PeersSince {
			if since <= at && !slices.Contains(reached, peer) {
				reached = append(reached, peer)
			}
		}
	}

	slices.Sort(reached)
	return reached
}

// uncharged returns, for each entity that has had charges, the parts of r that do not closely follow one. A point of a
// metric counts requests up to a minute before it. It updates s.Charged.
func (s *State) uncharged(snapshot *evidence.Snapshot, r evidence.Range) map[string][]evidence.Range {
	windows := chargedWindows(snapshot, r)
	if s.Charged == nil {
		s.Charged = map[string]evidence.Time{}
	}

	for id := range windows {
		if _, ok := s.Charged[id]; !ok {
			s.Charged[id] = 0
		}
	}

	uncharged := make(map[string][]evidence.Range, len(s.Charged))

	for id, last := range s.Charged {
		var gaps []evidence.Range

		addGap := func(end evidence.Time) {
			if start := max(r.Start, last.Add(baseline.Smoothing)); start < end {
				gaps = append(gaps, evidence.Range{Start: start, End: end})
			}
		}

		for _, t := range windows[id] {
			addGap(t.Add(-baseline.Resolution))
			last = t
		}

		addGap(r.End)

		uncharged[id] = gaps
		s.Charged[id] = last
	}
	return uncharged
}

// chargedWindows returns the sorted windows in r in which the ledger charges each entity.
func chargedWindows(snapshot *evidence.Snapshot, r evidence.Range) map[string][]evidence.Time {
	windows := map[string][]evidence.Time{}

	var used []evidence.Time

	for i := range snapshot.Entries {
		e := &snapshot.Entries[i]
		from, to := (&evidence.Series{Times: e.Times}).Bounds(r)

		if from < to && e.Forwards() {
			windows[e.Entity] = evidence.Union(windows[e.Entity], e.Times[from:to])
		}

		for j := range e.Charges {
			c := &e.Charges[j]
			used = used[:0]

			for w := from; w < to; w++ {
				if c.Calls[w]+c.FailedCalls[w] > 0 {
					used = append(used, e.Times[w])
				}
			}

			if len(used) > 0 {
				windows[c.Owner] = evidence.Union(windows[c.Owner], used)
			}
		}
	}
	return windows
}

func (s *State) expire(now evidence.Time) {
	maps.DeleteFunc(s.SpanFailures, func(w Window, _ float64) bool { return now.Sub(w.End) > Lookback(baseline.Staleness) })
	maps.DeleteFunc(s.Metrics, func(_ string, m *Metric) bool { return now.Sub(m.Time) > lifetime })
	maps.DeleteFunc(s.Senders, func(_ string, sender *Sender) bool { return now.Sub(sender.Seen) > lifetime })
	maps.DeleteFunc(s.Charged, func(_ string, t evidence.Time) bool { return now.Sub(t) > lifetime })
}

// lastWindow returns the end of the last window that ends by t.
func lastWindow(t evidence.Time) evidence.Time {
	return t - t%evidence.Time(baseline.Resolution.Milliseconds())
}

// windowOf returns the end of the window that contains t.
func windowOf(t evidence.Time) evidence.Time { return lastWindow(t - 1).Add(baseline.Resolution) }
