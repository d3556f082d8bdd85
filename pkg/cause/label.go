package cause

import (
	"cmp"
	"maps"
	"slices"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/stats/bayesnet"
)

const (
	// leak is the probability of a symptom that a fault type does not list.
	leak = 0.05
	// minLabelShare is the part of the harm of an entity below which a fact does not determine its fault type.
	minLabelShare = 0.2
)

// Label is the fault type of a candidate. It selects advice and playbooks.
type Label struct {
	// Mechanism is the way in which the entity fails. It is the type knowledge.Unknown if no other has its symptoms.
	Mechanism *knowledge.Fault
	// Trigger is the origin of that fault, such as a deploy, or nil.
	Trigger *knowledge.Fault
	// Symptom is the symptom that defines Mechanism, or nil.
	Symptom *knowledge.Symptom
	// Defining has the facts that Mechanism requires, and TriggerFact the fact that Trigger requires.
	Defining    []*fact.Fact
	TriggerFact *fact.Fact
}

// symptoms has the strongest fact for each symptom of an entity.
type symptoms map[fact.Symptom]*fact.Fact

func (s symptoms) add(kind fact.Symptom, f *fact.Fact) {
	if s[kind] == nil || f.Strength > s[kind].Strength {
		s[kind] = f
	}
}

// label returns the fault type that fits the symptoms of a candidate best.
func (fs *facts) label(c *Candidate) Label {
	base := fs.model.Knowledge
	present := fs.symptomsOf(c)

	var mechanisms, triggers []*knowledge.Fault

	for _, f := range base.Faults {
		switch {
		case !f.AppliesTo(cmp.Or(fs.Entities[c.Entity].Kind, evidence.Service)), !present.allow(f):
		case f.Trigger:
			triggers = append(triggers, f)
		default:
			mechanisms = append(mechanisms, f)
		}
	}

	l := Label{Mechanism: cmp.Or(fs.mostProbable(c.Entity, mechanisms, present), base.Fault(knowledge.Unknown))}

	for _, kind := range present.defining(l.Mechanism) {
		l.Symptom = cmp.Or(l.Symptom, base.Symptom(kind))
		l.Defining = append(l.Defining, present[kind])
	}

	if l.Trigger = fs.mostProbable(c.Entity, triggers, present); l.Trigger != nil {
		l.TriggerFact = present[present.defining(l.Trigger)[0]]
	}

	for _, f := range c.Facts {
		stated := base.Fault(knowledge.Kind(f.Symptom))

		// A change or a replica of the earlier incident says nothing about this one.
		if f.Source == fact.Correction && stated != nil && !stated.Trigger && stated.Kind != knowledge.Unknown {
			l = Label{Mechanism: stated}
		}
	}

	return l
}

// symptomsOf returns the clear symptoms of a candidate, and the symptoms that the knowledge base finds in their texts and metrics.
func (fs *facts) symptomsOf(c *Candidate) symptoms {
	present := symptoms{}
	ownShare := fs.shareOf(func(f *fact.Fact) bool { return f.Entity == c.Entity })
	callShare := fs.shareOf(func(f *fact.Fact) bool { return f.Caller == c.Entity })
	timeoutShare := fs.shareOf(func(f *fact.Fact) bool { return f.Entity == c.Entity && f.Symptom == fact.ShortTimeout })

	for _, f := range fs.Facts {
		kind := f.Symptom
		isSame := func(other *fact.Fact) bool { return other.Entity == f.Entity && other.Symptom == f.Symptom }
		isRetry := kind == fact.MoreCalls && timeoutShare > 0 // the timeouts have the harm of the retries
		isMinor := f.Harm > 0 && !isRetry && fs.shareOf(isSame) < minLabelShare*max(ownShare, callShare)

		switch {
		case !f.IsClear(), isMinor, kind == fact.Working:
			continue
		case f.Entity == c.Entity:
		case f.Caller == c.Entity && f.Harm > 0 && callShare > ownShare:
			kind = asCaller(f)
		case kind == fact.TrafficUp && f.Caller == "" && fs.hasSlowCalls(f.Entity, c.Entity): // a store has no requests of its own
		case slices.Contains(f.Mentions, c.Entity):
			kind = fact.CallErrors
		default:
			continue
		}

		// A dependency that gives a reason is running.
		dependency := fs.Entities[c.Entity].Kind
		if kind == fact.CallErrors && f.IsAnswered() && (dependency == evidence.Database || dependency == evidence.External) {
			kind = fact.FailedCalls
		}

		if kind == fact.Unanswered && fs.isBlockedButRunning(f) {
			kind = fact.Unfinished
		}

		if kind == fact.CallLatency || kind == fact.Transit {
			kind = fs.symptomOfSlowCalls(f)
		}

		// Every fault has error logs, so only their texts tell its type, unless they are all of its harm.
		if f.Source != fact.Logs || f.Entity != c.Entity || f.Harm > 0 {
			present.add(kind, f)
		}

		if f.Confined == c.Entity && f.Replica != "" {
			present.add(fact.SomeInstances, f)
		}

		for _, s := range fs.model.Knowledge.Symptoms {
			matches := func(text string) bool { return text != "" && s.Text.MatchString(text) }
			hasText := s.Text != nil && s.Severity == "" && (matches(f.Quote) || matches(f.Status))
			hasMetric := s.Metric != nil && f.Series != nil && s.Metric.MatchString(f.Series.Name)

			if hasText || hasMetric {
				present.add(s.Name, f)
			}
		}
	}

	return present
}

