// Package recovery decides whether the signals of an incident have returned to their baseline.
//
// Missing data never counts as a recovery, and an isolated spike or a small residual never counts as
// a failure. A restart that resets a slow leak counts as a recovery.
package recovery

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/gauge"
	"github.com/triflow/triflow/pkg/rca/harm"
)

// State is the result of a check. Greater values take precedence when signals disagree.
type State int

// The states. Only Recovered and NotRecovered are conclusive.
const (
	// NoData means that there is too little recent traffic or telemetry.
	NoData State = iota
	// Recovered means normal throughout the period.
	Recovered
	// Unstable means neither normal throughout the period nor clearly abnormal at its end.
	Unstable
	// NotRecovered means clearly abnormal in the latest data.
	NotRecovered
)

// Subject is a symptom of an entity, or of its calls to Peer.
type Subject struct {
	Kind         fact.Symptom
	Entity, Peer string
	// Harm, if set, is the kind of harm to the entry Operation of Entity. Peer is then its owner.
	Harm      harm.Kind
	Operation string
}

// Input holds the arguments of Check.
type Input struct {
	// Snapshot covers Window. The checked period ends with its range.
	Snapshot *evidence.Snapshot
	Window   evidence.Window
	// Subjects has the symptoms of the incident, most significant first.
	Subjects []Subject
	// Cause is the entity at fault, if known.
	Cause string
	// Shared lists the entities that another ongoing fault affects. Their new symptoms are ignored.
	Shared []string
	// Since excludes earlier data from the checked period. It is usually the end of an action.
	Since evidence.Time
	// Effect, if set, is the period in which the action can have reduced the harm. It contains Since.
	Effect evidence.Range
	// StableFor is the length of the checked period, which is extended if it has too few requests.
	StableFor time.Duration
	// Idle is the wall-clock time since any telemetry arrived.
	Idle time.Duration
}

// Signal is the result for one subject.
type Signal struct {
	Subject
	State State
	// Series provides the name and unit of the values.
	Series *evidence.Series
	// Baseline, During and Current are typical values. Current is invalid if State is NoData.
	Baseline, During, Current float64
	// Worsened is true if the signal is clearly worse than it was at any time before Since.
	Worsened bool

	// excess is zero if State is NoData.
	excess excess
	// fall is the time at which the signal fell, if that is outside Input.Effect.
	fall evidence.Time
}

// Result is the outcome of Check.
type Result struct {
	State State
	// Signals begins with the signal that determines State. It is empty if none can be measured.
	Signals []Signal
	// UnrelatedFall is set if the incident has recovered or improved, but the harm did not fall within
	// Input.Effect. It is the time at which it fell instead.
	UnrelatedFall evidence.Time
}

// Worsened reports whether a signal has worsened, and the change has not removed most of the harm.
func (r Result) Worsened() bool {
	return !r.Improved() && slices.ContainsFunc(r.Signals, func(s Signal) bool { return s.Worsened })
}

// checker holds the state of one call to Check.
type checker struct {
	Input
	gauges map[Subject][]*gauge.Gauge
	harms  *harm.Finder
	// detection returns the profiles and the alerts at the end of the snapshot.
	detection func() *detect.State
	// after is the time from Since to the end of the data.
	after evidence.Range
	// lastSymptom is the end of the fault, even if that is after Since.
	lastSymptom evidence.Time
}

// Check compares the latest values of an incident's signals with their baseline, which for harm in the
// request ledger is the profile. It is deterministic, does not modify its argument and is safe
// for concurrent use.
func Check(in Input) Result {
	if len(in.Window.Baseline) == 0 {
		return Result{} // the incident consists of bad states
	}

	c := newChecker(in)
	signals := slices.Concat(c.inSeries(isImpact), c.inActivity())
	if len(signals) == 0 {
		// Resource usage counts only here, because a successful restart or scaling also changes it.
		signals = c.inSeries(func(k fact.Symptom) bool { return !isImpact(k) })
	}
	if len(signals) == 0 {
		return Result{}
	}
	slices.SortStableFunc(signals, func(a, b Signal) int { return cmp.Compare(c.distance(a.Subject), c.distance(b.Subject)) })
	fall := c.unrelatedFall(signals)

	signals = append(signals, c.regressions(signals)...)
	// The primary signal must have data. The others may concern rare requests.
	if signals[0].State != NoData || slices.ContainsFunc(signals, func(s Signal) bool { return s.State == NotRecovered }) {
		slices.SortStableFunc(signals, func(a, b Signal) int { return cmp.Compare(b.State, a.State) })
	}

	result := Result{State: signals[0].State, Signals: signals}
	if hasFallen := result.State == Recovered || result.Improved(); hasFallen && in.Effect != (evidence.Range{}) {
		result.UnrelatedFall = fall
	}
	return result
}

