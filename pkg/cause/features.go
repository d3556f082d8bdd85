package cause

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/triflow/triflow/pkg/cause/fact"
)

// feature is one kind of evidence for a cause.
type feature struct {
	name string
	// weight is the number of points that a score of 1 gives. The weights were chosen, not fitted.
	// An entity in which all harm begins has 3 points.
	weight float64
	score  func(*facts, scores)
}

var features = []feature{
	{"charges", 1, charges},
	{"graph", 2, graph},
	{"down", 3, down},
	{"logs", 2, logs},
	{"metrics", 2.5, metrics},
	{"mentions", 1, mentions},
	{"stopped_calls", 2, stoppedCalls},
	{"changes", 4, changes},
	{"load", 3, load},
	{"precedence", 1, precedence},
	{"corrections", 8, corrections},
}

// Features returns the names of all features.
func Features() (names []string) {
	for _, f := range features {
		names = append(names, f.name)
	}

	return names
}

// score is the value of one feature for one entity, from 0 to 1, with the facts that it rests on.
type score struct {
	value float64
	facts []*fact.Fact
}

// scores is keyed by entity.
type scores map[string]score

// add increases the score of an entity.
func (s scores) add(id string, value float64, used ...*fact.Fact) {
	if value > 0 {
		s[id] = score{min(1, s[id].value+value), append(s[id].facts, used...)}
	}
}

// raise replaces a lower score of an entity.
func (s scores) raise(id string, value float64, used ...*fact.Fact) {
	if value > s[id].value {
		s[id] = score{min(1, value), used}
	}
}

// charges scores the part of the alerts' harm that arises in an entity. Work that waits or stops counts half, and so do
// errors that name an entity without spans.
func charges(fs *facts, s scores) {
	total := fs.shareOf((*fact.Fact).IsAlert)

	for _, f := range fs.where((*fact.Fact).IsAlert) {
		share := fs.shares[f] / total
		blamesUntraced := slices.ContainsFunc(f.Mentions, func(id string) bool { return !fs.Entities[id].IsTraced })

		if f.Symptom == fact.PoolWait || f.Symptom == fact.Unfinished || f.Symptom == fact.TrafficDown || blamesUntraced {
			share /= 2
		}

		s.add(f.Entity, share, f)
	}
}

// down scores an entity that is in a bad state, or that has stopped sending telemetry and answers no calls. A process that has
// crashed shows both, which counts once.
func down(fs *facts, s scores) {
	for _, f := range fs.Facts {
		if f.Source == fact.State || f.Symptom == fact.Silence && !fs.answers(f) && !fs.hangsInStore(f) {
			s.raise(f.Entity, f.Strength*fs.reach(f.Entity), f)
		}
	}
}

// hangsInStore reports whether the requests of a service may only seem to have stopped, because all of them wait for a store.
func (fs *facts) hangsInStore(silence *fact.Fact) bool {
	return silence.IsAlert() && slices.ContainsFunc(fs.Facts, func(f *fact.Fact) bool {
		return f.IsClear() && fs.isBlocked(f) && fs.mayWaitFor(silence, f.Entity)
	})
}

// answers reports whether the callers of a silent entity still get responses from it. The silence of one replica says nothing
// about the others.
func (fs *facts) answers(silence *fact.Fact) bool {
	return silence.Replica == "" && slices.ContainsFunc(fs.Facts, func(f *fact.Fact) bool {
		isResponse := f.Symptom == fact.Working || f.Symptom == fact.CallLatency || f.Symptom == fact.FailedCalls && !fact.IsUnprocessed(f.Quote)
		return f.Entity == silence.Entity && f.Source == fact.Spans && f.IsClear() && isResponse
	})
}

// repeatsSpans is the factor for the logs and metrics of a traced entity. These mostly show what its spans do, except that
// no span shows a limit.
const repeatsSpans = 0.3

func (fs *facts) ownSignal(f *fact.Fact) float64 {
	value := f.Strength * fs.reach(f.Entity)
	if fs.Entities[f.Entity].IsTraced && !f.IsSaturated {
		value *= repeatsSpans
	}

	return value
}

