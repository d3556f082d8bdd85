// Package incident defines an incident: the time range, baseline, severity and impact of one fault.
package incident

import (
	"fmt"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// Incident is the period during which one fault had symptoms.
type Incident struct {
	// Window.Fault begins at the onset and ends at the last symptom.
	Window symptom.Window `json:"window"`
	// Ongoing is true if the data does not show a recovery yet.
	Ongoing  bool     `json:"ongoing"`
	Severity Severity `json:"severity"`
	Impact   Impact   `json:"impact"`
	// Episodes has the symptoms, most significant first. It is not empty.
	Episodes []symptom.Episode `json:"episodes"`
	// TelemetryLost is true if the entities send no telemetry and nothing shows a fault. Such an
	// incident has no cause.
	TelemetryLost bool `json:"telemetry_lost,omitempty"`
}

// Known is an incident found by an earlier analysis. Its time is never used as a baseline, and it
// keeps its onset when the snapshot no longer has the data of that time.
type Known struct {
	Window  symptom.Window `json:"window"`
	Ongoing bool           `json:"ongoing"`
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

// Severity classifies an incident by its harm.
type Severity string

// The severities, in increasing order.
const (
	Info     Severity = "info"
	Warning  Severity = "warning"
	Critical Severity = "critical"
)

// MaxSeverity returns the higher of two severities. Either may be empty.
func MaxSeverity(a, b Severity) Severity {
	if a == "" || b == Critical || a == Info && b == Warning {
		return b
	}
	return a
}

// Impact describes the effect of an incident. Requests are counted in the harmed entry operations or,
// without traces, in the entities that have no affected caller, so that each is counted once.
// Counts are 0 if the telemetry has none.
type Impact struct {
	// Entities has the sorted IDs of the entities with symptoms.
	Entities []string `json:"entities"`
	// Requests is the number of requests during the incident.
	Requests float64 `json:"requests"`
	// Failed is the number of failed requests in excess of the baseline error ratio.
	Failed float64 `json:"failed"`
	// Slowed is the number of requests in slow intervals.
	Slowed float64 `json:"slowed"`
	// Summary, if set, describes the harm to the entry operations.
	Summary string `json:"summary,omitempty"`
	// Series is the error ratio or the latency of the worst affected entry operation or queue or, if none
	// is harmed, of another operation. It may be nil, and must not be modified.
	Series *evidence.Series `json:"-"`
}

// String describes the impact in one sentence.
func (i Impact) String() string {
	if i.Summary != "" {
		return i.Summary
	}

	affected := fmt.Sprintf("%d services are affected", len(i.Entities))
	if len(i.Entities) == 1 {
		affected = "1 service is affected"
	}

	switch {
	case i.Failed > 0 && i.Slowed > 0:
		return fmt.Sprintf("%s; about %.0f of %.0f requests failed and up to %.0f were slow.", affected, i.Failed, i.Requests, i.Slowed)
	case i.Failed > 0:
		return fmt.Sprintf("%s; about %.0f of %.0f requests failed.", affected, i.Failed, i.Requests)
	case i.Slowed > 0:
		return fmt.Sprintf("%s; up to %.0f of %.0f requests were slow.", affected, i.Slowed, i.Requests)
	}
	return affected + "."
}
