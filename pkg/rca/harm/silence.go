package harm

import (
	"cmp"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

const (
	// minCalleeSilence applies to an entity with callers, which also pauses when they do. If it is down, their errors
	// show that sooner.
	minCalleeSilence = 90 * time.Second
	// minWorkerSilence exceeds the restart of a worker that has a schedule of its own, and a run that takes unusually long.
	minWorkerSilence = 5 * time.Minute
	// minCalls exceeds the last few calls or messages of a sender that also stops.
	minCalls = 3
	// maxUnhandledShare is the part of its messages that a working consumer may not have handled yet.
	maxUnhandledShare = 0.25
)

// Silence is a period in which no instance of an entity sent its usual spans or metrics.
type Silence struct {
	baseline.Gap
	Entity string
	// IsDown is true if the work of the entity is not done. Otherwise only its telemetry may be lost.
	IsDown bool
	// SendsMetrics is true if only its spans have stopped.
	SendsMetrics bool
	// Step is the interval of the telemetry, and so the uncertainty of both ends.
	Step time.Duration
}

// Silences returns those that are not expected. An entity is expected to be silent if it has no work, was stopped on
// purpose, or is silent at that time every day.
func (f *Finder) Silences(wasStopped func(entity string, r evidence.Range) bool) (found []Silence) {
	for _, id := range f.senders.Entities() {
		for _, source := range []evidence.Source{evidence.Spans, evidence.Metrics} {
			activity := f.senders.Activity(baseline.Sender{Entity: id}, source)
			isPause := func(g baseline.Gap) bool { return f.isPause(id, source, g) }

			for _, g := range activity.Scan(f.known(id), isPause) {
				isSignificant := g.Significance() >= baseline.Threshold(len(f.snapshot.Series))
				if !isSignificant || f.isSilentDaily(id, source, g.Range) {
					continue
				}

				s := Silence{Gap: g, Entity: id, Step: activity.Step, SendsMetrics: f.senders.Sends(id, innerPart(g.Range), evidence.Metrics)}
				calls, messages, hasClients := f.demand(id, g.Range)

				switch {
				case f.IsTelemetryLost(id, g.Range):
				case calls.mostlyFail(), messages >= minCalls:
					s.IsDown = true
				case wasStopped(id, g.Range):
					continue
				case f.failsScrapes(id, g.Range), f.isStalled(id, source, g), source == evidence.Metrics && f.leavesOthersIdle(id, g.Range):
					s.IsDown = true
				case hasClients, f.isJob(id), !f.runsContinuously(id) && !f.hasStoppedRegularWork(id, g):
					continue
				}

				found = append(found, s)
			}
		}
	}

	return found
}

// isPause reports whether a gap is a part of the normal behavior of its entity. One that still sends another signal is
// idle, unless it should take work by itself.
func (f *Finder) isPause(id string, source evidence.Source, g baseline.Gap) bool {
	var isCalled, isConsumer bool

	for _, e := range f.snapshot.Edges {
		isCalled = isCalled || e.Callee == id && !e.Async
		isConsumer = isConsumer || e.Callee == id && e.Async
	}

	switch {
	case isCalled && g.Length < minCalleeSilence && !f.failsScrapes(id, g.Range), f.wasScaled(id, g.Start):
		return true
	case isConsumer && g.Length < MaxStall: // its messages wait
		return true
	case isConsumer, f.isStalled(id, source, g):
		return f.senders.Sends(id, innerPart(g.Range), evidence.Spans)
	case source == evidence.Spans && !f.serves[id] && !isCalled && !f.hasRequestMetrics(id) && !f.hasStoppedRegularWork(id, g):
		return true
	}

	return f.senders.Sends(id, innerPart(g.Range))
}

// innerPart omits the ends of a gap, at which the signals of an entity stop and resume at different times.
func innerPart(gap evidence.Range) evidence.Range {
	return evidence.Range{Start: gap.Start.Add(2 * baseline.Resolution), End: gap.End.Add(-2 * baseline.Resolution)}
}

func (f *Finder) wasScaled(id string, at evidence.Time) bool {
	near := evidence.Range{Start: at.Add(-baseline.WarmUp / 2), End: at.Add(2 * baseline.Resolution)}

	return slices.ContainsFunc(f.snapshot.Changes, func(c evidence.Change) bool {
		return c.Entity == id && c.Kind == evidence.Scale && near.Contains(c.Time)
	})
}

func (f *Finder) isSilentDaily(id string, source evidence.Source, gap evidence.Range) bool {
	days := 0

	for _, day := range f.snapshot.Earlier {
		senders := baseline.NewSenders(&evidence.Snapshot{Series: day.Series})

		if baseline.StopsNear(senders.Windows(baseline.Sender{Entity: id}, source), gap, day.Lag) {
			days++
		}
	}

	return days >= baseline.MinRepetitions
}

// failsScrapes reports whether the spans of an entity stopped together with its answers to scrapes. One is pushed and the
// other pulled, so a fault of the telemetry pipeline rarely stops both.
func (f *Finder) failsScrapes(id string, gap evidence.Range) bool {
	if !f.senders.FailsScrapes(id, gap) || len(f.senders.Windows(baseline.Sender{Entity: id}, evidence.Spans)) == 0 {
		return false
	}

	_, isOut := f.senders.Outage(id, gap)

	return isOut
}

// isStalled reports whether a worker whose demand is unknown has stopped its regular work. A consumer has work as long as
// other services have requests. Another worker has work as long as its metrics show that it exists.
func (f *Finder) isStalled(id string, source evidence.Source, g baseline.Gap) bool {
	isCalled := slices.ContainsFunc(f.snapshot.Edges, func(e evidence.Edge) bool { return e.Callee == id && !e.Async })
	if source != evidence.Spans || isCalled || f.hasEntry(id, otlp.KindServer) || !f.hasStoppedRegularWork(id, g) {
		return false
	}

	late := secondHalf(g.Range)

	if !f.hasEntry(id, otlp.KindConsumer) {
		return !f.isJob(id) && f.sendsMetrics(id, late)
	}

	var usual, current float64

	for i := range f.snapshot.Entries {
		if e := &f.snapshot.Entries[i]; e.Kind == otlp.KindServer {
			usual += e.Sum(e.Requests, evidence.Range{Start: g.Start.Add(-late.Duration()), End: g.Start})
			current += e.Sum(e.Requests, late)
		}
	}

	return len(f.queuesOf(id)) == 0 && usual > 0 && 2*current >= usual
}

// hasStoppedRegularWork reports whether a long gap follows regular spans, and no backlog shows that the work has run out.
// Work that arrives irregularly may have run out too, and work that has only just begun may be a batch.
func (f *Finder) hasStoppedRegularWork(id string, g baseline.Gap) bool {
	const minRegularShare = 0.95

	// Jobs wait for a consumer. Other workers may be in a long run, whose span is exported only when it ends.
	minSilence := minWorkerSilence
	if f.hasEntry(id, otlp.KindConsumer) {
		minSilence = MaxStall
	}

	activity := f.senders.Activity(baseline.Sender{Entity: id}, evidence.Spans)
	before := evidence.Range{Start: g.Start.Add(-2 * minSilence), End: g.Start}
	isRegular := float64(len(before.Select(activity.Times))) >= minRegularShare*float64(before.Duration()/activity.Step)

	backlog, measured := f.backlog(secondHalf(g.Range), func(s *evidence.Series) bool { return s.Entity == id })

	return g.Length >= minSilence && isRegular && (measured == 0 || backlog > 0)
}

func secondHalf(r evidence.Range) evidence.Range {
	return evidence.Range{Start: r.Start.Add(r.Duration() / 2), End: r.End}
}

// sendsMetrics includes the metrics that an observer reports about an entity.
func (f *Finder) sendsMetrics(id string, r evidence.Range) bool {
	return slices.ContainsFunc(f.snapshot.Series, func(s evidence.Series) bool {
		return s.Entity == id && s.Source == evidence.Metrics && len(r.Select(s.Times)) > 0
	})
}

// backlog returns the sum of the last values in r of the selected lags, and the time of the earliest of those values. That
// time is 0 unless each lag has such a value.
func (f *Finder) backlog(r evidence.Range, isSelected func(*evidence.Series) bool) (messages float64, measured evidence.Time) {
	for i := range f.snapshot.Series {
		s := &f.snapshot.Series[i]
		if s.Signal != "" || s.MetricMeaning().Class != semantics.Lag || !isSelected(s) {
			continue
		}

		from, to := s.Bounds(r)
		if from == to {
			return 0, 0
		}

		messages += s.Values[to-1]
		measured = min(cmp.Or(measured, s.Times[to-1]), s.Times[to-1])
	}

	return messages, measured
}

func (f *Finder) hasEntry(id string, kind uint8) bool {
	return slices.ContainsFunc(f.snapshot.Entries, func(e evidence.Entry) bool { return e.Entity == id && e.Kind == kind })
}

func (f *Finder) isWorkload(id string) bool {
	return slices.ContainsFunc(f.snapshot.Entities, func(e evidence.Entity) bool { return e.ID == id && e.RunsContinuously() })
}

// isJob reports whether an entity is a Kubernetes workload that is meant to end.
func (f *Finder) isJob(id string) bool {
	return slices.ContainsFunc(f.snapshot.Entities, func(e evidence.Entity) bool {
		return e.ID == id && (e.WorkloadKind == "Job" || e.WorkloadKind == "CronJob")
	})
}

// runsContinuously reports whether an entity is kept running or serves requests or messages, unlike a job.
func (f *Finder) runsContinuously(id string) bool {
	return f.serves[id] || f.isWorkload(id) || f.hasRequestMetrics(id)
}

// hasRequestMetrics reports whether an entity has no entries, and other series show that it serves requests.
func (f *Finder) hasRequestMetrics(id string) bool {
	_, hasEntries := f.serves[id]

	return !hasEntries && slices.ContainsFunc(f.snapshot.Series, func(s evidence.Series) bool {
		return s.Entity == id && (isServed(&s) || s.Signal == "" && s.MetricMeaning().Class == semantics.Latency)
	})
}

// IsTelemetryLost reports whether an entity works during a gap in its spans or metrics. The gap is then no evidence of
// unfinished work. A host loses the telemetry of all its services at once, so it suffices that one on each host works.
func (f *Finder) IsTelemetryLost(id string, gap evidence.Range) bool {
	if 2*f.snapshot.DropTime(id, gap) > gap.Duration() {
		return true
	}

	calls, _, _ := f.demand(id, gap)
	if f.senders.Sends(id, innerPart(gap), evidence.Spans) || calls.mostlyFail() || f.senders.FailsScrapes(id, gap) {
		return false
	}

	if f.works(id, gap) {
		return true
	}

	hosts := f.hostsOf(id, gap.Start)

	for _, e := range f.snapshot.Entities {
		wasActive := f.senders.Sends(e.ID, evidence.Range{Start: gap.Start.Add(-baseline.Propagation), End: gap.Start}, evidence.Spans)

		if len(hosts) > 0 && wasActive && !f.senders.Sends(e.ID, innerPart(gap), evidence.Spans) && f.works(e.ID, gap) {
			lost := f.hostsOf(e.ID, gap.Start)
			hosts = slices.DeleteFunc(hosts, func(host string) bool { return host != "" && slices.Contains(lost, host) })

			if len(hosts) == 0 {
				return true
			}
		}
	}

	return false
}

// hostsOf returns the hosts of the instances that an entity had at a time. An unknown host is "".
func (f *Finder) hostsOf(id string, t evidence.Time) (hosts []string) {
	for _, e := range f.snapshot.Entities {
		for _, i := range e.Instances {
			if e.ID == id && i.Seen.Start <= t && t.Sub(i.Seen.End) <= baseline.Smoothing {
				hosts = append(hosts, i.Host)
			}
		}
	}

	return hosts
}

// works reports whether an entity still answers its calls late in a gap, counts its requests in a metric, or keeps the lag
// of its topics low.
func (f *Finder) works(id string, gap evidence.Range) bool {
	if calls, _, _ := f.demand(id, gap); calls.requests >= minCalls {
		return !calls.mostlyFail()
	}

	late := secondHalf(gap)
	_, messages, _ := f.demand(id, late)

	// Its own metric takes precedence, because a client may commit messages whose handlers hang.
	isOwn := func(s *evidence.Series) bool {
		return s.Entity == id && s.Signal == "" && len(s.Counts) > 0 && isServed(s)
	}

	if f.count(evidence.Range{End: gap.Start}, isOwn).requests > 0 {
		return f.count(late, isOwn).requests >= max(minCalls, maxUnhandledShare*messages)
	}

	return f.keepsLagLow(id, gap)
}

// keepsLagLow reports whether the lag of the topics of a consumer is far below the number of messages that were sent late in a gap.
// The length of a queue is no substitute, because it omits the messages that a blocked consumer has received.
func (f *Finder) keepsLagLow(id string, gap evidence.Range) bool {
	// Metrics are sent once a minute by default.
	late := secondHalf(gap)
	late.Start = max(gap.Start, min(late.Start, gap.End.Add(-baseline.Smoothing)))

	queues := f.queuesOf(id)
	backlog, measured := f.backlog(late, func(s *evidence.Series) bool {
		isOfBroker := func(e evidence.Edge) bool { return e.Callee == s.Entity && slices.Contains(queues, e.Caller) }
		isOfQueue := slices.Contains(queues, s.Entity) || s.Entity != id && slices.ContainsFunc(f.snapshot.Edges, isOfBroker)

		return isOfQueue && s.MetricMeaning().Subject[semantics.Topic] != ""
	})
	if measured == 0 {
		return false
	}

	_, messages, _ := f.demand(id, evidence.Range{Start: late.Start, End: measured})

	return messages >= minCalls && backlog < maxUnhandledShare*messages
}

// leavesOthersIdle reports whether the requests of a running service stopped with the metrics of a silent one that may call it.
// If only telemetry were lost, the calls would continue.
func (f *Finder) leavesOthersIdle(id string, gap evidence.Range) bool {
	const nearlyNone = 0.02

	before := evidence.Range{Start: gap.Start.Add(-gap.Duration()), End: gap.Start}
	during := evidence.Range{Start: gap.Start.Add(baseline.Smoothing), End: innerPart(gap).End}

	for _, other := range f.senders.Entities() {
		isCallee := len(f.snapshot.Edges) == 0 || slices.Contains(f.snapshot.Edges, evidence.Edge{Caller: id, Callee: other})
		if !isCallee || !f.senders.Sends(other, during, evidence.Metrics) {
			continue
		}

		isOfOther := func(s *evidence.Series) bool { return s.Entity == other && s.Signal == "" && isServed(s) }

		if usual := f.count(before, isOfOther).requests; usual >= minCalls && f.count(during, isOfOther).requests <= nearlyNone*usual {
			return f.hasRequestMetrics(id)
		}
	}

	return false
}

// demand returns the calls and the number of messages to an entity during a gap, as its clients have counted them.
func (f *Finder) demand(id string, gap evidence.Range) (calls tally, messages float64, hasClients bool) {
	// Calls that began before the gap may still end.
	gap.Start = gap.Start.Add(min(2*baseline.Resolution, gap.Duration()/2))

	queues := f.queuesOf(id)
	isCall := func(s *evidence.Series) bool { return s.Peer == id }
	isMessage := func(s *evidence.Series) bool { return slices.Contains(queues, s.Peer) }

	all := f.count(evidence.Range{End: gap.End}, func(s *evidence.Series) bool { return isCall(s) || isMessage(s) })

	return f.count(gap, isCall), f.count(gap, isMessage).requests, all.requests > 0
}

func (f *Finder) queuesOf(consumer string) (ids []string) {
	for _, e := range f.snapshot.Entities {
		if e.Kind == evidence.Queue && slices.Contains(f.snapshot.Edges, evidence.Edge{Caller: e.ID, Callee: consumer, Async: true}) {
			ids = append(ids, e.ID)
		}
	}

	return ids
}

func (t tally) mostlyFail() bool { return t.failures >= minCalls && 2*t.failures >= t.requests }

// isServed reports whether a series counts the requests that its entity handles.
func isServed(s *evidence.Series) bool {
	if s.Signal != "" || s.Peer != "" {
		return countsAllRequests(s)
	}

	m := s.MetricMeaning()

	return !m.Client && !m.Indirect && (m.Class == semantics.Traffic || m.Class == semantics.Latency && len(s.Counts) > 0)
}

// count adds up the requests that the selected series have in r. It omits a point of a metric that also counts earlier ones.
func (f *Finder) count(r evidence.Range, isSelected func(*evidence.Series) bool) (sum tally) {
	for i := range f.snapshot.Series {
		s := &f.snapshot.Series[i]

		switch {
		case !isSelected(s):
		case s.Signal == evidence.Errors && s.Instance == "" && s.Operation == "" && len(s.Counts) > 0:
			sum.add(s, r)
		case s.Signal == "":
			sum.addMetric(s, r)
		}
	}

	return sum
}

func (t *tally) addMetric(s *evidence.Series, r evidence.Range) {
	m, interval := s.MetricMeaning(), baseline.Interval(s.Times)

	for i, to := s.Bounds(evidence.Range{Start: r.Start.Add(interval - 1), End: r.End}); i < to; i++ {
		var requests float64

		switch {
		case m.Class == semantics.Latency && len(s.Counts) > 0:
			requests = s.Counts[i]
		case m.Class == semantics.Traffic && (s.Rate || !m.Counter):
			requests = s.Values[i] * interval.Seconds()
		}

		t.requests += requests

		if m.Failed {
			t.failures += requests
		}
	}
}
