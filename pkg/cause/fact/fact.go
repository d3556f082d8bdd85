// Package fact defines what package diff counts, what the ranking reads, and what a diagnosis shows as its evidence.
package fact

import (
	"slices"

	"github.com/triflow/triflow/pkg/cause/evidence"
)

// Source is the kind of telemetry in which a fact was counted.
type Source string

// The sources.
const (
	// Charges facts count the harmed requests by the work in which they wait or fail. Spans facts count that work itself.
	Charges Source = "charges"
	Spans   Source = "spans"
	Logs    Source = "logs"
	// Metrics includes the senders that stop or restart.
	Metrics Source = "metrics"
	// State facts are bad states, such as a crash loop.
	State Source = "state"
	// History facts need a longer past than a baseline has, as a daily job that has not run does.
	History Source = "history"
	// Change facts are deploys and changes of configuration.
	Change Source = "change"
	// Correction facts say what a user has stated. Their symptom is a fault type.
	Correction Source = "correction"
)

// CorrectionPrefix begins the text of each fact with the source Correction.
const CorrectionPrefix = "A user named this cause"

const (
	// clearStrength is the strength from which a symptom is present.
	clearStrength = 0.5
	// minWaitSeconds separates a timeout from an error that occurs at once.
	minWaitSeconds = 1
	// minHangSeconds is the time after which a request that fails has hung.
	minHangSeconds = 5
)

// Fact is one symptom of one entity. Entities are identified by their IDs. A fact is immutable once it has been counted.
type Fact struct {
	Source  Source  `json:"source"`
	Symptom Symptom `json:"symptom"`
	Entity  string  `json:"entity"`
	// Caller is set if the symptom is in the calls from Caller to Entity.
	Caller string `json:"caller,omitempty"`
	// Callee is set for the symptom ShortTimeout.
	Callee string `json:"callee,omitempty"`
	// Entry is set for a charge. It is the service at which the harmed requests enter the system.
	Entry string `json:"entry,omitempty"`
	// Harm is the amount of harm that the fact accounts for, or 0. Only the amounts of one source are comparable.
	Harm float64 `json:"harm,omitempty"`
	// Strength is the clarity of the symptom, from 0 to 1.
	Strength float64 `json:"strength"`
	// FailedSeconds is the mean duration of the work that fails, or 0 if it is unknown.
	FailedSeconds float64 `json:"failedSeconds,omitempty"`
	// IsJob is true if no caller waits for the harmed work.
	IsJob bool `json:"isJob,omitempty"`
	// Text states the fact with its figures.
	Text string `json:"text"`
	// Key is the same for this fact in other incidents. It may be empty.
	Key string `json:"key,omitempty"`
	// Size is the result of diff.Size, and IsMinor is true unless package diff finds the fact notable.
	Size    float64 `json:"size,omitempty"`
	IsMinor bool    `json:"isMinor,omitempty"`

	// Quote is an error or a log line, and Mentions lists the other entities whose addresses it has.
	Quote    string   `json:"quote,omitempty"`
	Mentions []string `json:"mentions,omitempty"`
	// Status is the status code of failed spans, such as "HTTP 403".
	Status string `json:"status,omitempty"`
	// Step is set if one statement, route, job or span has the symptom.
	Step *Step `json:"step,omitempty"`
	// Confined is an entity of which only Version or Replica has the symptom, while others do the same work.
	Confined string `json:"confined,omitempty"`
	Version  string `json:"version,omitempty"`
	Replica  string `json:"replica,omitempty"`
	// IsSequential is true if those others did not work at the time of the symptom, and so are no control.
	IsSequential bool `json:"isSequential,omitempty"`
	// Versions lists the versions of Entity that have a relevant part of the symptom.
	Versions []string `json:"versions,omitempty"`
	// IsGuessed is true if the symptom rests on a metric whose meaning was inferred from its name.
	IsGuessed bool `json:"isGuessed,omitempty"`
	// Node is set for the symptom OneNode.
	Node string `json:"node,omitempty"`

	// The remaining fields are optional, and lead to the telemetry.
	Onset evidence.Time `json:"onset,omitempty"`
	// FailureRatio is the share of the calls that fail.
	FailureRatio float64          `json:"failureRatio,omitempty"`
	Series       *evidence.Series `json:"series,omitempty"`
	TraceID      string           `json:"traceId,omitempty"`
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

// IsTracedHarm reports whether f clearly counts requests that spans show to be harmed.
func (f *Fact) IsTracedHarm() bool {
	return f.Harm > 0 && f.IsClear() && (f.Source == Charges || f.Source == Spans)
}

// IsClear reports whether the symptom of f is present.
func (f *Fact) IsClear() bool { return f.Strength >= clearStrength }

// IsWait reports whether the entity of f may only wait for another one: it has no span that shows otherwise, or that span fails
// only after a long time. Otherwise the harm begins in the entity, or in work of it that has no spans.
func (f *Fact) IsWait() bool {
	if f.Symptom == OwnErrors {
		return f.FailedSeconds >= minWaitSeconds
	}

	return f.Symptom != SelfTime && f.Symptom != MoreCalls && f.Symptom != ShortTimeout
}

// Hangs reports whether f is about requests that do not end, or that end only when somebody stops waiting.
func (f *Fact) Hangs() bool {
	isError := f.Symptom == OwnErrors || f.Symptom == CallErrors || f.Symptom == Unanswered
	return f.Symptom == Unfinished || isError && (f.FailedSeconds >= minHangSeconds || Specificity(f.Quote) == TimeoutText)
}

// FailsAtOnce reports whether f is about calls that fail without a wait.
func (f *Fact) FailsAtOnce() bool {
	isError := f.Symptom == CallErrors || f.Symptom == FailedCalls || f.Symptom == Unanswered
	return isError && f.FailedSeconds > 0 && f.FailedSeconds < minWaitSeconds
}

// IsAnswered reports whether f is about calls that their target has processed, and has rejected with a reason.
func (f *Fact) IsAnswered() bool {
	return !f.IsDelay() && Specificity(f.Quote) == ReasonText && !IsUnprocessed(f.Quote)
}

// IsRefused reports whether f is about connections that could not be made.
func (f *Fact) IsRefused() bool { return IsFailedConnection(f.Quote) }

// BlamesOther reports whether the error of f points away from the replica that reports it.
func (f *Fact) BlamesOther() bool {
	return len(f.Mentions) > 0 || f.Confined == f.Caller && f.IsRefused()
}

// IsDelay reports whether the symptom of f is that requests or messages wait.
func (f *Fact) IsDelay() bool {
	return slices.Contains([]Symptom{
		Latency, SelfTime, CallLatency, Transit, PoolWait, Lag, Unfinished, MoreCalls,
	}, f.Symptom)
}
