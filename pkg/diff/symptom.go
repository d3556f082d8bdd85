package diff

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/identity"
	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/summary"
)

// Symptom is what a fact has measured of one entity, for programs that must not read its text.
type Symptom struct {
	// Name is one of the constants below, or the semantics.Class of a metric.
	Name string
	// Caller is set if the symptom is in the calls from Caller to Entity. It equals Entity if the calls name no target.
	Entity, Caller *identity.Entity
	// Harm is the approximate number of requests that the symptom accounts for. It is 0 for a symptom that counts none.
	Harm float64
	// Strength is the clarity of the difference, from 0 to 1.
	Strength float64

	// FailedSeconds is the mean duration of the spans that fail, or 0 if it is unknown.
	FailedSeconds float64
	// IsEarly is true for calls that fail within their usual time, while their callee is not slower than before.
	IsEarly bool
	// Text replaces the text of a fact that has several symptoms.
	Text string
	// Quote is the error or the log line, and Status its status code.
	Quote, Status string
	// Related is a longer message in the same traces, if Quote is short or empty.
	Related string
	// Mentions lists the other entities whose addresses are in these messages.
	Mentions []*identity.Entity
	// Step is set if one step has the symptom.
	Step *Step
	// Version and Replica are set if the symptom is confined to them, while others do the same work. They belong to Confined.
	Version, Replica string
	Confined         *identity.Entity
	// IsSequential is true if those others did not work at the time of the symptom.
	IsSequential bool
	// Versions lists the versions of Entity that have a relevant part of the symptom.
	Versions []string
	Metric   *Metric
	// IsState is true if Name is a bad state of the knowledge base.
	IsState bool
	// IsSaturated is true if Metric shows that the entity has begun to use all of its CPU.
	IsSaturated bool
	// MayBeIdle is true if only the spans of a silent replica have stopped, as they do if it gets no requests.
	MayBeIdle bool
}

// Step is a statement, route, job or internal span with its figures in the period.
type Step struct {
	Kind string `json:"kind"`
	Name string `json:"name"`
	// Harmed is the part of Calls that fails or is slow.
	Calls  float64 `json:"calls,omitempty"`
	Harmed float64 `json:"harmed,omitempty"`
	// Seconds and UsualSeconds are mean self times. They are set if the calls are slow.
	Seconds      float64 `json:"seconds,omitempty"`
	UsualSeconds float64 `json:"usualSeconds,omitempty"`
}

