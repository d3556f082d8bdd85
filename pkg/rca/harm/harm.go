// Package harm answers the first question of a diagnosis: who is harmed?
//
// Harm is the failed, slow, unfinished or missing requests of an entry operation beyond its profile, or a
// bad state. It alone opens, grades, closes and verifies an incident. It is read from the request ledger,
// so an error that no entry waits for is not harm. Without traces it is read from request metrics. All
// functions are deterministic and safe for concurrent use.
package harm

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

// Kind is a way in which requests are harmed.
type Kind string

// The kinds of harm.
const (
	Failed Kind = "failed"
	// Degraded requests report success although one of their calls, or their last step, failed.
	Degraded Kind = "degraded"
	// Unanswered requests passed a proxy and got no answer from its usual backend, but have no error. Their
	// clients gave up, or the proxy reports them as successful.
	Unanswered Kind = "unanswered"
	// Rejected requests were refused as the caller's mistake, and took the place of successful ones.
	Rejected Kind = "rejected"
	// Unfinished requests succeeded, but their usual messages were not sent or not consumed.
	Unfinished Kind = "unfinished"
	Slow       Kind = "slow"
	// Missing requests have no spans: they did not arrive, or did not end.
	Missing Kind = "missing"
	// BadState is a fault that no request shows, such as a memory leak.
	BadState Kind = "bad_state"
)

// CountedKinds are the kinds for which the ledger counts the requests of each owner.
var CountedKinds = [...]Kind{Failed, Degraded, Unanswered, Rejected, Unfinished}

// Normal describes the usual requests of an entry. It is implemented by profile.Profile.
type Normal interface {
	// Amount returns the usual amount of a kind of harm that a charge has per request, in the unit of Harm.Size.
	Amount(Kind, *evidence.Charge) float64
	// Calls returns the usual number of calls in a charge per timed request.
	Calls(*evidence.Charge) float64
	// RequestsPerSecond returns the rate of the latest normal requests, or 0 if it is unknown.
	RequestsPerSecond() float64
	// Spread returns the standard deviation of the natural logarithm of the durations.
	Spread() float64
}

// Symptom returns the symptom of an entry that has harm of kind k.
func (k Kind) Symptom() fact.Symptom {
	switch k {
	case Slow:
		return fact.Latency
	case Missing:
		return fact.TrafficDown
	}
	return fact.Errors
}

// Harm is the effect of one kind on the requests of an entry during one period.
type Harm struct {
	Entry *evidence.Entry
	Kind  Kind
	// Normal is the profile of the entry. It is nil for Missing, and for a gauge, which is compared with the baseline
	// of Window.
	Normal Normal
	// Stopped is the service with which Missing requests stopped. It is empty if all services are running.
	Stopped string
	// Hanging is true if Missing requests have begun, but do not end.
	Hanging bool
	// Metric is set if the entry is read from a request metric instead of the ledger.
	Metric *Metric
	// Window has the period. Its baseline is the earlier time in which the entry was unharmed, with which metrics
	// and sampled traces are compared.
	Window evidence.Window
	// Ongoing is true if no later data shows a recovery.
	Ongoing bool

	// Requests is the number of requests in the period, or for Missing the expected number. Harmed is
	// the part that was harmed beyond the usual share.
	Requests, Harmed float64
	// UsualSeconds is the usual mean duration of a successful request. AddedSeconds is the
	// total time that the requests took beyond it. It is set for Slow.
	UsualSeconds, AddedSeconds float64
	// Abandoned is the part of Harmed for Slow that the clients gave up. These requests have failed.
	Abandoned float64
	// Background is true for the calls that a server makes outside its requests. No user waits for them.
	Background bool
	// IsScaled is true if a metric has corrected the counts of spans that were sampled upstream.
	IsScaled bool
}

