package detect

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/profile"
)

// Evidence is a natural logarithm of a likelihood ratio.
const (
	// harmEvidence, about a million to one, makes a test fire. A mild test of a counted kind needs twice as much,
	// so that a brief burst and a few ordinary errors do not add up to it.
	harmEvidence = 14
	// editEvidence replaces it for failures that begin with an edit of their owner. That test is made once per
	// edit, instead of all the time.
	editEvidence = 10
	// windowEvidence is the most that one window adds or removes. The requests of a window are not independent: a
	// pause of 10 s harms all requests in three windows.
	windowEvidence = harmEvidence / 4.0
	// The longer window of a metric counts as several, but only up to these limits. One point alone then ends no
	// test, and fires one only if it is an outage.
	maxPointEvidence, minPointEvidence = 3 * windowEvidence, -2 * windowEvidence
	// healthEvidence ends a test that is firing. It takes at least three windows.
	healthEvidence = 10
	// returnEvidence is the harm in one window that cancels the evidence of health.
	returnEvidence = 2
	// changeEvidence is needed for a difference between a run and the profile, which is itself only a sample.
	changeEvidence = 7
)

const (
	// recentHarmed is the number of harmed requests that Test.Recent remembers. It keeps at least minKept per window.
	recentHarmed, minKept = 50, 0.8
	// maxHealthShare limits the share of harmed requests against which health is tested, so that a fault that has
	// only become milder does not end.
	maxHealthShare = 0.6
)

// Level is the size of the fault that a test looks for.
type Level int

// The levels. A gross test reacts within seconds, and a mild one sees what takes an hour to show.
const (
	Gross Level = iota
	Mild
)

// Subject identifies a test: one kind of harm for which one owner is responsible.
type Subject struct {
	Owner string
	Kind  harm.Kind
	// Operation is zero for the pooled test, which covers all operations that reach the owner.
	Operation profile.Operation
	Level     Level
	// Metric is as in evidence.Entry. Two metrics may count the same requests, so each has its own tests.
	Metric string
}

func (s Subject) isPooled() bool { return s.Operation == profile.Operation{} }

func (s Subject) pooled() Subject { return s.of(profile.Operation{}, s.Level) }

// of returns the subject with the same harm as s for an operation and a level.
func (s Subject) of(op profile.Operation, level Level) Subject {
	s.Operation = op
	s.Level = level
	return s
}

// compareSubjects puts gross before mild tests, and those of operations before the pooled one.
func compareSubjects(a, b Subject) int {
	return cmp.Or(
		cmp.Compare(a.Level, b.Level), cmp.Compare(a.Owner, b.Owner), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Metric, b.Metric),
		-compareOperations(a.Operation, b.Operation),
	)
}

func compareService(o *observation, id string) int { return cmp.Compare(o.Entity, id) }

// Test is a run of windows whose evidence of harm has stayed above zero. It is pending until it fires.
type Test struct {
	// Range ends with the last harm, and Seen is the last window with any request.
	Range evidence.Range
	Seen  evidence.Time
	// Step is the length of the first window, as in Entry.
	Step time.Duration
	// Idle is the part of the time since Seen in which other requests were observed.
	Idle time.Duration
	// Evidence is that of harm. Health is that of its end, once the test fires.
	Evidence, Health float64
	Firing           bool

	// Total covers the run, and Recent its last part.
	Total, Recent Tally
	// Peak is the part of Recent in the long window of a metric that has added the most time.
	Peak Tally
	// History has the requests with which the run is compared. It is the mean over the harmed requests.
	History Tally
	// Background is the part of Total.Harmed for which no user waits.
	Background float64
	// WasSpared is true if a window with requests but without harm preceded the last harm.
	WasSpared bool
	// Share is that of the harmed requests in Recent at the end of Range.
	Share float64
	// Operation and Part had the most harm at the end of Range.
	Operation profile.Operation
	Part      evidence.Part

	// Size is that of the run at the end of Range, in the unit of Excursion.Size.
	Size     float64
	Severity harm.Severity
	// Alert is the ID of the alert that the test belongs to, or 0.
	Alert int64
}

// logRatio returns the evidence of independent requests for a share of harmed ones against the usual share.
func logRatio(t Tally, share float64) float64 {
	usual := t.Expected / t.Requests
	return t.Harmed*math.Log(share/usual) + (t.Requests-t.Harmed)*math.Log((1-share)/(1-usual))
}

// evidenceFor is like logRatio, within the limit of one window.
func (v *verdict) evidenceFor(share float64) float64 {
	limit := windowEvidence * windowsIn(v.step)
	return min(max(logRatio(v.Tally, share), -limit, minPointEvidence), limit, maxPointEvidence)
}

