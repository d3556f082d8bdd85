package detect

import (
	"math"
	"time"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/summary"
)

// Class is a type of work.
type Class uint8

// The classes. Their values are stored.
const (
	// Entry is a request, job or message that someone waits for.
	Entry Class = iota + 1
	// Request is the work of a service for a caller, and Job its work for a timer or a message.
	Request
	Job
	// Call is an outgoing call, a sent message or a wait for a connection.
	Call
	// Message is the way of a message from its producer to one consumer.
	Message
	// Entity stands for a service, a replica or another entity as a whole.
	Entity
	// Probe is the work of a service for a health check, which goes on without users.
	Probe
)

// Operation is some work of a service, at one of three levels: with its path or statement, with only its name, or without a name.
type Operation struct {
	Class                 Class
	Service, Name, Detail string
	// Peer is set for calls and messages.
	Peer summary.Peer
	// Metric names the metric that shows the work. It is empty if spans or logs show it. The other fields then have the IDs of
	// the identity table, and Peer is set for the calls of a client.
	Metric string
}

// Kind is a type of harm, or the symptom of a bad state. The API shows these values.
type Kind string

// The kinds of harm.
const (
	Failed   Kind = "failed"
	Rejected Kind = "rejected"
	// Degraded requests report success although one of their calls fails.
	Degraded Kind = "degraded"
	// Unanswered requests end at once, without the backend that usually answers them.
	Unanswered Kind = "unanswered"
	Slow       Kind = "slow"
	// Unfinished requests hang, and unfinished messages wait for their consumer.
	Unfinished Kind = "unfinished"
	// Missing requests are those that earlier days had at this hour.
	Missing Kind = "missing"

	// Silence means that a service has stopped handling requests.
	Silence       Kind = "silence"
	StoppedWork   Kind = "stopped_work"
	FailingWork   Kind = "failing_work"
	SilentReplica Kind = "silent_replica"
	SkippedCall   Kind = "skipped_call"
	MoreCalls     Kind = "more_calls"
	LostContext   Kind = "lost_context"
	NewErrorLog   Kind = "new_error_log"
	// LostTelemetry means that the spans of a service are missing although it works, or that all telemetry is.
	LostTelemetry Kind = "lost_telemetry"
)

// The variants of Slow, Failed and NewErrorLog.
const (
	// Delayed requests are slower than most, which matters only if nearly all requests are.
	Delayed = "delayed"
	// Stalled requests are so slow that a few of them matter.
	Stalled = "stalled"
	// Chronic failures have existed since their operation was first seen.
	Chronic = "chronic"
	// Minor error logs stand for no failed request or job.
	Minor = "minor"
)

// Harm is one way in which an operation is harmed.
type Harm struct {
	Kind Kind
	// Owner is the ID that the telemetry gives to the responsible entity. It is empty for the target of a call.
	Owner string
	// Variant is a status code, one of the constants above, or empty.
	Variant string
}

// Subject identifies a test.
type Subject struct {
	Operation
	Harm
}

// Tally counts some requests. A test of absence or of logs counts windows instead.
type Tally struct {
	// Expected is the part of Requests that the profile expects to be harmed.
	Requests, Harmed, Expected float64
	// UsualRequests is the number of successful requests at the recent rate.
	UsualRequests float64

	// The remaining fields cover the Timed requests, which have a usual duration.
	Timed, Seconds, UsualSeconds float64
	// LogFactor is the sum of the natural logarithms of the factors by which they are slower than usual.
	LogFactor float64
	// Drift is the sum of the standard deviations by which that logarithm ordinarily strays for minutes at a time.
	Drift float64
	// AddedSeconds is the time that the harmed requests have taken beyond the usual time. For failures, it is all of their time.
	AddedSeconds float64
}

// Add adds a multiple of another tally.
func (t *Tally) Add(o Tally, factor float64) {
	t.Requests += factor * o.Requests
	t.Harmed += factor * o.Harmed
	t.Expected += factor * o.Expected
	t.UsualRequests += factor * o.UsualRequests
	t.Timed += factor * o.Timed
	t.Seconds += factor * o.Seconds
	t.UsualSeconds += factor * o.UsualSeconds
	t.LogFactor += factor * o.LogFactor
	t.Drift += factor * o.Drift
	t.AddedSeconds += factor * o.AddedSeconds
}

