package flow

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/profile"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

const (
	// adoption is the time after which a changed path becomes the usual one.
	adoption = time.Hour
	// changeLifetime and maxEnded limit State.Ended.
	changeLifetime, maxEnded = 24 * time.Hour, 200
	// maxTests limits the tests of a subject.
	maxTests = 64
	// maxSize limits the subjects, paths, steps and tests of a tenant. Those that were seen least recently are removed.
	maxSize = 50_000
	// expiryInterval is the time between two checks of the limits above.
	expiryInterval = time.Minute
)

// State detects changed code paths and lost trace contexts. It is a fold over the sampled traces of a tenant, which
// judges each request against the profile of its operation. The zero value is empty. Its fields are exported so that it
// can be stored, and it is not safe for concurrent use.
type State struct {
	// Time is the start of the last trace, and Expired the time at which the limits were last checked.
	Time, Expired evidence.Time
	Subjects      map[subject]*tracker
	// Ended has the recent changes that are over.
	Ended []Change
}

// Change is a period in which the requests of an entity left their usual path or lost their trace context. Its
// callers often change too. Observe tells where a change begins.
type Change struct {
	symptom.Episode
	// Opened is the end of the request with which the change became significant.
	Opened evidence.Time
	// Adopted is true if the change ended because it became usual.
	Adopted bool
}

// subject is an operation, or the calls of an entity to a callee that records spans.
type subject struct {
	Entity, Operation, Callee string
}

func compareSubjects(a, b subject) int {
	return cmp.Or(cmp.Compare(a.Entity, b.Entity), cmp.Compare(a.Operation, b.Operation), cmp.Compare(a.Callee, b.Callee))
}

// tracker has the profile and the tests of a subject.
type tracker struct {
	Paths profile.Paths
	Tests []*test
}

// A call has one of two paths: its callee continues the trace, or does not.
var (
	attachedPath = &profile.Path{Key: 1}
	detachedPath = &profile.Path{Key: 2, Steps: []profile.Step{{ID: 1, Count: 1, Share: 1, IsProblem: true}}}
)

// Changes returns the changes that are ongoing or have recently ended, in a fixed order.
func (s *State) Changes() []Change {
	changes := slices.Clone(s.Ended)

	for _, id := range s.tested() {
		for _, t := range s.Subjects[id].Tests {
			if t.isFiring() {
				c := changeOf(id, t)
				c.Ongoing = true
				changes = append(changes, c)
			}
		}
	}
	return changes
}

// MayContinue reports whether a test of an entity that overlaps a period is firing or pending. A change is pending
// again if a later sample has fewer of its traces.
func (s *State) MayContinue(entity string, period evidence.Range) bool {
	for id, tr := range s.Subjects {
		if id.Entity == entity && slices.ContainsFunc(tr.Tests, func(t *test) bool { return t.Range.Overlaps(period) && !t.isRejected(s.Time) }) {
			return true
		}
	}
	return false
}

// tested returns the sorted subjects that have tests.
func (s *State) tested() (ids []subject) {
	for id, tr := range s.Subjects {
		if len(tr.Tests) > 0 {
			ids = append(ids, id)
		}
	}

	slices.SortFunc(ids, compareSubjects)

	return ids
}

func changeOf(id subject, t *test) Change {
	e := symptom.Episode{Kind: symptom.CodePath, Entity: id.Entity, Range: t.Range, Significance: t.Significance}
	if id.Callee != "" {
		e.Kind = symptom.LostContext
	}
	return Change{Episode: e, Opened: t.Opened}
}

// fold holds the state of one call to Advance.
type fold struct {
	*State
	*index
	// controls returns all requests of the snapshot.
	controls func() *index
	// judged has the paths that the current trace has taken. Its requests are not independent.
	judged map[takenPath]bool
	events []evidence.Time
}

type takenPath struct {
	*tracker
	key uint64
}

