package recovery

import (
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
)

// isSilence reports whether s is the absence of telemetry or of requests.
func (s Subject) isSilence() bool { return s.Kind == fact.Silence || s.Harm == harm.Missing }

// inActivity checks the subjects that are silences.
func (c *checker) inActivity() (signals []Signal) {
	senders := baseline.NewSenders(c.Snapshot)

	for _, s := range c.Subjects {
		if !s.isSilence() {
			continue
		}

		// Spans are the most timely.
		for _, source := range []evidence.Source{evidence.Spans, evidence.Metrics, evidence.Logs} {
			activity := senders.Activity(baseline.Sender{Entity: s.Entity}, source)
			if s.Harm == harm.Missing {
				activity = c.harms.Requests(s.Entity, s.Operation)
			}

			if signal, ok := c.judgeActivity(s, source, activity); ok {
				signals = append(signals, signal)
				break
			}
		}
	}
	return signals
}

// judgeActivity returns a signal whose value is the longest gap in seconds. It returns false if the activity
// has no silence during the fault.
func (c *checker) judgeActivity(s Subject, source evidence.Source, a *baseline.Activity) (Signal, bool) {
	onset := c.Window.Fault.Start
	longest := func(r evidence.Range) (baseline.Gap, bool) {
		return a.Compare(a.Longest(r, r.End.Sub(onset)+baseline.Staleness), onset, c.Window.Baseline...)
	}

	fault, ok := longest(c.Window.Fault)
	if !ok || !fault.IsSuspect() {
		return Signal{}, false
	}

	period := evidence.Range{Start: c.after.End.Add(-max(c.StableFor, 2*a.Step)), End: c.after.End}
	current, _ := longest(period)
	signal := Signal{
		Subject: s, Series: &evidence.Series{Entity: s.Entity, Source: source, Name: "time without " + string(source), Unit: "s"},
		Baseline: fault.Pause.Seconds(), During: fault.Length.Seconds(), Current: current.Length.Seconds(),
	}

	ticks := period.Select(a.Clock)
	switch {
	case len(ticks) == 0 || c.isStale(ticks[len(ticks)-1], max(a.Step, baseline.Interval(a.Clock))):
		signal.State = NoData
	case current.IsSuspect() && current.Ongoing && current.End.Sub(c.after.Start) >= pausePoints*a.Step:
		signal.State = NotRecovered
	case current.IsSuspect(), period.Start < c.after.Start:
		signal.State = Unstable
	default:
		signal.State = Recovered
		signal.fall = c.fallOfEpisode(c.endOfSilence(a), 2*a.Step)
	}
	return signal, true
}

// endOfSilence returns the time at which an activity last resumed.
func (c *checker) endOfSilence(a *baseline.Activity) evidence.Time {
	onset := c.Window.Fault.Start
	for i := len(a.Times) - 1; i > 0 && a.Times[i] > onset; i-- {
		pause := evidence.Range{Start: a.Times[i-1], End: a.Times[i]}
		if pause.Duration() <= a.Step {
			continue
		}

		if gap, ok := a.Compare(pause, onset, c.Window.Baseline...); ok && gap.IsSuspect() {
			return pause.End
		}
	}
	return 0
}