// Excess returns the number of harmed requests beyond the usual ones.
func (t *Tally) Excess() float64 { return max(0, t.Harmed-t.Expected) }

// Share returns the part of the requests that is harmed, from 0 to 1.
func (t *Tally) Share() float64 { return min(1, ratio(t.Harmed, t.Requests)) }

// Mean returns the mean duration of the timed requests in seconds, or 0 if there are none.
func (t *Tally) Mean() float64 { return ratio(t.Seconds, t.Timed) }

// UsualMean returns the Mean that the profile expects.
func (t *Tally) UsualMean() float64 { return ratio(t.UsualSeconds, t.Timed) }

// Value returns the figure that shows a kind of harm: Mean for Slow, and Share for any other kind. It returns false if no
// request contributes to that figure.
func (t *Tally) Value(kind Kind) (float64, bool) {
	if kind == Slow {
		return t.Mean(), t.Timed > 0
	}

	return t.Share(), t.Requests > 0
}

// Slowdown returns the geometric mean of the factors by which the requests are slower than usual.
func (t *Tally) Slowdown() float64 { return math.Exp(ratio(t.LogFactor, t.Timed)) }

// Example is a part of the harm of an observation.
type Example struct {
	// Key is the row of the summary that has this part. It must not be modified.
	*summary.Key
	Count float64
	Trace id.Trace
}

// Never is the value of Observation.PageAfter for a notice.
const Never = time.Duration(math.MaxInt64)

// Alternatives is the number of sizes of a fault for which each test looks.
const Alternatives = 3

// Observation is the result of one test in one window.
type Observation struct {
	Subject
	// Evidence has the natural logarithm of the likelihood ratio of each alternative against the profile.
	Evidence [Alternatives]float64
	// IsBad reports whether the window is worse than the profile allows.
	IsBad bool
	// IsIndirect is true if the operation has no requests, while other requests of its service succeed.
	IsIndirect bool
	// FollowsDeploy is true if a new version of the owner has just begun to run.
	FollowsDeploy bool
	// Windows is the number of windows that the observation stands for, such as 12 for a metric with one point a minute.
	// 0 means 1.
	Windows float64
	// Waited is set for the requests that end after a hang. The observation then stands for all windows of that time.
	Waited time.Duration
	Tally
	Examples []Example
	// Time is the window of the examples. It differs from the judged window if they are late, or their clock is wrong. It
	// may be 0.
	Time int64

	// For is the time for which the harm must last before it is an alert, beyond the minimum. PageAfter is the time
	// before it pages.
	For, PageAfter time.Duration
	// Statement, if set, states the harm in one sentence.
	Statement string
	// State is set for a bad state, which needs no evidence.
	State *State
}

// State is a condition that is bad whatever the profile says. It is observed in each window for as long as it holds.
type State struct {
	// Since is the time at which it began.
	Since int64
	// Severity is "info", "warning" or "critical".
	Severity string
}

// bernoulli sets the evidence that more of the requests of o are harmed than the share normal.
func (o *Observation) bernoulli(normal float64) {
	o.IsBad = o.Harmed > normal*o.Requests

	faulty := normal

	for i := range o.Evidence {
		faulty = min(faulty*alternativeStep, maxShare)

		if faulty > normal {
			o.Evidence[i] = o.Harmed*math.Log(faulty/normal) + (o.Requests-o.Harmed)*math.Log((1-faulty)/(1-normal))
		} else {
			o.Evidence[i] = -Threshold
		}
	}
}

// poisson sets the evidence that a count has the expectation faulty instead of normal. burstiness is the ratio of the
// variance of such counts to their mean.
func (o *Observation) poisson(count, normal, faulty, burstiness float64) {
	o.Evidence[0] = (count*math.Log(faulty/normal) + normal - faulty) / burstiness
	o.IsBad = o.Evidence[0] > 0
}

// refute sets the evidence of a window that rules the harm out.
func (o *Observation) refute() {
	o.IsBad = false

	for i := range o.Evidence {
		o.Evidence[i] = -Threshold
	}
}

// normalShare returns the share of harmed requests up to which a usual share has not changed.
func normalShare(usual, floor float64) float64 {
	return max(floor, min(tolerance*usual, (1+usual)/2))
}

// ratio returns 0 unless total is positive.
func ratio(part, total float64) float64 {
	if total <= 0 {
		return 0
	}

	return part / total
}
