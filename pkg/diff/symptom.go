package diff

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/identity"
	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/security/redact"
	"github.com/triflow/triflow/pkg/summary"
)

// stepOf returns the step of a row, with the given figures.
func stepOf(r *row, figures fact.Step) *fact.Step {
	figures.Name = r.step().title()

	switch {
	case r.step().isStatement():
		figures.Kind = "statement"
	case r.Role == summary.Internal:
		figures.Kind = "span"
	case r.Role == summary.Request && r.Flags&summary.Background != 0:
		figures.Kind = "job"
	default:
		figures.Kind = "route"
	}

	return &figures
}

// keyOf returns fact.Fact.Key, given the message or the metric of a fact. Corrections store keys, so they must not change.
func keyOf(f *fact.Fact, message, metric string) string {
	// keyBytes makes a key short enough to type.
	const keyBytes = 4

	parts := []string{string(f.Symptom), f.Entity, string(summary.AppendTemplate(nil, []byte(message)))}

	if f.Caller != "" {
		parts = append(parts, f.Caller)
	}
	if metric != "" {
		parts = append(parts, metric)
	}

	hash := sha256.Sum256([]byte(strings.Join(parts, "\x00")))

	return hex.EncodeToString(hash[:keyBytes])
}

// minPoolWaitSeconds separates a wait for a connection from a connection that is refused.
const minPoolWaitSeconds = 0.5

// undeliveredStatuses are the codes that a proxy or a client library sets if the server gives no answer.
var undeliveredStatuses = []string{"502", "503", "504", "UNAVAILABLE", "DEADLINE_EXCEEDED", "CANCELLED"}

// factOf returns a fact about the callee of e, or about its sender if it has none.
func (e edge) factOf(symptom fact.Symptom) *fact.Fact {
	if e.callee == nil || e.callee == e.sender {
		return &fact.Fact{Symptom: symptom, Entity: e.sender.ID()}
	}

	return &fact.Fact{Symptom: symptom, Entity: e.callee.ID(), Caller: e.sender.ID()}
}

// failureFact returns a fact with the symptom of some failed spans, of which r is the largest row.
func failureFact(r *row, meanSeconds float64) *fact.Fact {
	switch {
	case r.Role == summary.Connect && meanSeconds >= minPoolWaitSeconds:
		return &fact.Fact{Symptom: fact.PoolWait, Entity: r.sender.ID()}
	case r.callee == nil && r.isCall():
		return &fact.Fact{Symptom: fact.CallErrors, Entity: r.sender.ID(), Caller: r.sender.ID()}
	case r.callee == nil || r.callee == r.sender:
		return r.factOf(fact.OwnErrors)
	case r.Callee.Service != "":
		return r.factOf(fact.CallErrors)
	case r.Status != "" && !slices.Contains(undeliveredStatuses, r.Status):
		return r.factOf(fact.FailedCalls)
	case r.callee.IsTraced, r.Role == summary.Connect:
		return r.factOf(fact.Unanswered)
	case r.Status != "":
		return r.factOf(fact.FailedCalls)
	}

	return r.factOf(fact.CallErrors)
}

// timeFact returns a fact with the symptom of some slow spans, of which r is the largest row.
func timeFact(r *row) *fact.Fact {
	switch {
	case r.Role == summary.Connect:
		return &fact.Fact{Symptom: fact.PoolWait, Entity: r.sender.ID()}
	case r.callee == nil && r.isCall():
		return &fact.Fact{Symptom: fact.CallLatency, Entity: r.sender.ID(), Caller: r.sender.ID()}
	case r.callee == nil || r.callee == r.sender:
		return r.factOf(fact.SelfTime)
	case r.Callee.Service != "" && r.Role != summary.Send:
		return r.factOf(fact.Transit)
	}

	return r.factOf(fact.CallLatency)
}

// assignUnnamedCall gives a caller the harm of its calls that name no target.
func assignUnnamedCall(f *fact.Fact) {
	if f.Caller != f.Entity {
		return
	}

	f.Caller = ""

	if f.Symptom == fact.CallLatency {
		f.Symptom = fact.SelfTime
	} else if f.Harm > 0 {
		f.Symptom = fact.OwnErrors
	}
}

