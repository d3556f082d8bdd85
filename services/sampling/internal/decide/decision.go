package decide

import (
	"time"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/sampling/threshold"
)

// TraceBytes is the size of a trace ID in Proposals.
const TraceBytes = len(id.Trace{})

// UnknownStart marks a trace without a start time. Such a trace is never treated as expired.
const UnknownStart = 1<<32 - 1

// Outcome is the result of evaluating the policies for a trace.
type Outcome struct {
	// Keep is the verdict.
	Keep bool
	// Matched reports whether a policy matched. Threshold is valid only if one did.
	Matched bool
	// Threshold is the outgoing sampling threshold.
	Threshold threshold.Threshold
	// Policy names the policy that set the threshold; at most 64 bytes.
	Policy string
	// Reason is an explanation of at most 256 bytes. Reasons are interned and should have low
	// cardinality.
	Reason string
	// Completeness is the protobuf enum value, less than MaxCompleteness.
	Completeness uint8
}

// MaxCompleteness is the exclusive upper bound of Outcome.Completeness, which is stored in three
// bits.
const MaxCompleteness = 1 << 3

// Kind determines whether proposals may replace existing decisions.
type Kind byte

const (
	// First applies only to undecided traces.
	First Kind = iota
	// Upgrade also replaces a drop with the proposed keep.
	Upgrade
)

// Proposals is a batch of proposed decisions from one policy set. Traces, OutcomeIndexes and Starts
// have one element per trace.
type Proposals struct {
	// Tenant owns the traces.
	Tenant string
	Kind   Kind
	// Epoch identifies the policy set.
	Epoch uint64
	// Outcomes holds up to MaxOutcomes distinct outcomes.
	Outcomes []Outcome
	// Traces holds the concatenated trace IDs.
	Traces []byte
	// OutcomeIndexes maps each trace to an element of Outcomes.
	OutcomeIndexes []uint32
	// Starts holds the earliest known start of each trace in Unix seconds.
	Starts []uint32
}

// Len returns the number of traces.
func (p *Proposals) Len() int { return len(p.OutcomeIndexes) }

// Cause holds the fields shared by many decisions.
type Cause struct {
	Outcome
	// Tenant owns the trace. Storing it here adds no memory per decision.
	Tenant string
	// Epoch identifies the evaluated policy set.
	Epoch uint64
	// Term is the Raft term of the proposal.
	Term uint64
	// Upgraded reports whether this decision replaced a drop.
	Upgraded bool
}

// equivalent reports whether c equals proposed, ignoring Term, Upgraded and Completeness.
func (c Cause) equivalent(proposed *Cause) bool {
	c.Term, c.Upgraded, c.Completeness = proposed.Term, proposed.Upgraded, proposed.Completeness
	return c == *proposed
}

// Decision is the committed sampling decision of a trace.
type Decision struct {
	Trace id.Trace
	// Time comes from the proposing leader's clock.
	Time time.Time
	// Cause is shared and must not be modified. It is nil if there is no decision.
	*Cause
}

// Earlier is an existing decision that overrides a proposal.
type Earlier struct {
	// Index is the position of the trace within the entire command.
	Index int
	// Decision has a nil Cause if the trace has expired.
	Decision
}

// Result describes the effect of a command.
type Result struct {
	// Earlier lists the overridden proposals in order. Proposals equivalent to an existing
	// drop are omitted. An existing keep is always listed, because the trace may be stored.
	Earlier []Earlier
	// Kept, Dropped and Upgraded count new decisions. Kept includes Upgraded.
	Kept, Dropped, Upgraded int
	// Expired counts traces left undecided because they started before the horizon.
	Expired int
}
