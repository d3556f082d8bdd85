package admission

import (
	"fmt"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/tenant"
)

// Reason is the cause of a rejection. The values match the reasons in the protobuf API.
type Reason uint8

// Reasons that the controller produces. ParseReason also knows those of its callers.
const (
	Admitted Reason = iota
	Malformed
	Rate
	Overload
)

var reasonNames = [...]string{
	"admitted", "malformed", "rate", "overload",
	"too_large", "unsupported", "full", "disk_full", "draining", "not_stored", "deadline", "canceled", "internal",
	"trace_id", "span_id", "parent_id", "utf8", "depth", "count", "buckets", "value", "future_timestamp", "negative_delta",
}

// String returns the name of r.
func (r Reason) String() string { return reasonNames[r] }

// ParseReason returns the rejection reason with the given name.
func ParseReason(name string) (Reason, bool) {
	i := slices.Index(reasonNames[1:], name)
	return Reason(i + 1), i >= 0
}

// limit identifies the check that rejected a request.
type limit uint8

const (
	noLimit limit = iota
	nameLimit
	requestLimit
	itemLimit
	byteLimit
	memoryLimit
	shareLimit
	walLimit
	ended
)

// Verdict is an admission decision. Formatting is deferred to String, so rejecting does not
// allocate.
type Verdict struct {
	Reason Reason
	// Wait is the retry delay, including jitter. It is 0 for a permanent rejection.
	Wait time.Duration
	// Tenant is the tenant that the request is counted under.
	Tenant string

	limit           limit
	signal          otlp.Signal
	actual, allowed float64
}

// Rejected reports whether the request was rejected.
func (v Verdict) Rejected() bool { return v.Reason != Admitted }

// String describes the verdict for the client.
func (v Verdict) String() string {
	var detail string
	switch v.limit {
	case nameLimit:
		return fmt.Sprintf("tenant must be %s, got %.64q (%d bytes)", tenant.NameRule, v.Tenant, int(v.actual))
	case requestLimit:
		detail = fmt.Sprintf("exceeded the limit of %g requests per second", v.allowed)
	case itemLimit:
		detail = fmt.Sprintf("%.0f more items would exceed the limit of %g items per second", v.actual, v.allowed)
	case byteLimit:
		detail = fmt.Sprintf("%.0f more bytes would exceed the limit of %g bytes per second", v.actual, v.allowed)
	case memoryLimit:
		detail = fmt.Sprintf("%.0f in-flight bytes would exceed the server limit of %.0f", v.actual, v.allowed)
	case shareLimit:
		detail = fmt.Sprintf("%.0f in-flight bytes would exceed the tenant's share of %.0f", v.actual, v.allowed)
	case walLimit:
		detail = fmt.Sprintf("%s WAL is %.0f%% full, above the threshold of %.0f%%", v.signal, 100*v.actual, 100*v.allowed)
	case ended:
		detail = "request has ended"
	default:
		return reasonNames[v.Reason]
	}
	return fmt.Sprintf("tenant %s: %s; retry in %s", v.Tenant, detail, v.Wait.Round(time.Millisecond))
}

const (
	minWait = 100 * time.Millisecond
	maxWait = 30 * time.Second
	// defaultWait applies while the drain rate is unknown.
	defaultWait = time.Second
	// maxJitter is the largest fraction added to a retry delay.
	maxJitter = 0.5
)

// drainWait returns the time to drain excess at rate per second, clamped so that it stays between
// minWait and maxWait after jitter.
func drainWait(excess, rate float64) time.Duration {
	if !(rate > 0) {
		return defaultWait
	}
	const longest = float64(maxWait) / (1 + maxJitter)
	return time.Duration(min(max(excess/rate*float64(time.Second), float64(minWait)), longest))
}

// addJitter extends wait in proportion to random, which is in [0, 1).
func addJitter(wait time.Duration, random float64) time.Duration {
	longer := wait + time.Duration(maxJitter*random*float64(wait))
	return max(wait, longer) // the sum may overflow
}
