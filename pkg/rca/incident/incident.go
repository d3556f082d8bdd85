// Package incident defines an incident: the time range, baseline, severity and impact of one fault.
package incident

import (
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
)

// Incident is the period during which one fault had symptoms.
type Incident struct {
	// Window.Fault begins at the onset and ends at the last symptom.
	Window evidence.Window `json:"window"`
	// Ongoing is true if the data does not show a recovery yet.
	Ongoing  bool     `json:"ongoing"`
	Severity Severity `json:"severity"`
	Impact   Impact   `json:"impact"`
	// Episodes has the harms and their symptoms, most significant first. It is not empty.
	Episodes []Episode `json:"episodes"`
	// Title and Detected are set by the detectors that can state their harm, and know when live data shows it.
	Title    string        `json:"-"`
	Detected evidence.Time `json:"-"`
	// Log is the template of a new error log, or is empty.
	Log string `json:"-"`
	// Returned is the last time at which the harm returned after a pause, or 0.
	Returned evidence.Time `json:"-"`
	// Operations has the harmed entry operations, once for each harm. See Harmed.
	Operations []Operation `json:"-"`
	// Chronic is true if the operations have failed since they were first seen.
	Chronic bool `json:"chronic,omitempty"`
	// Adopted is true if the incident did not recover, but ended because its level became the usual one.
	Adopted bool `json:"adopted,omitempty"`
	// TelemetryLost is true if the entities send no telemetry and nothing shows a fault. Such an
	// incident has no cause.
	TelemetryLost bool `json:"telemetry_lost,omitempty"`
}

// Operation is the harm to an entry operation or, if Name is empty, to an entity.
type Operation struct {
	Entity, Name string
	Severity     Severity
	// Summary states the figures, if there are any.
	Summary string
}

// AddOperation adds the operation of a harm that has the given severity.
func (i *Incident) AddOperation(h harm.Harm, severity harm.Severity) {
	op := Operation{Entity: h.Entry.Entity, Name: h.Entry.Operation, Severity: Severity(severity.String())}
	if h.IsMeasured() {
		op.Summary = describe(h)
	}

	i.Operations = append(i.Operations, op)
}

// Harmed returns i.Operations or, if no request shows the harm, the entities with symptoms.
func (i *Incident) Harmed() []Operation {
	if len(i.Operations) > 0 {
		return i.Operations
	}

	var entities []Operation
	for _, id := range i.Impact.Entities {
		entities = append(entities, Operation{Entity: id, Severity: i.Severity})
	}
	return entities
}

// Known is an incident found by an earlier analysis. Its time is no baseline for the entities that it
// affects, and it keeps its onset when the snapshot no longer has the data of that time.
type Known struct {
	Window  evidence.Window `json:"window"`
	Ongoing bool            `json:"ongoing"`
	// Entities has the IDs of the entities with symptoms. If it is empty, the incident affects all entities.
	Entities []string `json:"entities,omitempty"`
	// Dismissed, if set, is the time at which a user resolved the incident. New symptoms after it form
	// another incident even if they have the same cause.
	Dismissed evidence.Time `json:"dismissed,omitempty"`
}

// Until returns the time of k. An ongoing incident lasts at least until t.
func (k Known) Until(t evidence.Time) evidence.Range {
	r := k.Window.Fault
	if k.Ongoing {
		r.End = max(r.End, t)
	}
	return r
}

// Dismissals returns the incidents that a user resolved.
func Dismissals(known []Known) (dismissed []Known) {
	for _, k := range known {
		if k.Dismissed != 0 {
			dismissed = append(dismissed, k)
		}
	}
	return dismissed
}

// BeganAt reports whether k has one of the entities, and its onset is within a tolerance of a time.
func (k Known) BeganAt(onset evidence.Time, tolerance time.Duration, entities ...string) bool {
	return k.Window.Fault.Start.Sub(onset).Abs() <= tolerance && slices.ContainsFunc(entities, k.Has)
}

// WasDismissed reports whether a user resolved the incident that began at the start of a period during that period.
// The other arguments are those of Known.BeganAt.
func WasDismissed(known []Known, period evidence.Range, tolerance time.Duration, entities ...string) bool {
	return slices.ContainsFunc(known, func(k Known) bool {
		return period.Contains(k.Dismissed) && k.BeganAt(period.Start, tolerance, entities...)
	})
}

// Has reports whether an entity had symptoms in k. The caller of an unidentified dependency stands for that.
func (k Known) Has(id string) bool {
	return len(k.Entities) == 0 || slices.Contains(k.Entities, entity.Identified(id))
}

// Severity classifies an incident by its harm.
type Severity string

// The severities, in increasing order.
const (
	Info     Severity = "info"
	Warning  Severity = "warning"
	Critical Severity = "critical"
)

// Level returns s as a number.
func (s Severity) Level() harm.Severity {
	return harm.Severity(max(0, slices.Index([]Severity{Info, Warning, Critical}, s)))
}

// MaxSeverity returns the higher of two severities. Either may be empty.
func MaxSeverity(a, b Severity) Severity {
	if a == "" || b == Critical || a == Info && b == Warning {
		return b
	}
	return a
}

// Episode is a period during which a symptom was present.
type Episode struct {
	Kind   fact.Symptom
	Entity string
	Peer   string
	// Harm, if set, is the kind of harm to the entry Operation of Entity. Peer is then its owner.
	Harm, Operation string `json:",omitempty"`
	Range           evidence.Range
	// Ongoing is true if no later data shows a recovery.
	Ongoing bool
	// Minor is true if Harm is set and has the lowest severity.
	Minor bool `json:",omitempty"`
}