// isBlockedButRunning reports whether unanswered calls only wait for a service that still sends its metrics. It is not down.
func (fs *facts) isBlockedButRunning(calls *fact.Fact) bool {
	isDown := func(f *fact.Fact) bool {
		return f.Entity == calls.Entity && f.IsClear() && (f.Symptom == fact.Silence && f.Source == fact.Metrics || f.Source == fact.State)
	}

	return calls.Hangs() && fs.Entities[calls.Entity].SendsMetrics && !slices.ContainsFunc(fs.Facts, isDown)
}

// symptomOfSlowCalls returns the symptom of slow calls. If their target has stopped sending telemetry, their time is no queueing.
// They are then unanswered if their caller gives up. Otherwise only the telemetry may be missing.
func (fs *facts) symptomOfSlowCalls(slow *fact.Fact) fact.Symptom {
	ofTarget := fs.where(func(f *fact.Fact) bool { return f.Entity == slow.Entity && f.IsClear() })
	isSilence := func(f *fact.Fact) bool {
		return f.Source == fact.Metrics && f.Symptom == fact.Silence && f.Replica == ""
	}

	switch {
	case !slices.ContainsFunc(ofTarget, isSilence):
		return slow.Symptom
	case slices.ContainsFunc(ofTarget, (*fact.Fact).Hangs):
		return fact.Unanswered
	}

	return fact.CallLatency
}

// hasSlowCalls reports whether the delays of the calls from a service to an entity without spans have a relevant part of the harm.
func (fs *facts) hasSlowCalls(caller, callee string) bool {
	isSlowCall := func(f *fact.Fact) bool {
		return f.Entity == callee && f.Caller == caller && f.Symptom == fact.CallLatency
	}
	return !fs.Entities[callee].IsTraced && fs.shareOf(isSlowCall) >= minLabelShare
}

// asCaller returns the symptom that a caller has if it is the cause of its own harmed calls.
func asCaller(f *fact.Fact) fact.Symptom {
	if f.Symptom == fact.CallLatency || f.Symptom == fact.Transit {
		return fact.Latency
	}

	return fact.Errors
}

// allow reports whether s has a symptom of each group that a fault type requires, and none that contradicts it.
func (s symptoms) allow(f *knowledge.Fault) bool {
	isPresent := func(kind fact.Symptom) bool { return s[kind] != nil }

	for _, group := range f.Required {
		if !slices.ContainsFunc(group, isPresent) {
			return false
		}
	}

	return len(f.Required) > 0 && !slices.ContainsFunc(f.Contradicting, isPresent)
}

// defining returns the symptoms that a fault type requires and s has, in the order of the knowledge base.
func (s symptoms) defining(f *knowledge.Fault) []fact.Symptom {
	return slices.DeleteFunc(slices.Concat(f.Required...), func(kind fact.Symptom) bool { return s[kind] == nil })
}

// specificity is 0 for a fault type that only spans or general metrics define. A text, a metric name or a bad state says
// more, and a type that a user has defined says most.
func (fs *facts) specificity(f *knowledge.Fault, present symptoms) int {
	for _, kind := range present.defining(f) {
		if s := fs.model.Knowledge.Symptom(kind); s.Text == nil && s.Metric == nil && s.Severity == "" {
			continue
		}

		if knowledge.Default().Fault(f.Kind) == nil {
			return 2
		}
		return 1
	}

	return 0
}

// mostProbable chooses among the most specific of some fault types, or returns nil if there are none. In its network, the type is
// the parent of each symptom.
func (fs *facts) mostProbable(id string, faults []*knowledge.Fault, present symptoms) *knowledge.Fault {
	if len(faults) == 0 {
		return nil
	}

	highest := 0
	for _, f := range faults {
		highest = max(highest, fs.specificity(f, present))
	}

	faults = slices.DeleteFunc(faults, func(f *knowledge.Fault) bool { return fs.specificity(f, present) < highest })

	var total float64
	for _, f := range faults {
		total += f.Prior
	}

	var prior, seen []float64

	for _, f := range faults {
		prior = append(prior, f.Prior/total)
		seen = append(seen, fs.model.timesSeen(func(entity string, kind knowledge.Kind) bool { return entity == id && kind == f.Kind }))
	}

	var network bayesnet.Network

	faultType := must(network.Add(nil, [][]float64{bayesnet.Estimate(prior, 1, seen)}))
	observed := bayesnet.Evidence{}

	for _, kind := range slices.Sorted(maps.Keys(present)) {
		var table [][]float64
		for _, f := range faults {
			table = append(table, bernoulli(cmp.Or(f.Expected[kind], leak)))
		}

		observed[must(network.Add([]bayesnet.Variable{faultType}, table))] = bernoulli(present[kind].Strength)
	}

	probabilities := must(network.Posterior(faultType, observed))

	return faults[slices.Index(probabilities, slices.Max(probabilities))]
}