// Size returns the amount of h in the unit in which harms of its kind add up: seconds for Slow, and
// otherwise requests.
func (h Harm) Size() float64 {
	if h.Kind == Slow {
		return h.AddedSeconds
	}
	return h.Harmed
}

// Matters reports whether h is too large to be chance, and has a baseline. known has the times of earlier
// incidents, whose baselines an earlier analysis has checked.
func (h Harm) Matters(known []evidence.Range) bool {
	fault := h.Window.Fault
	if fault.Start.Sub(h.Entry.Times[0]) < baseline.MinHistory && !slices.ContainsFunc(known, fault.Overlaps) {
		return false
	}
	if h.IsCounted() {
		return h.Harmed >= minHarmed
	}
	return h.Harmed > 0 || !h.IsMeasured()
}

// WorstFirst orders harms by descending severity, then failures before delays, and then by descending size.
func WorstFirst(a, b Harm) int {
	if c := cmp.Compare(b.Severity(), a.Severity()); c != 0 {
		return c
	}
	if isSlow := a.Kind == Slow; isSlow != (b.Kind == Slow) {
		if isSlow {
			return 1
		}
		return -1
	}
	return cmp.Compare(b.Size(), a.Size())
}

// Severity classifies a harm. A greater value is more severe.
type Severity int

// The severities.
const (
	Info Severity = iota
	Warning
	Critical
)

// String returns the name of s in lower case.
func (s Severity) String() string { return [...]string{"info", "warning", "critical"}[s] }

// minHarmed is the number of requests below which a share is chance.
const minHarmed = 5

// CriticalShare is the share of failed requests that is critical at once.
const CriticalShare = 0.25

// The harm to one entry that determines the severity.
const (
	// warningShare of failed requests is a warning.
	warningShare = 0.02
	// After lasting, lastingShare of failed requests is critical. So is CriticalShare of requests that
	// are unfinished, missing, or delayed by NoticeableDelay.
	lasting, lastingShare = 5 * time.Minute, 0.05
	// NoticeableDelay is the added time that interrupts a user.
	NoticeableDelay = time.Second
	// MaxStall is the longest delay that needs nobody's attention, such as that of a rebalance.
	MaxStall = time.Minute
	// warningSlowdown is the factor of the mean duration that is a warning if it outlasts MaxStall.
	warningSlowdown = 2
)

// Severity depends only on the share of harmed requests, their delay and the length of the period.
// Work that has stopped is a warning even if its amount is unknown.
func (h Harm) Severity() Severity {
	if !h.IsMeasured() && (h.Kind == Unanswered || h.Kind == Unfinished) {
		return Warning
	}
	if h.Requests <= 0 || h.Harmed <= 0 || h.Background {
		return Info
	}

	share, duration := h.Harmed/h.Requests, h.Window.Fault.Duration()
	switch h.Kind {
	case Slow:
		doubled := h.AddedSeconds >= (warningSlowdown-1)*h.UsualSeconds*h.Requests
		hasUnit := h.Metric == nil || h.Metric.Unit == "s"
		isNoticeable := hasUnit && h.AddedSeconds/h.Harmed >= NoticeableDelay.Seconds()
		severity := delaySeverity(duration, doubled, doubled && isNoticeable && share >= CriticalShare)

		if h.Abandoned >= minHarmed {
			return max(severity, CountSeverity(Failed, h.Abandoned/h.Requests, duration))
		}
		return severity
	case Degraded:
		return Info // a fallback may hide the error from users
	}

	if h.Stopped != "" {
		return CountSeverity(Failed, share, duration)
	}
	return CountSeverity(h.Kind, share, duration)
}

// CountSeverity grades a kind of harm other than Slow by the share of harmed requests and the length of its period.
func CountSeverity(kind Kind, share float64, duration time.Duration) Severity {
	switch kind {
	case Degraded:
		return delaySeverity(duration, share >= warningShare, false)
	case Unfinished, Missing:
		// The work may still be done, and users may have left.
		return delaySeverity(duration, share >= warningShare, share >= CriticalShare)
	}

	switch {
	case share >= CriticalShare, duration >= lasting && share >= lastingShare:
		return Critical
	case share >= warningShare:
		return Warning
	}
	return Info
}

