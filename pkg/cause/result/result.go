// Package result defines the diagnosis of an incident. Each of the five questions adds its answer to one.
package result

import (
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/cause"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/kube"
)

const (
	// LikelyConfidence is the probability from which a cause is likely.
	LikelyConfidence = 0.9
	// LeadingConfidence is the probability from which a cause is more probable than all others together. The default playbooks
	// propose a plan from it.
	LeadingConfidence = 0.5
	// DoubtedConfidence is the confidence of a cause that has evidence both for and against it beyond the ranking.
	DoubtedConfidence = 0.85
	// DirectConfidence is that of a cause whose own system reports the fault.
	DirectConfidence = 0.95
	// MaxConfidence allows for faults that no model describes.
	MaxConfidence = 0.98
)

// Verdict summarizes how well the evidence supports the first cause.
type Verdict string

// The verdicts.
const (
	Confirmed    Verdict = "confirmed"
	Likely       Verdict = "likely"
	Inconclusive Verdict = "inconclusive"
)

// Diagnosis explains the symptoms of one window. Entities are identified by their IDs.
type Diagnosis struct {
	Window  evidence.Window
	Verdict Verdict
	// Title, if set, says what is known although there are no causes.
	Title string `json:",omitempty"`
	// Causes has at most one element per entity, most probable first. The confidences sum to at most
	// 1. It is empty if there are no symptoms.
	Causes []Cause
	// Rejected lists plausible alternatives that the evidence does not support.
	Rejected []Rejection
	// Changes lists the changes near the start of the fault, by time.
	Changes []Change
	// Facts is the input of the ranking.
	Facts cause.Input `json:"-"`
	// Charts is sorted by descending harm.
	Charts []Chart `json:"-"`
}

// Chart shows the failed share or the mean duration of the requests whose harm arises in one entity.
type Chart struct {
	Owner  string          `json:"owner"`
	Series evidence.Series `json:"series"`
	// UsualSeconds is the mean duration without the fault, or 0 if it is unknown.
	UsualSeconds float64 `json:"usualSeconds,omitempty"`
}

// Unconfirmed returns d with circumstantial causes, and so with the verdict Likely at most.
func (d Diagnosis) Unconfirmed() Diagnosis {
	if d.Verdict == Confirmed {
		d.Verdict = Likely
	}

	d.Causes = slices.Clone(d.Causes)
	for i := range d.Causes {
		d.Causes[i].IsCircumstantial = true
	}
	return d
}

// Reassessed returns d with the verdict that follows from the confidence of its first cause. The other causes
// share at most the remaining probability.
func (d Diagnosis) Reassessed() Diagnosis {
	d.Causes = slices.Clone(d.Causes)
	d.Verdict = d.Causes[0].Verdict()

	remaining := 1.0
	for i := range d.Causes {
		c := &d.Causes[i]
		c.Confidence = min(c.Confidence, remaining, d.Causes[0].Confidence)
		c.Tied = c.Tied && d.Causes[0].Tied
		remaining -= c.Confidence
	}
	return d
}

// Cause is an entity and its fault type.
type Cause struct {
	Entity string
	Kind   knowledge.Kind
	// Mechanism is the way in which a bad deploy, configuration, instance or node fails, such as
	// knowledge.SlowCode. For other types it equals Kind.
	Mechanism knowledge.Kind
	// Instances, Version and Node are set if the fault is confined to them. A bad deploy has no
	// Instances if telemetry shows which instances run its Version.
	Instances     []string
	Version, Node string
	// Object and Field are the Kubernetes object at fault and the path of its field, and Problem is what is wrong
	// with it. Each may be empty.
	Object  kube.Object `json:",omitzero"`
	Field   string      `json:",omitempty"`
	Problem kube.Reason `json:",omitempty"`
	// IsObjectGuessed is true if nothing shows that the harmed requests depend on Object.
	IsObjectGuessed bool `json:",omitempty"`
	// Candidates has the fields that the evidence does not distinguish, if there are several. Field is then empty.
	Candidates []ObjectField `json:",omitempty"`
	// Confidence is the probability that Entity is the cause.
	Confidence float64
	// IsCircumstantial is true if the cause lacks a witness, and so cannot be confirmed.
	IsCircumstantial bool `json:",omitempty"`
	// Tied is true for the leading causes if the evidence does not distinguish them.
	Tied bool
	// Title states the harm, as in "Calls from web to payment fail". Explanation gives the fault type and the main evidence.
	Title, Explanation string
	// Label states the fault in a few words, as in "payment is down".
	Label string `json:",omitempty"`
	// Evidence has a few observations of distinct kinds, the defining ones first.
	Evidence []fact.Fact
	// ErrorText is a typical error message, if there is one.
	ErrorText string
	// Why leads from the most visible symptom to the cause in at most five steps.
	Why []Step
	// Path is the propagation path from Entity to the outermost affected entity, including both.
	Path []string
	// Affected lists the entities whose symptoms the cause explains, including Entity, sorted.
	Affected []string
	// NextSteps suggests checks and mitigations.
	NextSteps []knowledge.Step
	// HarmShare states the part of the harm that the request ledger charges to its owner, if it does.
	HarmShare string `json:",omitempty"`
	// Cohort is set if the harm is confined to the requests with one attribute value.
	Cohort *Cohort `json:",omitempty"`
	// NoCohortReason is set instead if traces were examined.
	NoCohortReason string `json:",omitempty"`
	// OtherSuspect is another entity to which the fault may belong, such as a dependency that failed first.
	OtherSuspect string `json:",omitempty"`
	// Cluster is set if the fault is confined to one Kubernetes cluster.
	Cluster string `json:",omitempty"`
	// Frame is the application code in which the error arose, if a stack trace shows it.
	Frame string `json:",omitempty"`
	// Hotspot is set if one part of the cause has most of the harm.
	Hotspot *Hotspot `json:",omitempty"`
	// Witnesses has the evidence on which the verdict rests.
	Witnesses []Witness `json:",omitempty"`
	// MissingWitness is the check or the telemetry that would confirm the cause. It is also one of NextSteps.
	MissingWitness string `json:",omitempty"`
}

