// Package harm answers the first question of a diagnosis: who is harmed?
//
// Harm is the failed, slow, unfinished or missing requests of an entry operation beyond its baseline.
// It is read from the request ledger, so an error that no entry waits for is not harm. All functions are
// deterministic and safe for concurrent use.
package harm

import (
	"fmt"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// Kind is a way in which requests are harmed.
type Kind string

// The kinds of harm.
const (
	Failed Kind = "failed"
	// Degraded requests report success although one of their calls failed.
	Degraded Kind = "degraded"
	// Unanswered requests passed a proxy and did not reach its usual backend. Some proxies report
	// them as successful.
	Unanswered Kind = "unanswered"
	// Rejected requests were refused as the caller's mistake, and took the place of successful ones.
	Rejected Kind = "rejected"
	// Unfinished requests succeeded, but their usual messages were not sent or not consumed.
	Unfinished Kind = "unfinished"
	Slow       Kind = "slow"
	// Missing requests did not arrive, although their service is running.
	Missing Kind = "missing"
)

// Symptom returns the symptom of an entry that has harm of kind k.
func (k Kind) Symptom() symptom.Kind {
	switch k {
	case Slow:
		return symptom.Latency
	case Missing:
		return symptom.TrafficDown
	}
	return symptom.Errors
}

// Harm is the effect of one kind on the requests of an entry during one period.
type Harm struct {
	Entry *evidence.Entry
	Kind  Kind
	// Via, if set, has the charges of one owner. The harm then concerns only the requests that reach it.
	Via []*evidence.Charge
	// Window has the period, and as its baseline the earlier time in which the entry was unharmed.
	Window symptom.Window
	// Ongoing is true if no later data shows a recovery.
	Ongoing bool
	// Significance is -log10 of the probability of such a period in healthy data.
	Significance float64

	// Requests is the number of requests in the period, or for Missing the expected number. Harmed is
	// the part that was harmed beyond the baseline.
	Requests, Harmed float64
	// UsualSeconds is the mean duration of a successful request in the baseline. AddedSeconds is the
	// total time that the requests took beyond it. It is set for Slow.
	UsualSeconds, AddedSeconds float64
	// SkipsWork is true if the requests also omit calls that they usually make. It is set for Degraded.
	SkipsWork bool
}

// Size returns the amount of h in the unit in which harms of its kind add up: seconds for Slow, and
// otherwise requests.
func (h Harm) Size() float64 {
	if h.Kind == Slow {
		return h.AddedSeconds
	}
	return h.Harmed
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

// The harm to one entry that determines the severity.
const (
	// criticalShare of failed requests is critical at once, and warningShare is a warning.
	criticalShare, warningShare = 0.25, 0.02
	// After lasting, lastingShare of failed requests is critical. So is criticalShare of requests that
	// are unfinished, missing, or delayed by noticeableDelay.
	lasting, lastingShare = 5 * time.Minute, 0.05
	noticeableDelay       = time.Second
	// maxStall is the longest delay that needs nobody's attention, such as that of a rebalance.
	maxStall = time.Minute
	// warningSlowdown is the factor of the mean duration that is a warning if it outlasts maxStall.
	warningSlowdown = 2
)

// Severity depends only on the share of harmed requests, their delay and the length of the period.
func (h Harm) Severity() Severity {
	if h.Requests <= 0 || h.Harmed <= 0 {
		return Info
	}

	share, duration := h.Harmed/h.Requests, h.Window.Fault.Duration()
	switch h.Kind {
	case Slow:
		doubled := h.AddedSeconds >= (warningSlowdown-1)*h.UsualSeconds*h.Requests
		isNoticeable := h.AddedSeconds/h.Harmed >= noticeableDelay.Seconds()
		return delaySeverity(duration, doubled, doubled && isNoticeable && share >= criticalShare)
	case Degraded:
		// A fallback hides the error from users. A request that stops early shows them an error page.
		return delaySeverity(duration, h.SkipsWork && share >= warningShare, false)
	case Unfinished, Missing:
		return delaySeverity(duration, share >= warningShare, share >= criticalShare)
	}

	switch {
	case share >= criticalShare, duration >= lasting && share >= lastingShare:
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
	case isRelevant && duration >= maxStall:
		return Warning
	}
	return Info
}

// String describes h in one sentence.
func (h Harm) String() string {
	share := fmt.Sprintf("%.0f of %.0f requests to %s", h.Harmed, h.Requests, h.Entry.Name())

	switch h.Kind {
	case Slow:
		added := h.AddedSeconds / h.Requests
		if len(h.Via) > 0 {
			return fmt.Sprintf("%.0f requests to %s that reach %s took %s longer on average.",
				h.Requests, h.Entry.Name(), entity.ServiceName(h.Via[0].Owner), FormatSeconds(added))
		}
		return fmt.Sprintf("%.0f requests to %s took %s on average instead of %s.",
			h.Requests, h.Entry.Name(), FormatSeconds(h.UsualSeconds+added), FormatSeconds(h.UsualSeconds))
	case Missing:
		return fmt.Sprintf("%s received no requests, although about %.0f were expected.", h.Entry.Name(), h.Requests)
	case Unanswered:
		return share + " did not reach their usual backend."
	case Degraded:
		return share + " reported success although a call failed."
	case Rejected:
		return share + " were rejected."
	case Unfinished:
		return share + " left work unfinished."
	}
	return share + " failed."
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