// delaySeverity grades a harm that may pass by itself.
func delaySeverity(duration time.Duration, isRelevant, isSevere bool) Severity {
	switch {
	case isSevere && duration >= lasting:
		return Critical
	case isRelevant && duration >= MaxStall:
		return Warning
	}
	return Info
}

// String describes a measured harm in one sentence.
func (h Harm) String() string {
	switch {
	case !h.IsCounted(), h.Kind == Slow && !h.Metric.isMeanSeconds():
		return h.describeMetric()
	case h.Stopped != "" && h.Harmed < h.Requests:
		return fmt.Sprintf("%s answered %.0f requests, although about %.0f were expected.", h.Entry.Name(), h.Requests-h.Harmed, h.Requests)
	case h.Stopped != "", h.Hanging:
		return fmt.Sprintf("No request to %s was answered, although about %.0f were expected.", h.Entry.Name(), h.Requests)
	case h.Kind == Missing && h.Harmed < h.Requests:
		return fmt.Sprintf("%s received %.0f requests, although at least %.0f were expected.", h.Entry.Name(), h.Requests-h.Harmed, h.Requests)
	case h.Kind == Missing:
		return fmt.Sprintf("%s received no requests, although about %.0f were expected.", h.Entry.Name(), h.Requests)
	case h.Kind != Slow:
		return fmt.Sprintf("%.0f of %.0f %s %s.", h.Harmed, h.Requests, h.subject(), h.outcome())
	}

	added := h.AddedSeconds / h.Requests
	delay := fmt.Sprintf("%.0f %s took %s on average instead of %s",
		h.Requests, h.subject(), FormatSeconds(h.UsualSeconds+added), FormatSeconds(h.UsualSeconds))

	if h.Abandoned >= 1 {
		return fmt.Sprintf("%s, and %.0f failed because the client gave up.", delay, h.Abandoned)
	}
	return delay + "."
}

// AllFailures returns the failed requests in the period of h, including the usual ones and those of other owners. ok is
// false unless h has failures that the ledger has counted.
func (h Harm) AllFailures() (failures float64, ok bool) {
	if h.Kind != Failed || h.IsScaled || h.Metric != nil || h.Requests <= 0 {
		return 0, false
	}
	return min(h.Entry.Sum(Column(h.Entry, Failed, AllCharges(h.Entry)), h.Window.Fault), h.Requests), true
}

// subject names the requests of h.
func (h Harm) subject() string {
	switch {
	case h.Background:
		return "background calls from " + h.Entry.Name()
	case h.Metric != nil && h.Metric.Outgoing:
		return "calls from " + h.Entry.Name()
	}
	return "requests to " + h.Entry.Name()
}

// outcome completes a sentence whose subject is the harmed requests.
func (h Harm) outcome() string {
	switch {
	case h.Kind == Unanswered:
		return "got no answer from their usual backend"
	case h.Kind == Degraded && h.Metric != nil && h.Metric.Outgoing:
		return "failed, although its own requests succeeded"
	case h.Kind == Degraded && h.Metric != nil:
		return "failed, although those of its callers succeeded"
	case h.Kind == Degraded:
		return "reported success although a call or step failed"
	case h.Kind == Rejected:
		return "were rejected"
	case h.Kind == Unfinished:
		return "left work unfinished"
	}
	return "failed"
}

// FormatSeconds returns a duration with about three significant digits.
func FormatSeconds(seconds float64) string {
	if seconds < 1 {
		return fmt.Sprintf("%.3g ms", 1000*seconds)
	}
	if seconds < 100 {
		return fmt.Sprintf("%.3g s", seconds)
	}
	return fmt.Sprintf("%.0f s", seconds)
}
