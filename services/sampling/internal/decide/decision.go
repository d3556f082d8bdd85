package decide

import (
	"time"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/sampling/threshold"
)

// TraceBytes is the size of a trace id in Proposals.
const TraceBytes = len(id.Trace{})

// UnknownStart is the start of a trace that nobody knows. It is later than all that is forgotten.
const UnknownStart = 1<<32 - 1

// Outcome is what policies make of a trace.
type Outcome struct {
	// Keep is the verdict.
	Keep bool
	// Weighed tells that Threshold means something: a policy matched.
	Weighed bool
	// Threshold is the outgoing one.
	Threshold threshold.Threshold
	// Policy names the policy that set the threshold; at most 64 bytes.
	Policy string
	// Reason is a sentence of at most 256 bytes. It should be one of a few: each different one is stored once.
	Reason string
	// Completeness is the number that the contract gives to what is missing of the trace, below MaxCompleteness.
	Completeness uint8
}

// MaxCompleteness is where numbers of Completeness end: they have three bits.
const MaxCompleteness = 1 << 3

// Kind says what proposals may change.
type Kind byte

const (
	// First decides traces that are not decided yet.
	First Kind = iota
	// Upgrade also turns a drop into the proposed keep.
	Upgrade
)

// Proposals are decisions that somebody would like to be taken, judged by one policy set. The lists have one element
// per trace, in the same order.
type Proposals struct {
	Kind Kind
	// Epoch of the policy set.
	Epoch uint64
	// Outcomes are the different ones, at most MaxOutcomes.
	Outcomes []Outcome
	// Traces are ids of TraceBytes each, without a separator.
	Traces []byte
	// Of gives the place of each trace's outcome.
	Of []uint32
	// Starts are the earliest starts that are known of the traces, in seconds of Unix time.
	Starts []uint32
}

// Len is the number of traces.
func (p *Proposals) Len() int { return len(p.Of) }

// Cause is what many decisions have in common.
type Cause struct {
	Outcome
	// Epoch of the policy set that it was judged by.
	Epoch uint64
	// Term of the leader that proposed.
	Term uint64
	// Upgraded tells that a drop was decided before.
	Upgraded bool
}

// as tells that c decides of a trace what a proposal does, whoever leads, whatever was before and however much had come.
func (c Cause) as(proposed *Cause) bool {
	c.Term, c.Upgraded, c.Completeness = proposed.Term, proposed.Upgraded, proposed.Completeness
	return c == *proposed
}

// Decision is what was decided about a trace.
type Decision struct {
	Trace id.Trace
	// Time is the proposing leader's clock.
	Time time.Time
	// Cause must not be changed. It is nil where nothing is known.
	*Cause
}

// Earlier is a decision that stands in place of a proposal.
type Earlier struct {
	// Index counts the traces of the whole command, from 0.
	Index int
	// Decision has no cause if the trace is forgotten: then nothing was decided.
	Decision
}

// Result is what a command did.
type Result struct {
	// Earlier has the proposals that others stand in place of, in their order. A decision that says the same is none.
	Earlier []Earlier
	// Kept, Dropped and Upgraded count the decisions that came to stand; an upgraded one is in Kept too.
	Kept, Dropped, Upgraded int
	// Forgotten counts the traces that were not decided because they are older than what is remembered.
	Forgotten int
}