// Advance judges the traces of a snapshot that follow s.Time and start by a time. It returns the times at which a
// change opened or ended.
func (s *State) Advance(snapshot *evidence.Snapshot, until evidence.Time) (events []evidence.Time) {
	traces := filter(snapshot.Traces, func(t evidence.Trace) bool { return t.Start > s.Time && t.Start <= until })
	if len(traces) == 0 {
		return nil
	}

	if s.Subjects == nil {
		s.Subjects = map[subject]*tracker{}
	}

	f := fold{State: s, index: newIndex(snapshot), judged: map[takenPath]bool{}}
	f.controls = sync.OnceValue(func() *index { return newIndex(snapshot).with(snapshot.Traces) })

	for i := range traces {
		f.judgeTrace(&traces[i])
	}
	return f.events
}

func (f *fold) judgeTrace(t *evidence.Trace) {
	f.Time = max(f.Time, t.Start)
	if f.Time.Sub(f.Expired) >= expiryInterval {
		f.expire()
	}

	clear(f.judged)

	for _, r := range f.requestsOf(t) {
		if path := f.pathOf(r); path != nil {
			f.judge(subject{Entity: r.Entity, Operation: r.Name}, r, path)
		}

		for _, c := range r.calls {
			switch id := (subject{Entity: r.Entity, Callee: c.peer}); {
			case !c.isCounted() || !f.traced[c.peer]:
			case f.detached(c):
				f.judge(id, r, detachedPath)
			default:
				f.judge(id, r, attachedPath)
			}
		}
	}
}

// judge adds a request to the tests of a subject and, unless it belongs to a change, to its profile.
func (f *fold) judge(id subject, r *request, path *profile.Path) {
	tr := f.Subjects[id]
	if tr == nil {
		tr = new(tracker)
		f.Subjects[id] = tr
	}

	taken := takenPath{tr, path.Key}
	if f.judged[taken] {
		return
	}

	f.judged[taken] = true

	tr.Paths.Advance(f.Time)
	tr.Tests = slices.DeleteFunc(tr.Tests, func(t *test) bool { return t.isRejected(f.Time) })

	if !tr.isChanged(path) {
		tr.startTests(path)
	}

	for _, t := range tr.Tests {
		f.update(id, t, r, path)
	}

	tr.Tests = slices.DeleteFunc(tr.Tests, (*test).hasRecovered)

	if !tr.isChanged(path) {
		tr.Paths.Learn(path, weightOf(r.trace))
	}
}

// isChanged reports whether a path violates the rule of a firing test.
func (tr *tracker) isChanged(path *profile.Path) bool {
	return slices.ContainsFunc(tr.Tests, func(t *test) bool { return t.isFiring() && t.Rule.isViolatedBy(path) })
}

func (tr *tracker) startTests(path *profile.Path) {
	requests := sum(tr.Paths.Usual, func(u profile.UsualPath) float64 { return u.Requests })
	if u := tr.Paths.Find(path); u != nil && u.Requests > maxExceptions*requests {
		return // a common path violates no invariant
	}

	for _, r := range violatedRules(&tr.Paths, path) {
		if len(tr.Tests) == maxTests || slices.ContainsFunc(tr.Tests, func(t *test) bool { return t.Rule == r }) {
			continue
		}

		if t := newTest(r, &tr.Paths); t != nil {
			tr.Tests = append(tr.Tests, t)
		}
	}
}

// update adds a request to a test, which may then fire or end.
func (f *fold) update(id subject, t *test, r *request, path *profile.Path) {
	applies, violates := t.Rule.judge(path)
	if applies == 0 {
		return
	}

	t.add(trial{request: r, hit: violates > 0})

	switch tr := f.Subjects[id]; {
	case t.hasRecovered():
		f.close(changeOf(id, t))
	case t.isFiring(), violates == 0:
	case tr.isChanged(path):
		t.Level = 0 // one change breaks many rules
	case t.isGradual():
		t.Level = 0
	case !t.isSignificant(), f.isBenign(deviation{t.Rule, &tr.Paths, r}, t.comparison()):
	case !f.hasControl(id, t, r):
		t.Level = 0
	default:
		t.Opened = f.Time.Add(end(r.Span))
		f.events = append(f.events, t.Opened)
		tr.fire(t)
	}
}