// stepOf returns the step of a row, with the given figures.
func stepOf(r *row, figures Step) *Step {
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

// Key returns a text that is the same for this symptom in other periods. It does not reveal the message.
func (s *Symptom) Key() string {
	parts := []string{s.Name, s.Entity.ID(), string(summary.AppendTemplate(nil, []byte(cmp.Or(s.Related, s.Quote))))}

	if s.Caller != nil {
		parts = append(parts, s.Caller.ID())
	}
	if s.Metric != nil {
		parts = append(parts, s.Metric.Name)
	}

	hash := sha256.Sum256([]byte(strings.Join(parts, "\x00")))

	return hex.EncodeToString(hash[:keyBytes])
}

// keyBytes makes a key short enough to type.
const keyBytes = 4

// The names of symptoms. The knowledge base has the same names.
const (
	// OwnErrors are errors that begin in the entity.
	OwnErrors = "own_errors"
	// FailedCalls are answered with a status code, and Unanswered calls reach no span of a traced callee. CallErrors are all others.
	FailedCalls = "failed_calls"
	Unanswered  = "unanswered"
	CallErrors  = "call_errors"
	// SelfTime is time outside calls, and Transit is time between the spans of a caller and its callee.
	SelfTime    = "self_time"
	Transit     = "transit"
	CallLatency = "call_latency"
	PoolWait    = "pool_wait"
	Unfinished  = "unfinished"
	Lag         = "lag"

	TrafficUp   = "traffic_up"
	TrafficDown = "traffic_down"
	// MoreCalls and NewAddress belong to the entity that makes the calls.
	MoreCalls  = "more_calls"
	NewAddress = "new_address"

	ErrorLogs = "error_logs"
	Silence   = "silence"
	Restart   = "restart"
	HeldLocks = "held_locks"
	// InProgress means that a server handles far more requests or statements at once than usual.
	InProgress = "in_progress"
	// Working calls have their usual errors and times.
	Working = "working"
)

// MinPoolWaitSeconds separates a wait for a connection from a connection that is refused.
const MinPoolWaitSeconds = 0.5

// undeliveredStatuses are the codes that a proxy or a client library sets if the server gives no answer.
var undeliveredStatuses = []string{"502", "503", "504", "UNAVAILABLE", "DEADLINE_EXCEEDED", "CANCELLED"}

// symptomOf returns a symptom of the callee of e, or of its sender if it has none.
func (e edge) symptomOf(name string) Symptom {
	if e.callee == nil || e.callee == e.sender {
		return Symptom{Name: name, Entity: e.sender}
	}

	return Symptom{Name: name, Entity: e.callee, Caller: e.sender}
}

// failureSymptom returns the symptom of some failed spans, of which r is the largest row.
func failureSymptom(r *row, meanSeconds float64) Symptom {
	switch {
	case r.Role == summary.Connect && meanSeconds >= MinPoolWaitSeconds:
		return Symptom{Name: PoolWait, Entity: r.sender}
	case r.callee == nil && r.isCall():
		return Symptom{Name: CallErrors, Entity: r.sender, Caller: r.sender}
	case r.callee == nil || r.callee == r.sender:
		return r.symptomOf(OwnErrors)
	case r.Callee.Service != "":
		return r.symptomOf(CallErrors)
	case r.Status != "" && !slices.Contains(undeliveredStatuses, r.Status):
		return r.symptomOf(FailedCalls)
	case r.callee.IsTraced, r.Role == summary.Connect:
		return r.symptomOf(Unanswered)
	case r.Status != "":
		return r.symptomOf(FailedCalls)
	}

	return r.symptomOf(CallErrors)
}

// timeSymptom returns the symptom of some slow spans, of which r is the largest row.
func timeSymptom(r *row) Symptom {
	switch {
	case r.Role == summary.Connect:
		return Symptom{Name: PoolWait, Entity: r.sender}
	case r.callee == nil && r.isCall():
		return Symptom{Name: CallLatency, Entity: r.sender, Caller: r.sender}
	case r.callee == nil || r.callee == r.sender:
		return r.symptomOf(SelfTime)
	case r.Callee.Service != "" && r.Role != summary.Send:
		return r.symptomOf(Transit)
	}

	return r.symptomOf(CallLatency)
}

// locate sets the step, the versions and the concentration of a symptom from its rows of the period.
func (s *Symptom) locate(harmed []*row, figures Step, c concentration) {
	if len(groupBy(harmed, (*row).step).keys) == 1 {
		s.Step = stepOf(harmed[0], figures)
	}

	s.Confined = c.entity
	s.Version = c.version
	s.Replica = c.replica
	s.IsSequential = c.isSequential

	if s.Caller != nil {
		return
	}

	all := &group{}
	all.add(harmed...)

	for version, g := range groupBy(harmed, func(r *row) string { return r.Version }).all {
		if version != "" && c.version == "" && g.now.Count >= (1-dominantShare)*all.now.Count {
			s.Versions = append(s.Versions, version)
		}
	}

	slices.Sort(s.Versions)
}

// strengthOf returns the strength of a symptom that harms requests.
func strengthOf(f *Fact) float64 {
	strength := saturate(f.harm, 1)
	if !f.Notable {
		strength *= factorMinor
	}

	return strength
}

// metricSymptom returns the symptom of a shift.
func metricSymptom(e *identity.Entity, s shift) Symptom {
	symptom := Symptom{
		Name: string(s.Meaning.Class), Entity: e, Metric: s.Metric, Strength: (1 + s.size) / 2 * min(1, 2*relevanceOf(s.Metric, e)),
		Text: "Metrics of " + e.Label + ": " + s.describe(e) + ".",
	}

	switch {
	case s.state != "":
		symptom.Name = s.state
		symptom.Strength = 1
		symptom.IsState = true
	case isSaturated(s.Metric, s.level):
		symptom.Strength = 1
		symptom.IsSaturated = true
	case s.Meaning.InProgress && s.level > s.usual:
		symptom.Name = InProgress
	case s.Meaning.Locks:
		symptom.Name = HeldLocks
	case s.Meaning.Failed:
		symptom.Name = string(semantics.Errors)
	case s.Meaning.Indirect, !s.isWorse():
		symptom.Name = string(semantics.Unknown)
	}

	return symptom
}