// ObjectField is a field of a Kubernetes object. Path is empty for the whole object.
type ObjectField struct {
	Object kube.Object
	Path   string
}

// Hotspot is the statement, route, job or internal span that has most of the harm, or the source of added load.
type Hotspot struct {
	// Kind is a value of fact.Step.Kind, or SourceHotspot.
	Kind, Name string
	// Description names it in one sentence.
	Description string
	// Before and During are the mean self times of a slow call, or 0.
	Before, During time.Duration
	// Calls counts the calls in the period of the facts, and Harmed a part of them.
	Calls, Harmed int
}

// SourceHotspot is the kind of a Hotspot that sends added load.
const SourceHotspot = "source"

// WitnessKind is the type of a Witness.
type WitnessKind string

// The kinds of witnesses. A cause of harmed requests is confirmed by its charge and one of the others.
const (
	// ChargeWitness means that the harmed requests lead to the cause.
	ChargeWitness WitnessKind = "charge"
	// ControlWitness means that other calls work at the same time, which rules out another cause.
	ControlWitness WitnessKind = "control"
	// StateWitness is a state, metric, log or response of the cause itself.
	StateWitness WitnessKind = "state"
)

// Witness is a piece of evidence for a cause.
type Witness struct {
	Kind      WitnessKind
	Statement string
}

// LacksWitness limits c to a likely cause, and makes a check its last next step.
func (c *Cause) LacksWitness(check string) {
	c.IsCircumstantial = true
	c.MissingWitness = check
	c.NextSteps = append(slices.Clip(c.NextSteps), knowledge.Step{View: knowledge.SignalsView, Text: check})
}

// Leads reports whether c is more probable than all other causes together, and is not tied.
func (c *Cause) Leads() bool { return !c.Tied && c.Confidence >= LeadingConfidence }

// Verdict returns the verdict of a diagnosis whose first cause is c.
func (c *Cause) Verdict() Verdict {
	switch {
	case c.Tied || c.Confidence < LikelyConfidence:
		return Inconclusive
	case c.IsCircumstantial || c.Kind == knowledge.Unknown:
		return Likely
	}
	return Confirmed
}

// Cohort is the set of requests in which a service has one of a few attribute values.
type Cohort struct {
	// Value joins the Values with "or". A second attribute that narrows the cohort is only in Statement and the counts.
	Entity, Key, Value string
	Values             []string
	// The counts are estimated from sampled traces. The other requests are those of the same entry.
	Harmed, Requests           float64
	OtherHarmed, OtherRequests float64
	// Statement has the counts in one sentence, and Condition the attributes in it.
	Statement string
	Condition string `json:",omitempty"`
}

// Step is one level of a 5-Why chain. No two steps of a chain have the same evidence.
type Step struct {
	Question, Answer string
	Entity           string
	Evidence         fact.Fact
}

// Rejection is an alternative cause with the reason why it was rejected.
type Rejection struct {
	Entity string
	Kind   knowledge.Kind
	Reason string
}

// Change is a change with an assessment of its part in the fault.
type Change struct {
	evidence.Change
	// Implicated is true if the change is evidence for the first cause.
	Implicated bool
	Assessment string
	// OtherEdits has the other edits of a release, and those that follow from the edit of the change.
	OtherEdits []evidence.Edit `json:",omitempty"`
}