func (f *fold) close(c Change) {
	f.Ended = append(f.Ended, c)
	f.events = append(f.events, f.Time)
}

// fire begins a change. The paths that it has introduced while its test was pending are no longer usual.
func (tr *tracker) fire(t *test) {
	t.Significance = t.comparison().adjustedSignificance()

	tr.Paths.Usual = slices.DeleteFunc(tr.Paths.Usual, func(u profile.UsualPath) bool {
		return u.Since > t.Range.Start && t.Rule.isViolatedBy(&u.Path)
	})
}

// hasControl reports whether the snapshot shows that a test has found a change of behavior instead of one in the
// telemetry. Spans may be late, and a callee or a log template may have had another ID when the profile was learned.
func (f *fold) hasControl(id subject, t *test, r *request) bool {
	x := f.controls()
	if id.Callee != "" {
		return x.startsTraces(id.Callee, t.Range)
	}

	// New versions routinely rename spans and reword logs, so they must make fewer calls or log a problem.
	d := deviation{t.Rule, &f.Subjects[id].Paths, r}
	mayBeRenamed := d.isOmission() && !d.makesFewerCalls()

	for _, control := range x.ruleTrials(t.Rule, x.requests.get(r.operation())).misses() {
		if control.time() <= f.Time && (!mayBeRenamed || control.Instance == r.Instance) {
			return true
		}
	}
	return false
}

// expire adopts the changes that have lasted, and applies the limits.
func (f *fold) expire() {
	f.Expired = f.Time

	for _, id := range f.tested() {
		f.adopt(id)
	}

	f.Ended = slices.DeleteFunc(f.Ended, func(c Change) bool { return f.Time.Sub(c.Range.End) > changeLifetime })
	f.Ended = f.Ended[max(0, len(f.Ended)-maxEnded):]

	maps.DeleteFunc(f.Subjects, func(_ subject, tr *tracker) bool { return f.Time.Sub(tr.Paths.Seen) > profile.Lifetime })
	f.evict()
}

// adopt ends the changes of a subject if one of them has lasted for long, or has long had no violation. The subject then
// learns its paths again.
func (f *fold) adopt(id subject) {
	firing := filter(f.Subjects[id].Tests, (*test).isFiring)

	hasLasted := slices.ContainsFunc(firing, func(t *test) bool { return t.Range.Duration() >= adoption })
	isUnused := slices.ContainsFunc(firing, func(t *test) bool { return f.Time.Sub(t.Range.End) >= adoption })

	if !hasLasted && !isUnused {
		return
	}

	for _, t := range firing {
		c := changeOf(id, t)
		c.Adopted = hasLasted
		f.close(c)
	}

	delete(f.Subjects, id)
}

// evict removes subjects until s is within maxSize. It keeps those with an ongoing change.
func (s *State) evict() {
	excess := -maxSize
	for _, tr := range s.Subjects {
		excess += tr.size()
	}

	if excess <= 0 {
		return
	}

	oldestFirst := slices.SortedFunc(maps.Keys(s.Subjects), func(a, b subject) int {
		return cmp.Or(cmp.Compare(s.Subjects[a].Paths.Seen, s.Subjects[b].Paths.Seen), compareSubjects(a, b))
	})

	for _, id := range oldestFirst {
		if tr := s.Subjects[id]; excess > 0 && !slices.ContainsFunc(tr.Tests, (*test).isFiring) {
			excess -= tr.size()
			delete(s.Subjects, id)
		}
	}
}

// size returns the memory of tr in units of one step.
func (tr *tracker) size() int {
	const overhead = 8 // of the subject and of each test

	return overhead*(1+len(tr.Tests)) + tr.Paths.Size()
}
