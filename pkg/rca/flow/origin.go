package flow

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/symptom"
)

const (
	// maxErrorClasses bounds the errors that are tested separately for one operation.
	maxErrorClasses = 8
	// A timeout is too short if it is below shortTimeoutFactor times the median successful call.
	shortTimeoutFactor = 1.5
	// fullShare is the share of the added errors or time from which an entity is fully implicated.
	// It leaves room for simultaneous faults.
	fullShare = 0.15
)

// origin is the entity in which an error began.
type origin struct{ entity, text string }

// errorTest has the requests of one operation, and whether they saw errors of one origin first.
type errorTest struct {
	origin
	operation operation
	trials    trials
}

// originFinder attributes failures to entities.
type originFinder struct {
	*index
	// usual has the median duration of successful calls.
	usual map[edge]time.Duration
}

func (x *index) errorTests() (tests []errorTest) {
	f := originFinder{x, map[edge]time.Duration{}}
	for op, requests := range x.errorGroups.all() {
		origins, classes := make([]origin, len(requests)), make([]origin, len(requests))
		var byClass groups[origin, int]
		for i, r := range requests {
			if o, ok := f.originIn(r); ok {
				origins[i], classes[i] = o, origin{o.entity, errorClass(o.text)}
				if len(byClass.keys) >= maxErrorClasses && byClass.get(classes[i]) == nil {
					classes[i].text = ""
				}
				byClass.add(classes[i], i)
			}
		}
		for class, members := range byClass.all() {
			t := errorTest{origin: origins[members[len(members)-1]], operation: op}
			for i, r := range requests {
				t.trials = t.trials.with(r, classes[i] == class)
			}
			tests = append(tests, t)
		}
	}
	return tests
}

// abandoned reports whether the caller stopped waiting before the callee had finished. A callee that
// is canceled ends at almost the same time as one that responds, so the error decides then.
func (c *call) abandoned() bool {
	return c.Failed && c.callee != nil && !c.async() && c.Span != c.callee.Span && !hasResponse(c.Error) &&
		(c.callee.Duration > c.Duration || timeoutPattern.MatchString(c.Error) && c.callee.Error != c.Error)
}

// originIn returns the origin of the error that first appears in r. It returns false if r has no
// error, passes on that of a callee, or was canceled by a caller.
func (f originFinder) originIn(r *request) (origin, bool) {
	i := slices.IndexFunc(r.calls, func(c *call) bool { return c.Failed || c.failed() && !c.async() })
	if i < 0 && r.failure == nil || r.canceled() {
		return origin{}, false
	}
	if i < 0 {
		return origin{r.Entity, r.errorText()}, true
	}
	switch c := r.calls[i]; {
	case c.abandoned() && float64(c.Duration) < shortTimeoutFactor*float64(f.usualDuration(edge{r.Entity, c.peer})):
		return origin{r.Entity, c.Error}, true
	case c.abandoned():
		return origin{c.bottleneck(), c.Error}, true
	case c.callee != nil && (c.callee.failure != nil || slices.ContainsFunc(c.callee.calls, (*call).failed)):
		return origin{}, false
	default:
		return origin{c.responsible(), c.Error}, true
	}
}

func (r *request) canceled() bool {
	for ; r.caller != nil; r = r.caller.from {
		if r.caller.abandoned() {
			return true
		}
	}
	return false
}

// errorText prefers an error log to a bare response code.
func (r *request) errorText() string {
	if !hasMessage(r.failure) {
		for _, o := range slices.Backward(r.steps) {
			if o.problem && o.isLog() {
				return exampleOf(o.template)
			}
		}
	}
	return r.failure.Error
}

func (f originFinder) usualDuration(e edge) time.Duration {
	if _, ok := f.usual[e]; !ok {
		var successful samples
		for _, c := range f.calls.get(e) {
			if !c.Failed {
				successful = append(successful, sample{request: c.from, total: c.Duration, count: 1})
			}
		}
		f.usual[e] = successful.quantile(median)
	}
	return f.usual[e]
}

// responsible returns the entity that accounts for the duration or failure of c itself. A pool
// belongs to the caller, but a rejected connection is the fault of the peer.
func (c *call) responsible() string {
	if c.peer == "" || c.Connect && !(c.Failed && unreachablePattern.MatchString(c.Error)) {
		return c.from.Entity
	}
	return c.peer
}

// bottleneck returns the entity in which a call spent most of its time.
func (c *call) bottleneck() string {
	for c.callee != nil && len(c.callee.calls) > 0 {
		longest := slices.MaxFunc(c.callee.calls, func(a, b *call) int { return cmp.Compare(a.Duration, b.Duration) })
		if longest.Offset > end(c.Span) || 2*longest.Duration < c.Duration {
			break
		}
		c = longest
	}
	return c.responsible()
}

// errorResult is the outcome of an errorTest in a window.
type errorResult struct {
	errorTest
	comparison
}

// added returns the expected number of errors in excess of the baseline.
func (r errorResult) added() float64 { return (r.during.ratio() - r.before.ratio()) * r.during.weight }

func (x *index) observeErrorOrigins(w symptom.Window) (observations []symptom.Observation) {
	var byEntity groups[string, errorResult]
	added, total := map[string]float64{}, 0.0
	for _, t := range x.errorTests() {
		if r := (errorResult{t, t.trials.compareAround(w.Fault).comparison}); r.strength() >= presentStrength {
			byEntity.add(t.entity, r)
			added[t.entity] += r.added()
			total += r.added()
		}
	}
	if total == 0 {
		return nil
	}
	for entity, results := range byEntity.all() {
		r := slices.MaxFunc(results, func(a, b errorResult) int { return cmp.Compare(a.added(), b.added()) })
		o := r.observation(symptom.ErrorOrigin, entity, "")
		o.Score, o.ErrorText = added[entity]/total, r.text
		o.Strength *= min(1, o.Score/fullShare)
		o.Statement = fmt.Sprintf("%.0f%% of the additional errors originate in %s: %s", 100*o.Score, nameOf(entity),
			r.sentence("requests to "+r.operation.String(), "have the same error"))
		if entity == r.operation.entity {
			o.Instances = r.confinedTo()
		}
		observations = append(observations, o)
	}
	return x.withAbsent(observations, w, symptom.ErrorOrigin, "No additional errors originate in %s.")
}

// withAbsent adds an absent symptom for each other entity that the traces of the fault reach. format
// takes the name of the entity.
func (x *index) withAbsent(observations []symptom.Observation, w symptom.Window, kind symptom.Kind, format string) []symptom.Observation {
	seen := map[string]bool{}
	for i := range observations {
		if observations[i].Kind == kind {
			seen[observations[i].Entity] = true
		}
	}
	for e, calls := range x.calls.all() {
		c := callTrials(calls, (*call).failed).compare(w.Fault)
		for _, entity := range []string{e.caller, e.callee} {
			if !seen[entity] && min(c.before.n, c.during.n) >= minTrials {
				seen[entity] = true
				observations = append(observations, symptom.Observation{Kind: kind, Entity: entity, Statement: fmt.Sprintf(format, nameOf(entity))})
			}
		}
	}
	return observations
}

// errorEpisodes returns switches to a new error, and denials. Error ratio series show all other
// increases.
func (x *index) errorEpisodes() (episodes []symptom.Episode) {
	for _, t := range x.errorTests() {
		for _, r := range t.trials.runs() {
			if (r.switched() || x.denies[t.entity]) && r.sustained() && !r.transient() {
				episodes = append(episodes, r.episode(symptom.ErrorOrigin, t.entity, ""))
			}
		}
	}
	return episodes
}