func newChecker(in Input) *checker {
	c := &checker{Input: in, gauges: gaugesOf(in.Snapshot, in.Subjects), lastSymptom: in.Window.Fault.End}
	c.after = evidence.Range{Start: max(in.Since, in.Window.Fault.Start), End: in.Snapshot.Range.End}
	if in.Since.Sub(in.Window.Fault.Start) >= time.Minute { // enough to measure the fault before the action
		c.Window.Fault.End = min(in.Window.Fault.End, in.Since)
	}

	c.harms = harm.NewFinder(in.Snapshot, nil, nil)
	c.detection = sync.OnceValue(func() *detect.State {
		state := detect.Resume(in.Snapshot)
		state.Advance(in.Snapshot, in.Snapshot.Range.End, nil)
		return state
	})
	return c
}

func isImpact(k fact.Symptom) bool {
	return k != fact.CPU && k != fact.Memory
}

// distance is lowest for the subjects that show the fault most directly.
func (c *checker) distance(s Subject) int {
	switch {
	case s.Kind == fact.PoolWait: // a healthy service may have no data
		return 2
	case s.Entity != c.Cause && s.Peer != c.Cause:
		return 1
	}
	return 0
}

// inSeries checks each selected subject on the measure that shows its fault most clearly.
func (c *checker) inSeries(selected func(fact.Symptom) bool) (signals []Signal) {
	for _, s := range c.Subjects {
		if !selected(s.Kind) {
			continue
		}
		if all := slices.DeleteFunc(c.references(s), func(r reference) bool { return !r.showsFault }); len(all) > 0 {
			signals = append(signals, c.judge(s, slices.MaxFunc(all, byClarity)))
		} else if all := c.references(s); s.Harm == harm.Unfinished && len(all) > 0 {
			// Work that was finished late no longer shows the fault.
			signals = append(signals, c.judge(s, all[0].forRegression()))
		}
	}
	return signals
}

// regressions returns the request signals of the affected entities that became abnormal only after
// Since, as when fast failures replace slow successes.
func (c *checker) regressions(signals []Signal) (found []Signal) {
	checked := map[Subject]bool{}
	for _, s := range signals {
		checked[s.Subject] = true
	}

	for _, s := range c.Subjects {
		if slices.Contains(c.Shared, s.Entity) {
			continue
		}

		if s.Harm != "" {
			if service := (Subject{Entity: s.Entity}); !checked[service] {
				checked[service] = true
				found = append(found, c.entryRegressions(s.Entity)...)
			}

			continue
		}

		for _, s.Kind = range []fact.Symptom{fact.Errors, fact.CallErrors, fact.Latency} {
			if checked[s] {
				continue
			}

			checked[s] = true
			for _, r := range c.references(s) {
				if signal := c.judge(s, r.forRegression()); signal.State == NotRecovered {
					found = append(found, signal)
					break
				}
			}
		}
	}
	return found
}

// isStale reports whether data that is sampled every step has stopped at last.
func (c *checker) isStale(last evidence.Time, step time.Duration) bool {
	const exportDelay = 20 * time.Second
	return c.after.End.Sub(last)+c.Idle > 2*step+exportDelay
}

// hasTraffic reports whether an entity had enough of its usual requests in r, if they are measured.
func (c *checker) hasTraffic(entity string, ref reference, r evidence.Range) bool {
	const minShare = 0.2

	if ref.expectedRate > 0 {
		return ref.rate(r) >= minShare*ref.expectedRate
	}

	var usual, faulty, current float64
	baseline := c.Window.Baseline[len(c.Window.Baseline)-1]

	for _, p := range c.gauges[Subject{Kind: fact.TrafficUp, Entity: entity}] {
		// Sources have different export intervals, so another one may have no point in r.
		if !p.Client && (p.Source == ref.Source || p.Source == evidence.Spans) {
			usual += meanRate(p, baseline)
			faulty += meanRate(p, c.Window.Fault)
			current += meanRate(p, r)
		}
	}
	return current >= minShare*min(usual, cmp.Or(faulty, usual))
}

// meanRate returns the mean of a rate over r, where missing points count as 0.
func meanRate(p *gauge.Gauge, r evidence.Range) (rate float64) {
	from, to := p.Bounds(r)
	for _, v := range p.Values[from:to] {
		rate += v
	}
	return rate / max(1, float64(to-from), float64(r.Duration())/float64(stepOf(&p.Series)))
}