// isBurst reports whether the failures of one window would have fired a test if it had been divided like the ledger.
func (v *verdict) isBurst(s Subject) bool {
	isLong := windowEvidence*windowsIn(v.step) >= harmEvidence
	return isLong && s.Kind == harm.Failed && s.Level == Gross && logRatio(v.Tally, v.Alternative/v.Requests) >= harmEvidence
}

// isOutage reports whether most requests of one window were harmed, and too many for a brief pause.
func (v *verdict) isOutage() bool {
	share := v.excess() / v.Requests
	return share >= 0.5 && share*windowsIn(v.step)*windowEvidence >= harmEvidence
}

// endsHang reports whether most requests of one window had waited for longer than a stall. Their harm began many
// windows earlier, but they ended together, as when a lock is released.
func (v *verdict) endsHang(s Subject) bool {
	isMost := v.excess() >= max(fewHarmed, v.Requests/2)
	hasWaited := v.AddedSeconds >= v.Harmed*harm.MaxStall.Seconds()/2 // the mean of requests that arrive throughout a stall

	return s.Kind == harm.Slow && s.Level == Gross && v.part != evidence.PartQueue && isMost && hasWaited
}

func (v *verdict) evidence() float64 {
	if v.Requests <= 0 {
		return 0
	}
	return v.evidenceFor(v.Alternative / v.Requests)
}

// startTests adds a test for each subject for which the window has evidence of harm.
func (st *step) startTests() {
	for _, o := range st.observed {
		for _, charges := range o.Owners {
			for _, kind := range o.possibleKinds(charges) {
				for _, level := range []Level{Gross, Mild} {
					st.start(Subject{Owner: charges[0].Owner, Kind: kind, Operation: o.operation, Level: level, Metric: o.Metric})
				}
			}
		}
	}

	for id, service := range st.Services {
		if service.IsCalled {
			st.start(Subject{Owner: id, Kind: harm.Missing, Level: Mild})
		}
	}
}

// possibleKinds returns the kinds of harm that some charges of one owner have in the window.
func (o *observation) possibleKinds(charges []*evidence.Charge) (kinds []harm.Kind) {
	for _, kind := range harm.CountedKinds {
		for _, c := range charges {
			if harm.Amount(o.Entry.Entry, kind, c, o.Index) > 0 {
				kinds = append(kinds, kind)
				break
			}
		}
	}

	if o.slow[Mild].count > 0 && o.isSlowIn(charges[0].Owner, o.addedSeconds(charges)) {
		kinds = append(kinds, harm.Slow)
	}
	return kinds
}

// start adds the test of a subject and its pooled test, unless they exist or the window has no evidence for them.
func (st *step) start(s Subject) {
	pooled := s.pooled()
	if st.Tests[s] != nil && st.Tests[pooled] != nil {
		return
	}

	v := st.judge(s)
	if v.evidence() <= 0 {
		return
	}

	window := evidence.Range{Start: st.End.Add(-max(v.step, baseline.Resolution)), End: st.End}

	for _, subject := range []Subject{s, pooled} {
		if st.Tests[subject] == nil {
			st.Tests[subject] = &Test{Range: window, Seen: st.End, Step: v.step}
		}
	}
}

// updateTests adds the window to all tests. It returns the sorted subjects of those that are firing.
func (st *step) updateTests() (firing []Subject) {
	// maxPending is how long the evidence of a rare operation is kept without requests.
	const maxPending = 6 * time.Hour

	for s, t := range st.Tests {
		if s.Metric == "" {
			t.Idle += st.period
		} else {
			t.Idle += st.elapsed
		}

		v := st.judge(s)
		if v.Requests > 0 {
			t.add(s, v, st.End)
		}

		threshold := st.threshold(s, t)
		t.Evidence = min(t.Evidence, threshold)

		if v.Requests > 0 && v.isBurst(s) {
			if isRepeated := st.Bursts[s] >= st.End.Add(-maxPause); isRepeated || v.isOutage() {
				t.Evidence = threshold
			}

			st.Bursts[s] = st.End
		}

		if v.endsHang(s) {
			t.Evidence = threshold
		}

		if t.Evidence == threshold && t.differsFromHistory(s) {
			t.Firing = true
		}

		// A profile with few requests may have missed harm that is usual.
		isUsual := t.Evidence == threshold && t.Total.Requests >= 3*(t.History.Requests+minTimed)

		switch {
		case t.Firing:
			firing = append(firing, s)
		case t.Evidence <= 0, isUsual, st.End.Sub(t.Seen) > maxPending:
			delete(st.Tests, s)
		}
	}

	slices.SortFunc(firing, compareSubjects)
	return firing
}

