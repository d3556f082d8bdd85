package control

import (
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/trace/tree"
)

// Cause identifies the specific kind of fault. Its values are part of the API.
type Cause string

// Causes of lost signals.
const (
	ParentMissing  Cause = "parent_missing"
	ContextDropped Cause = "context_dropped"
)

// Causes of loops.
const (
	ParentCycle Cause = "parent_cycle"
	RequestLoop Cause = "request_loop"
	MessageLoop Cause = "message_loop"
	Recursion   Cause = "recursion"
	OwnExport   Cause = "own_export"
)

// Causes of conflicts.
const (
	SampledFlags        Cause = "sampled_flags"
	RandomnessDiffers   Cause = "randomness"
	BelowThreshold      Cause = "threshold"
	FlagAgainstDecision Cause = "flag_against_decision"
	EarlierDecision     Cause = "earlier_decision"
	UpgradedDrop        Cause = "upgraded_drop"
	LateError           Cause = "late_error"
	ProvisionalChanged  Cause = "provisional_changed"
	ReusedID            Cause = "reused_trace_id"
)

// Location is the call at which a fault occurred. Client and Service are service IDs.
type Location struct {
	// Client is the calling service, or empty if unknown.
	Client             string
	Service, Operation string
}

// Fault is one occurrence of a control flow fault.
type Fault struct {
	// Tenant is set by the caller of a detector.
	Tenant string
	Cause  Cause
	Location
	Trace id.Trace
	// Spans lists up to MaxSpans spans as evidence.
	Spans []id.Span
	// Detail is a human-readable description.
	Detail string
}

// MaxSpans limits the spans listed in a fault.
const MaxSpans = 16

// Trace provides access to a closed trace. Spans are identified by their index in the tree, and
// returned slices are valid as long as the trace.
type Trace interface {
	ID() id.Trace
	Tree() *tree.Tree
	ServiceID(span int32) string
	Name(span int32) []byte
	// Flags returns the OTLP span flags.
	Flags(span int32) uint32
	// State returns the W3C tracestate.
	State(span int32) []byte
	// Argument returns a hash of the span's request arguments and whether it records any.
	Argument(span int32) (digest uint64, known bool)
	// Text returns the value of the first of keys that the span has, or "".
	Text(span int32, keys ...string) string
}

// OTLP span flag bits.
const (
	flagSampled     = 0x001
	flagRemoteKnown = 0x100
	flagRemote      = 0x200
)

// locate returns the location of a span, with its parent's service as the client.
func locate(t Trace, span int32) Location {
	p := Location{Service: t.ServiceID(span), Operation: string(t.Name(span))}
	if parent := t.Tree().Parent[span]; parent != tree.None {
		p.Client = t.ServiceID(parent)
	}
	return p
}

// ids returns the IDs of the first MaxSpans spans.
func ids(t Trace, spans []int32) []id.Span {
	all := make([]id.Span, 0, min(len(spans), MaxSpans))
	for _, i := range spans[:min(len(spans), MaxSpans)] {
		all = append(all, t.Tree().Spans[i].ID)
	}
	return all
}
