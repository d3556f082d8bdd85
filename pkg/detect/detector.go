package detect

import (
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/detect/series"
	"github.com/triflow/triflow/pkg/detect/state"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/identity"
	"github.com/triflow/triflow/pkg/summary"
)

// stepMillis is the length of a window.
const stepMillis = int64(eventtime.Step / time.Millisecond)

// Window is the telemetry of a tenant that is judged together. A Detector modifies its slices.
type Window struct {
	End int64
	// Samples includes the rows of other windows that have arrived late, or whose clock is ahead.
	Samples []*summary.Sample
	// Senders lists the resources that have sent any signal.
	Senders []identity.Sender
	// Points includes late points too. The points of each series are sorted by time.
	Points []series.Point
	state.Kubernetes
	// Settings may be nil.
	Settings *Settings
	// IsOutage marks a window without telemetry, after which none has arrived for OutageTime. No other window may be empty.
	IsOutage bool
}

// Settings holds the knowledge of users. It is immutable.
type Settings struct {
	// Symptoms has the symptoms of the knowledge base that are bad states.
	Symptoms []state.Symptom
	Links    []identity.Link
}

// Detector runs all tests for one tenant. The zero value is ready to use. It can be stored with encoding/gob, and then
// lacks only the windows that it has not learned yet.
type Detector struct {
	Profile Profile
	// First is the first window with telemetry, and Latest the latest one. Steady is the first since the last long gap.
	First, Latest, Steady int64
	// Interrupted is the last window before that gap.
	Interrupted int64
	// Resumed is the latest window that has followed minResumedGap windows without telemetry.
	Resumed int64
	// Learned is the latest window in the profile, and Aged the time at which that was last discounted.
	Learned, Aged int64

	Metrics metrics
	States  state.Tracker

	// recent is in the order of time.
	recent []*window
	naming naming
}

// window holds the counts of one Window.
type window struct {
	*Window
	profile *Profile
	// gap is the number of windows since the previous one with telemetry.
	gap float64
	// isResuming is true soon after a gap in all telemetry, when not all senders have exported again.
	isResuming bool
	// outage covers the last signals before the latest long gap in all telemetry, and that gap.
	outage summary.Range

	// operations is in the order of their first rows. It and services are nil once the window has been learned.
	operations []*counts
	services   map[*service]*serviceCounts
	names      *series.Namer
	// history has the operations with requests, once the window has been judged.
	history []totals

	// The tests read these fields. lostServices and hosts are computed when they are first needed.
	demands      map[string]*demand
	lostServices map[string]bool
	hosts        map[string][]string // by replica
	lags         map[string]lag
	states       *state.Tracker

	observations []Observation
}

// Step returns the observations of a window, which must follow the previous one. It has one for each subject that the
// window shows to be harmed, and for each of watched about which the window has any evidence.
func (d *Detector) Step(in *Window, watched []Subject) []Observation {
	d.Profile.link()

	if in.IsOutage {
		return d.testOutage()
	}

	w := &window{Window: in, profile: &d.Profile, gap: d.advance(in.End), services: map[*service]*serviceCounts{}}
	w.isResuming = in.End > d.Resumed && in.End-d.Resumed <= eventtime.ExportDelay.Milliseconds()
	w.outage = summary.Range{Start: d.Interrupted - eventtime.ExportDelay.Milliseconds(), End: d.Steady - stepMillis}
	d.recent = append(d.recent[max(0, len(d.recent)-recentWindows):], w)

	w.Samples = slices.DeleteFunc(w.Samples, func(s *summary.Sample) bool { return s.Flags&summary.Kubernetes != 0 })
	w.count()

	d.naming.name(w)
	d.Metrics.count(w)

	states := d.stepStates(w)

	if !d.isWarmingUp() {
		w.demands = d.Profile.demands()
		w.lags = d.Metrics.Lags
		w.states = &d.States

		w.testShares(watched)
		w.testCallCounts(watched)
		w.testServices(watched)
	}

	d.Metrics.test(w, &d.States, watched)
	d.excuseStops(w)
	w.observeStates(states)

	return w.release()
}

