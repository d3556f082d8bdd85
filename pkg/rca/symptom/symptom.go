// Package symptom defines the observations that the analysis of series, traces and logs passes to
// incident detection and ranking.
package symptom

import (
	"fmt"
	"slices"

	"github.com/triflow/triflow/pkg/rca/evidence"
)

// Kind names a symptom. The knowledge base refers to symptoms by these names.
type Kind string

// Symptoms of an entity.
const (
	Latency      Kind = "latency"
	Errors       Kind = "errors"
	TrafficUp    Kind = "traffic_up"
	TrafficDown  Kind = "traffic_down"
	Silence      Kind = "silence"
	SelfTime     Kind = "self_time"
	OwnErrors    Kind = "own_errors"
	CPU          Kind = "cpu"
	Memory       Kind = "memory"
	Disk         Kind = "disk"
	Lag          Kind = "lag"
	Metric       Kind = "metric" // a metric of no known class deviates
	ErrorLogs    Kind = "error_logs"
	CriticalPath Kind = "critical_path" // the entity accounts for the added latency of traces
	ErrorOrigin  Kind = "error_origin"  // the deepest failed spans of traces are in the entity
	CodePath     Kind = "code_path"     // requests first diverge from their usual spans or logs here
	Network      Kind = "network"       // packet loss, retransmissions or round-trip time
	LostContext  Kind = "lost_context"  // the callees of the entity start new traces
)

// Symptoms of the calls from Observation.Entity to Observation.Peer.
const (
	CallLatency Kind = "call_latency"
	CallErrors  Kind = "call_errors"
	Transit     Kind = "transit"
	PoolWait    Kind = "pool_wait"
	Unanswered  Kind = "unanswered" // calls fail without a span from the peer
	Retries     Kind = "retries"    // requests repeat failed calls
)

// States that the analysis treats specially. The knowledge base defines the others.
const (
	// Stopped means that an entity was scaled to zero, finished, drained or suspended. It explains silence.
	Stopped Kind = "stopped"
	// NodeNotReady explains the states of the services on a node.
	NodeNotReady Kind = "node_not_ready"
	// FailedScrapes is expected of a stopped entity, as NodeNotReady is.
	FailedScrapes Kind = "failed_scrapes"
	// FailedJob and MissedJob are expected of a suspended CronJob.
	FailedJob Kind = "failed_job"
	MissedJob Kind = "missed_job"
	// Unreachable means that an exporter cannot connect to the system that it monitors.
	Unreachable Kind = "unreachable"
)

// Window is the time of a suspected fault and the normal time to compare it with.
type Window struct {
	Fault evidence.Range `json:"fault"`
	// Baseline is sorted and excludes other incidents.
	Baseline []evidence.Range `json:"baseline"`
}

// InBaseline reports whether t is in the baseline of w.
func (w Window) InBaseline(t evidence.Time) bool {
	return slices.ContainsFunc(w.Baseline, func(r evidence.Range) bool { return r.Contains(t) })
}

// Observation is the result of testing for a symptom in a Window. A symptom that was measured and is
// absent has a Strength near 0. One that could not be measured has no Observation.
type Observation struct {
	Kind   Kind
	Entity string
	Peer   string
	// Instances is set if the symptom is confined to some instances of the entity.
	Instances []string
	// Strength is the probability that the symptom is present, 0 to 1.
	Strength float64
	// Score is the size of the deviation in robust standard deviations. It does not depend on units
	// and does not saturate. For CriticalPath and ErrorOrigin it is the entity's share, 0 to 1.
	Score float64
	// Effect is the change as a multiple of the smallest one that matters, or 0 if that is unknown.
	Effect float64
	// Before and During are typical values in Unit.
	Before, During float64
	Unit           string
	// Requests is the number of traces with the symptom, corrected for sampling, or 0 if unknown.
	Requests float64
	// Guessed is true if the symptom rests on the guessed meaning of a metric.
	Guessed bool
	// Onset is the start of the deviation, if known.
	Onset evidence.Time
	// Statement describes the observation in one sentence, with its values.
	Statement string
	// Query is the database statement that takes the most time in slow calls, if any.
	Query string

	// The remaining fields refer to the underlying data and are optional.
	Series    *evidence.Series
	Template  *evidence.Template
	TraceIDs  []string
	ErrorText string
	// Frame is the application code in which the error arose.
	Frame string
}

// OnlyOn returns the end of a statement about a symptom that is confined to some instances, or "" if there are none.
func OnlyOn(instances []string) string {
	switch len(instances) {
	case 0:
		return ""
	case 1:
		return "; only instance " + instances[0] + " is affected"
	}
	return fmt.Sprintf("; only %d instances are affected", len(instances))
}

// Episode is a period during which a symptom was present, found without a given fault time.
type Episode struct {
	Kind   Kind
	Entity string
	Peer   string
	// Harm, if set, is the kind of harm to the entry Operation of Entity. Peer is then its owner.
	Harm, Operation string `json:",omitempty"`
	Range           evidence.Range
	// Ongoing is true if no later data shows a recovery.
	Ongoing bool
	// Significance is -log10 of the probability of such an episode in healthy data, before any
	// correction for the number of series.
	Significance float64
	// Minor is true if Harm is set and has the lowest severity.
	Minor bool `json:",omitempty"`
	// Evidence is true if the episode is no harm. It then neither opens, grades, closes nor verifies an incident.
	Evidence bool `json:",omitempty"`
}
