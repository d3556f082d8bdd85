package diff

import (
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/entity"
)

// Condition is a state of an entity that no comparison of two periods can count. It is bad whatever the baseline has, or it needs
// a longer past.
type Condition struct {
	// Entity is an ID.
	Entity  string
	Symptom fact.Symptom
	// Source is fact.State or fact.History.
	Source fact.Source
	Start  int64
	// Text is one sentence, and Quote an optional log line.
	Text, Quote string
	// IsNotice is true if the condition alone pages nobody. IsHarm is true if it is to be explained, unless requests are harmed.
	IsNotice, IsHarm bool
}

const (
	// noticeStrength is the strength of a bad state that pages nobody.
	noticeStrength = 0.5
	// stoppedStrength is the strength of the silence of a service whose requests have stopped. They may also hang.
	stoppedStrength = 0.6
	// maxStateLead is how long before a period the condition of an entity that is not affected may begin and still explain it.
	// Large systems always have some chronic states.
	maxStateLead = 15 * time.Minute
)

// reportConditions adds the conditions of the affected entities, and the conditions that may explain their harm.
func (c *comparison) reportConditions() {
	hasTracedHarm := c.hasTracedHarm()

	for _, condition := range c.Conditions {
		if !c.isRelevant(condition) {
			continue
		}

		f := &fact.Fact{
			Source: condition.Source, Symptom: condition.Symptom, Entity: condition.Entity, Strength: 1,
			Onset: evidence.Time(condition.Start), Text: condition.Text, Quote: condition.Quote,
		}

		if condition.IsHarm && !hasTracedHarm {
			f.Harm = 1
		}

		switch {
		case condition.IsNotice && condition.Source == fact.State:
			f.Strength = noticeStrength
		case f.Symptom == fact.Silence && c.sendsMetrics(f.Entity): // it runs
			f.Symptom = fact.TrafficDown
		case f.Symptom == fact.Silence:
			f.Strength = stoppedStrength
		}

		isRepeated := func(other *fact.Fact) bool {
			return other.Source == f.Source && other.Symptom == f.Symptom && other.Entity == f.Entity && other.Harm >= f.Harm
		}

		if !c.has(isRepeated) {
			c.facts = append(c.facts, f)
		}
	}
}

// sendsMetrics reports whether an entity has sent metrics in the period.
func (c *comparison) sendsMetrics(id string) bool {
	return slices.ContainsFunc(c.Senders, func(s Sender) bool {
		return s.Signal == entity.Metrics && slices.ContainsFunc(s.Windows, c.Period.Contains) && c.table.Sender(s.Service.ID(), s.Replica()).ID() == id
	})
}

// isRelevant reports whether a known relation or the time connects a condition with the affected entities.
func (c *comparison) isRelevant(condition Condition) bool {
	lead := time.Duration(c.Period.Start-condition.Start) * time.Millisecond
	if lead > maxStateLead {
		return false
	}
	if lead <= evidence.MaxSpread || c.isAffected(condition.Entity) {
		return true
	}

	return slices.ContainsFunc(c.Affected, func(id string) bool { return slices.Contains(c.dependenciesOf(id), condition.Entity) })
}