// logs scores new error logs, unless their sender blames another entity. A store also logs the errors that its callers have caused.
func logs(fs *facts, s scores) {
	for _, f := range fs.Facts {
		blamesOther := func(other *fact.Fact) bool {
			return other.Entity == f.Entity && other.IsClear() && (len(other.Mentions) > 0 || other.IsRefused() && fs.reportsOthers(other))
		}
		if f.Source != fact.Logs || slices.ContainsFunc(fs.Facts, blamesOther) {
			continue
		}

		value := fs.ownSignal(f)
		if !fs.Entities[f.Entity].IsTraced && len(fs.harmedCallers(f.Entity)) > 0 {
			value *= repeatsSpans
		}

		s.raise(f.Entity, value, f)
	}
}

// metrics scores the metrics of an entity that have left their usual range.
func metrics(fs *facts, s scores) {
	// Traffic, errors, latency and backlogs spread along the calls. A metric of unknown meaning may do so too.
	factors := map[fact.Symptom]float64{
		fact.Metric: 0.4, fact.Latency: 0.2, fact.Errors: 0.2, fact.Lag: 0.2, fact.TrafficUp: 0, fact.TrafficDown: 0,
	}

	for _, f := range fs.Facts {
		if f.Source != fact.Metrics || f.Series == nil || f.Symptom == fact.Silence {
			continue
		}

		factor, isReduced := factors[f.Symptom]
		if !isReduced {
			factor = 1
		}

		s.raise(f.Entity, factor*fs.ownSignal(f), f)
	}
}

// mentions scores an entity whose address is in the new errors of a harmed one.
func mentions(fs *facts, s scores) {
	for _, f := range fs.Facts {
		share := fs.shareOf(func(harm *fact.Fact) bool { return harm.Entity == f.Entity || harm.Caller == f.Entity })

		for _, id := range fs.blamedBy(f) {
			if !fs.hasHarmedCalls(cmp.Or(f.Caller, f.Entity), id) { // these have been charged
				s.raise(id, f.Strength*share, f)
			}
		}
	}
}

// blamedBy returns the entities that the error of a fact names. One that has no harm itself is replaced by the targets of its
// harmed calls, because a circuit breaker or a status code hides those.
func (fs *facts) blamedBy(f *fact.Fact) (ids []string) {
	for _, id := range f.Mentions {
		var targets []string

		for _, call := range fs.Facts {
			if call.Caller == id && fs.shares[call] > 0 && call.IsClear() && !slices.Contains(targets, call.Entity) {
				targets = append(targets, call.Entity)
			}
		}

		isHarmed := slices.ContainsFunc(fs.Facts, func(own *fact.Fact) bool { return own.Entity == id && fs.shares[own] > 0 && own.IsClear() })
		if len(targets) == 0 && fs.Entities[id].IsTraced && !fs.showsFault(id) {
			continue
		}
		if isHarmed || len(targets) == 0 {
			targets = []string{id}
		}

		ids = append(ids, targets...)
	}

	return ids
}

// showsFault reports whether an entity has harm, or is down or was changed. The spans of a traced entity would show its fault.
func (fs *facts) showsFault(id string) bool {
	return slices.ContainsFunc(fs.Facts, func(f *fact.Fact) bool {
		isEvent := f.Source == fact.State || f.Source == fact.Change || f.Symptom == fact.Silence || f.Symptom == fact.Restart
		isHarmed := f.IsClear() && (f.Harm > 0 || f.Source == fact.Spans && f.Symptom == fact.Errors)

		return f.Entity == id && (isEvent || isHarmed)
	})
}

// stoppedCalls scores a dependency that gets no more calls from a harmed service. A call that hangs, or that cannot connect,
// often has no span.
func stoppedCalls(fs *facts, s scores) {
	for _, f := range fs.Facts {
		if f.Symptom != fact.TrafficDown || f.Caller == "" {
			continue
		}

		// A caller that is down calls nothing.
		isOfCaller := func(harm *fact.Fact) bool {
			return harm.Entity == f.Caller && (harm.Symptom != fact.Unanswered || harm.Hangs()) && harm.Symptom != fact.Silence
		}

		s.raise(f.Entity, f.Strength*fs.shareOf(isOfCaller), f)
	}
}