// advance records a window with telemetry, and returns the number of windows since the previous one.
func (d *Detector) advance(end int64) (gap float64) {
	if d.First == 0 {
		d.First = end
		d.Latest = end - stepMillis
		d.Aged = end
	}

	endsOutage := d.EndsOutage(end)

	if d.Steady == 0 || end-d.Latest > OutageTime.Milliseconds() {
		d.Interrupted = d.Latest
		d.Steady = end
	}

	gap = float64((end - d.Latest) / stepMillis)
	d.Latest = end

	// The first window after a gap counts, because each window of a system that seldom sends is such a window.
	switch {
	case endsOutage:
		d.Resumed = end - stepMillis
	case gap >= minResumedGap:
		d.Resumed = end
	}

	return gap
}

// EndsOutage reports whether a window that ends at a time would be the first after a long gap in steady telemetry.
func (d *Detector) EndsOutage(end int64) bool {
	return d.isSteady() && end-d.Latest > OutageTime.Milliseconds()
}

func (d *Detector) isSteady() bool { return d.Latest-d.Steady >= steadyTime.Milliseconds() }

func (d *Detector) isWarmingUp() bool { return d.Latest-d.First < warmUp.Milliseconds() }

// release drops the input of w, of which only the counts are kept, and returns the observations.
func (w *window) release() []Observation {
	observations := w.observations

	w.Window = &Window{End: w.End}
	w.observations = nil
	w.names = nil
	w.demands = nil
	w.lostServices = nil
	w.hosts = nil
	w.history = make([]totals, 0, len(w.operations))

	for _, c := range w.operations {
		c.op.current = nil
		c.op.workedInBackground = c.worksInBackground()

		for i := range c.harms {
			c.harms[i].examples = nil
		}

		if c.requests > 0 {
			w.history = append(w.history, c.totals)
		}
	}

	return observations
}

func (w *window) observe(o *Observation) { w.observations = append(w.observations, *o) }

// Learn adds the windows that are LearningDelay old to the profile. It must follow each Step. learningOf restricts
// that for a service at the time of a window.
func (d *Detector) Learn(learningOf func(service string, at int64) Learning) {
	now := d.Latest

	due := now - LearningDelay.Milliseconds()
	if d.isWarmingUp() {
		due = now
	}

	for _, w := range d.recent {
		if d.Learned < w.End && w.End <= due {
			d.Learned = w.End
			w.learn(learningOf)
		}
	}

	d.Metrics.learn(now, learningOf)

	// A long time without telemetry teaches nothing, so it discounts the profile only once.
	if now-d.Aged >= time.Hour.Milliseconds() {
		factor := math.Exp2(-time.Hour.Seconds() / halfLife.Seconds())

		d.Profile.age(now, factor)
		d.Metrics.age(now, factor)
		d.Profile.Edges.expire(now)
		d.Aged = now
	}
}

// testOutage reports the loss of all telemetry, if that has arrived steadily.
func (d *Detector) testOutage() []Observation {
	if !d.isSteady() {
		return nil
	}

	return []Observation{{
		Subject: Subject{Operation{Class: Entity}, Harm{Kind: LostTelemetry}},
		State:   &State{Since: d.Latest, Severity: "warning"}, Statement: "No telemetry arrives.",
	}}
}

// History returns the tallies of a subject in the windows of the last minutes, by the end of each window with requests. It
// is empty for a subject without a share.
func (d *Detector) History(s Subject) (times []int64, tallies []Tally) {
	op := d.Profile.byKey[s.Operation]

	for _, w := range d.recent {
		for i := range w.history {
			if c := &w.history[i]; c.op == op {
				times = append(times, w.End)
				tallies = append(tallies, c.tally(s.Harm))
			}
		}
	}

	return times, tallies
}