// threshold returns the evidence at which a test fires. Harm that was to be expected needs less.
func (st *step) threshold(s Subject, t *Test) float64 {
	outlastsWindow := t.Range.Duration() > t.Step

	switch {
	case s.Level == Gross && st.isHolding(s):
		return harmEvidence / 2
	case s.Kind == harm.Failed && outlastsWindow && st.isEdited(s, aroundOnset(t.Range.Start, baseline.Propagation, t.Step)):
		return editEvidence
	case s.Level == Mild && s.Kind != harm.Slow:
		return 2 * harmEvidence
	}
	return harmEvidence
}

// add adds the verdict of a window.
func (t *Test) add(s Subject, v verdict, end evidence.Time) {
	isSpared := t.Seen > t.Range.End

	kept := max(math.Pow(minKept, windowsIn(v.step)), math.Exp(-max(0, v.Harmed)/recentHarmed))

	recent := v.Tally
	recent.add(t.Recent, kept)

	t.Peak.add(t.Peak, kept-1)
	if v.step > baseline.Resolution && v.AddedSeconds > t.Peak.AddedSeconds {
		t.Peak = v.Tally
	}

	t.Recent = recent
	t.Total.add(v.Tally, 1)
	t.Background += v.background
	t.Seen = end
	t.Idle = 0

	if v.Harmed > 0 {
		weight := v.Harmed / max(t.Total.Harmed, v.Harmed)
		t.History.add(t.History, -weight)
		t.History.add(v.history, weight)
	}

	isHarmed := v.evidence() > 0
	if t.Firing {
		isHarmed = t.addHealth(s, v)
	} else {
		t.Evidence += v.evidence()
	}

	if isHarmed {
		t.Range.End = end
		t.WasSpared = isSpared
		t.Share = t.Recent.Harmed / t.Recent.Requests
		t.Operation = cmp.Or(v.operation, t.Operation)
		t.Part = cmp.Or(v.part, t.Part)
	}
}

// addHealth updates the evidence that the harm has ended, and reports whether the window continues it. The rarer
// the harmed requests were, the more healthy ones that takes.
func (t *Test) addHealth(s Subject, v verdict) (isHarmed bool) {
	mildest := mildAlternative(v.Expected / v.Requests)
	if s.Level == Mild && s.Kind == harm.Slow {
		mildest = v.Alternative / v.Requests
	}

	support := v.evidenceFor(max(mildest, min(t.Share, maxHealthShare)))
	t.Health = max(0, t.Health-support)

	if v.evidenceFor(mildest) >= returnEvidence {
		t.Health = 0
		return true
	}
	return support > 0 && t.Health == 0
}

// isHealthy reports whether there is enough evidence that the harm has ended. A fault that spares many requests has
// a chance to look healthy in each window, so it needs more evidence the longer it has lasted (Bonferroni).
func (t *Test) isHealthy() bool {
	if t.Share >= maxHealthShare {
		return t.Health >= healthEvidence
	}

	windows := max(1, t.Range.Duration().Seconds()/max(t.Step, baseline.Resolution).Seconds())
	return t.Health >= healthEvidence+math.Log(windows)
}

// differsFromHistory applies the G-test to the shares of harmed requests in the run and in the profiles.
func (t *Test) differsFromHistory(s Subject) bool {
	// siblingRequests stands for the other operations of the service. A request that fails before it is routed has
	// a name that no successful request ever had.
	const siblingRequests = 20

	run, history := t.Total, t.History
	if s.Kind == harm.Missing {
		return true
	}

	hasUsuallyFailed := history.Harmed > 0 && history.Harmed >= chronicShare*history.Requests
	mayBeUnrouted := s.Kind == harm.Failed || s.Kind == harm.Rejected || s.Kind == harm.Unanswered

	if mayBeUnrouted && run.Harmed >= chronicShare*run.Requests && !hasUsuallyFailed {
		history.Requests += siblingRequests
	}

	both := run
	both.add(history, 1)

	isHigher := run.Harmed*history.Requests > history.Harmed*run.Requests
	return isHigher && logLikelihood(run)+logLikelihood(history)-logLikelihood(both) >= changeEvidence
}

// logLikelihood returns that of the requests of t at their own share of harm.
func logLikelihood(t Tally) (sum float64) {
	for _, n := range []float64{t.Harmed, t.Requests - t.Harmed} {
		if n > 0 {
			sum += n * math.Log(n/t.Requests)
		}
	}
	return sum
}

// hasStopped reports whether the requests of a test have been absent for much longer than their usual distance.
func (t *Test) hasStopped(now evidence.Time) bool {
	distance := t.Seen.Sub(t.Range.Start).Seconds() / max(1, t.Total.Requests)
	return now.Sub(t.Seen).Seconds() >= max(harmEvidence*distance, (harm.ExportDelay+t.Step).Seconds())
}