// changes scores an entity that was changed or restarted when the harm began.
func changes(fs *facts, s scores) {
	// A fault may also cause a restart, and a restart may be an attempt to fix it.
	const restartFactor = 0.4

	for _, f := range fs.Facts {
		switch {
		case f.Source == fact.Change, f.Symptom == fact.NewAddress:
			// Calls that report success may return wrong results.
			inCallers := fs.shareOf(func(harm *fact.Fact) bool {
				return harm.Symptom == fact.OwnErrors && fs.dependsOn(harm.Entity, f.Entity)
			})

			s.raise(f.Entity, f.Strength*max(fs.reach(f.Entity), minReach+(1-minReach)*indirect*inCallers), f)
		case f.Symptom == fact.Restart:
			s.raise(f.Entity, restartFactor*f.Strength*fs.reach(f.Entity), f)
		}
	}
}

// load scores a service that has far more requests than usual, or that makes far more calls for each of them, by the harm in
// itself and in its calls. Requests that a caller has multiplied count for that caller.
func load(fs *facts, s scores) {
	// Failures cause retries, whereas load first causes delays.
	const minFactor = 0.3

	factor := minFactor + (1-minFactor)*fs.shareOf((*fact.Fact).IsDelay)

	for _, f := range fs.Facts {
		isMultiplied := func(other *fact.Fact) bool { return makesMoreCalls(other) && fs.dependsOn(other.Entity, f.Entity) }
		addsLoad := makesMoreCalls(f) || f.Symptom == fact.TrafficUp && f.Caller == ""

		if addsLoad && f.IsClear() && !slices.ContainsFunc(fs.Facts, isMultiplied) {
			s.raise(f.Entity, factor*f.Strength*fs.reach(f.Entity), f)
		}
	}
}

func makesMoreCalls(f *fact.Fact) bool { return f.Symptom == fact.MoreCalls && f.Source == fact.Spans }

// harmedCallers returns the entities whose calls to an entity are harmed.
func (fs *facts) harmedCallers(id string) (callers []string) {
	for _, f := range fs.Facts {
		if f.Entity == id && f.Caller != "" && !slices.Contains(callers, f.Caller) && fs.hasHarmedCalls(f.Caller, id) {
			callers = append(callers, f.Caller)
		}
	}

	return callers
}

// corrections scores the entity to which a user has tied the same facts. The latest correction of a fact applies.
// Those facts must have a similar size again, and one of them must be notable.
func corrections(fs *facts, s scores) {
	isTied := map[string]bool{}

	for _, e := range fs.model.Examples {
		var (
			found     float64
			isNotable bool
		)

		for _, key := range e.Keys {
			similar := fs.where(func(f *fact.Fact) bool { return f.Key == key && hasSimilarSize(f, e.Sizes[key]) })

			if !isTied[key] && len(similar) > 0 {
				found++
				isNotable = isNotable || slices.ContainsFunc(similar, func(f *fact.Fact) bool { return !f.IsMinor })
			}

			isTied[key] = true
		}

		// One common fact does not make two incidents the same.
		if share := found / float64(max(1, len(e.Keys))); share > 0.5 && isNotable && !fs.hasNewCallHarm(e) {
			text := fmt.Sprintf("%s for %.0f of these facts in incident %s.", fact.CorrectionPrefix, found, e.IncidentID)
			s.raise(e.Entity, share, &fact.Fact{Source: fact.Correction, Symptom: fact.Symptom(e.Kind), Entity: e.Entity, Strength: share, Text: text})
		}
	}
}

// hasSimilarSize reports whether a fact is about as large as an earlier one. An unknown size is 0, and fits any other.
func hasSimilarSize(f *fact.Fact, earlier float64) bool {
	// maxFactor is a guess. It allows for another load, and for the first seconds of a fault.
	const maxFactor = 5

	return f.Size == 0 || earlier == 0 || max(f.Size/earlier, earlier/f.Size) <= maxFactor
}

// hasNewCallHarm reports whether the cause of a correction now makes harmed calls that its incident did not show. Another fault,
// in their target, then has the same effects.
func (fs *facts) hasNewCallHarm(e Example) bool {
	return len(e.OtherKeys) > 0 && slices.ContainsFunc(fs.Facts, func(f *fact.Fact) bool {
		isNew := f.Key != "" && !slices.Contains(e.Keys, f.Key) && !slices.Contains(e.OtherKeys, f.Key)
		return isNew && f.Caller == e.Entity && f.Harm > 0 && f.IsClear()
	})
}
