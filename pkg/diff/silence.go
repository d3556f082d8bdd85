package diff

import (
	"slices"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/identity"
)

// The strengths of a silence that nothing else confirms. They are guesses.
const (
	// harmlessSilenceStrength makes the silence a hint instead of a symptom.
	harmlessSilenceStrength = 0.2
	// coincidentSilenceStrength applies if the harm of a caller began at the same time. The two services are then about tied.
	coincidentSilenceStrength = 0.5
)

// judgeSilence limits the fact of a pause in a signal to what its witnesses show. The facts of harm must have been counted.
func (c *comparison) judgeSilence(silence *fact.Fact, a *activity, signal entity.Signal) {
	isOfReplica := silence.Replica != ""
	isNamed := slices.Contains(c.Affected, silence.Entity)

	switch {
	case signal == entity.Traces && !c.isUnanswered(silence.Entity) && !(isOfReplica && c.lacksRequestsOf(a.entity, silence.Replica)):
		// The replica may only be idle.
		silence.Symptom = fact.TrafficDown
		silence.Strength = min(silence.Strength, harmlessSilenceStrength)
		silence.Confined = ""
	case !isOfReplica, isNamed, a.entity.Kind != "", c.showsHarm(silence.Entity): // the replicas of a store are not interchangeable
	case !a.entity.IsTraced && c.coincidesWithHarmOfCaller(silence):
		silence.Strength = min(silence.Strength, coincidentSilenceStrength)
	default: // the service continues without harm, as after a scale-down
		silence.Strength = min(silence.Strength, harmlessSilenceStrength)
	}
}

// isUnanswered reports whether calls to an entity get no answer.
func (c *comparison) isUnanswered(id string) bool {
	return c.has(func(f *fact.Fact) bool {
		return f.Entity == id && (f.Symptom == fact.Unanswered || f.Caller != "" && fact.IsUnreachable(f.Quote))
	})
}

// lacksRequestsOf reports whether the other replicas of a service have not taken over the requests of one replica.
func (c *comparison) lacksRequestsOf(e *identity.Entity, replica string) bool {
	all := groupBy(c.requests, (*row).edgeKey).get(edge{sender: e})
	own := all.where(func(r *row) bool { return r.Replica == replica })

	scale := c.scale() * c.settledShare()
	expected := all.before.Count * scale

	return all.now.Count < expected-own.before.Count*scale/2 && surprise(all.now.Count, expected) <= -minSurprise
}

// showsHarm reports whether the work of a service or the calls to it are harmed, it is in a bad state, or an error names it.
func (c *comparison) showsHarm(id string) bool {
	return c.has(func(f *fact.Fact) bool {
		isHarm := f.Harm > 0 || f.Source == fact.State || f.Symptom == fact.Errors
		return f.Entity == id && isHarm || slices.Contains(f.Mentions, id)
	})
}

// coincidesWithHarmOfCaller reports whether the harm of a caller began with a silence. Only spans would show whether its calls to
// the silent replica are harmed.
func (c *comparison) coincidesWithHarmOfCaller(silence *fact.Fact) bool {
	return c.has(func(f *fact.Fact) bool {
		beginsTogether := f.Harm > 0 && f.Onset.Sub(silence.Onset).Abs() <= evidence.MaxSpread
		return beginsTogether && slices.Contains(c.dependenciesOf(f.Entity), silence.Entity)
	})
}
