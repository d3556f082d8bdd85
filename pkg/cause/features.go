package cause

import (
	"slices"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
)

// feature is one kind of evidence for or against a cause. Its weight is in weights.json.
type feature struct {
	name  string
	score func(*facts, scores)
}

// features is fitted by "make fit", which also prints what each feature is worth. See docs/testing.md.
var features = []feature{
	{"graph", graph},
	{"failed_calls", harmIn(fact.CallErrors, fact.FailedCalls, fact.Unanswered)},
	{"slow_calls", harmIn(fact.CallLatency, fact.Transit)},
	{"store", harmOf(isStore)},
	{"untraced", harmOf(isUntraced)},
	{"down", down},
	{"changes", changes},
	{"resources", strongest(isOfResources)},
	{"logs", logs},
	{"store_logs", strongest(isLogOfStore)},
	{"store_metrics", strongest(isMetricOfStore)},
	{"mentioned", mentioned},
	{"mentions_other", mentionsOther},
	{"corrections", corrections},
	{"candidate", candidate},
}

// candidate makes each entity a candidate that has a part of the harm or makes harmed calls, or that has any other relevant fact. Its
// weight compares a candidate with a cause that no fact shows.
func candidate(fs *facts, s scores) {
	for _, f := range fs.Facts {
		if f.Symptom != fact.Working && max(fs.shares[f], f.Strength*fs.reach(f.Entity)) >= minScore {
			s.add(f.Entity, 1, f)
		}
		if f.Caller != "" && fs.shares[f] >= minScore {
			s.add(f.Caller, 1, f)
		}

		for _, id := range f.Mentions {
			s.add(id, 1)
		}
	}
}

// harmIn returns a feature that scores the share of all harm that an entity has in some symptoms.
func harmIn(symptoms ...fact.Symptom) func(*facts, scores) {
	return func(fs *facts, s scores) {
		for _, f := range fs.Facts {
			if slices.Contains(symptoms, f.Symptom) {
				s.add(f.Entity, fs.shares[f], f)
			}
		}
	}
}

// harmOf returns a feature that scores the share of all harm that an entity of some kind has.
func harmOf(selects func(Entity) bool) func(*facts, scores) {
	return func(fs *facts, s scores) {
		for _, f := range fs.Facts {
			if selects(fs.Entities[f.Entity]) {
				s.add(f.Entity, fs.shares[f], f)
			}
		}
	}
}

func isStore(e Entity) bool { return e.Kind == evidence.Database }

func isUntraced(e Entity) bool { return !e.IsTraced }

// strongest returns a feature that scores the strongest selected fact of an entity, by how much that entity has to do with the harm.
func strongest(selects func(*facts, *fact.Fact) bool) func(*facts, scores) {
	return func(fs *facts, s scores) {
		for _, f := range fs.Facts {
			if selects(fs, f) {
				s.raise(f.Entity, f.Strength*fs.reach(f.Entity), f)
			}
		}
	}
}

func isOfResources(_ *facts, f *fact.Fact) bool {
	return slices.Contains([]fact.Symptom{fact.CPU, fact.Memory, fact.Disk, fact.Network}, f.Symptom)
}

func isLogOfStore(fs *facts, f *fact.Fact) bool {
	return f.Source == fact.Logs && isStore(fs.Entities[f.Entity])
}

func isMetricOfStore(fs *facts, f *fact.Fact) bool {
	return f.Source == fact.Metrics && f.Series != nil && f.Caller == "" && isStore(fs.Entities[f.Entity])
}

// mentioned scores an entity whose address is in an error.
func mentioned(fs *facts, s scores) {
	for _, f := range fs.Facts {
		for _, id := range f.Mentions {
			s.raise(id, f.Strength, f)
		}
	}
}

// mentionsOther scores an entity whose own errors have the address of another entity. That address may be wrong.
func mentionsOther(fs *facts, s scores) {
	for _, f := range fs.Facts {
		if len(f.Mentions) > 0 && f.Caller == "" {
			s.raise(f.Entity, f.Strength)
		}
	}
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
	return silence.Harm > 0 && slices.ContainsFunc(fs.Facts, func(f *fact.Fact) bool {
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

// repeatsSpans is the factor for the logs of an entity whose harm the spans show too.
const repeatsSpans = 0.3

// logs scores new error logs, unless their sender blames another entity. A store also logs the errors that its callers have caused.
func logs(fs *facts, s scores) {
	for _, f := range fs.Facts {
		blamesOther := func(other *fact.Fact) bool {
			return other.Entity == f.Entity && other.IsClear() && (len(other.Mentions) > 0 || fs.reportsOthers(other))
		}
		if f.Source != fact.Logs || slices.ContainsFunc(fs.Facts, blamesOther) {
			continue
		}

		value := f.Strength * fs.reach(f.Entity)
		if fs.Entities[f.Entity].IsTraced || len(fs.harmedCallers(f.Entity)) > 0 {
			value *= repeatsSpans
		}

		s.raise(f.Entity, value, f)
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

// harmedCallers returns the entities whose calls to an entity are harmed.
func (fs *facts) harmedCallers(id string) (callers []string) {
	for _, f := range fs.Facts {
		if f.Entity == id && f.Caller != "" && !slices.Contains(callers, f.Caller) && fs.hasHarmedCalls(f.Caller, id) {
			callers = append(callers, f.Caller)
		}
	}

	return callers
}