// assignShortTimeout gives a caller the harm of its calls that time out although their callee is as fast as before.
func assignShortTimeout(f *fact.Fact, caller, callee string) {
	f.Symptom = fact.ShortTimeout
	f.Entity = caller
	f.Caller = ""
	f.Callee = callee
}

// locate sets the step, the versions and the concentration of a fact from its rows of the period.
func locate(f *fact.Fact, harmed []*row, figures fact.Step, c concentration) {
	if len(groupBy(harmed, (*row).step).keys) == 1 {
		f.Step = stepOf(harmed[0], figures)
	}
	if c.entity != nil {
		f.Confined = c.entity.ID()
	}

	f.Version = c.version
	f.Replica = c.replica
	f.IsSequential = c.isSequential

	if f.Caller != "" {
		return
	}

	all := &group{}
	all.add(harmed...)

	for version, g := range groupBy(harmed, func(r *row) string { return r.Version }).all {
		if version != "" && c.version == "" && g.now.Count >= (1-dominantShare)*all.now.Count {
			f.Versions = append(f.Versions, version)
		}
	}

	slices.Sort(f.Versions)
}

// strengthOf returns the strength of the fact of a finding that harms requests.
func strengthOf(f *Finding) float64 {
	strength := saturate(f.harm, 1)
	if !f.Notable {
		strength *= factorMinor
	}

	return strength
}

// metricSymptoms has the symptom of each class of metrics with a meaning for a fault type.
var metricSymptoms = map[semantics.Class]fact.Symptom{
	semantics.Latency: fact.Latency, semantics.Errors: fact.Errors, semantics.Availability: fact.Errors, semantics.Traffic: fact.TrafficUp,
	semantics.CPU: fact.CPU, semantics.Memory: fact.Memory, semantics.Disk: fact.Disk, semantics.Network: fact.Network,
	semantics.Pool: fact.PoolWait, semantics.Lag: fact.Lag,
}

// metricFact returns the fact of a shift, without its series.
func metricFact(e *identity.Entity, s shift) *fact.Fact {
	f := &fact.Fact{
		Entity: e.ID(), Strength: (1 + s.size) / 2 * min(1, 2*relevanceOf(s.Metric, e)), IsGuessed: s.Meaning.Guessed(),
		Text: "Metrics of " + e.Label + ": " + s.describe(e) + ".",
	}
	class := s.Meaning.Class

	switch {
	case s.state != "":
		f.Symptom = fact.Symptom(s.state)
		f.Strength = 1
	case isSaturated(s.Metric, s.level):
		f.Strength = 1
	case s.Meaning.InProgress && s.level > s.usual:
		f.Symptom = fact.InProgress
	case s.Meaning.Locks:
		f.Symptom = fact.HeldLocks
	case s.Meaning.Failed:
		class = semantics.Errors
	case s.Meaning.Indirect, !s.isWorse():
		class = semantics.Unknown
	}

	// The key has the class, which is more specific than its symptom.
	f.Key = keyOf(&fact.Fact{Symptom: cmp.Or(f.Symptom, fact.Symptom(class)), Entity: f.Entity}, "", s.Name)

	isOfCallee := s.Meaning.Client && (class != semantics.Pool || f.Symptom != "")
	repeatsSpans := e.IsTraced && class == semantics.Traffic

	switch {
	case f.Symptom == fact.Unreachable, f.Symptom == fact.FailedScrapes: // as silent as an entity that stops sending
		f.Symptom = fact.Silence
	case isOfCallee, repeatsSpans && f.Symptom == "":
		f.Symptom = fact.Metric
	default:
		f.Symptom = cmp.Or(f.Symptom, metricSymptoms[class], fact.Metric)
	}

	return f
}

// seriesOf returns the points of a metric of an entity, with its credentials masked.
func seriesOf(id string, m *Metric) *evidence.Series {
	s := &evidence.Series{
		Entity: id, Source: evidence.Metrics, Name: m.Name, Unit: m.Unit, Meaning: m.Meaning, Rate: m.IsRate, Values: m.Values,
		Attributes: map[string]string{},
	}

	for key, value := range m.Attributes {
		s.Attributes[key] = redact.Attribute(key, value)
	}

	for _, t := range m.Times {
		s.Times = append(s.Times, evidence.Time(t))
	}

	return s
}
