package model

import (
	"bytes"
	"math"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/trace/spanclass"
)

// Source is a scanned OTLP request. View.Spans is empty; entries locate the spans instead.
type Source struct {
	View otlp.Traces
	// Resources holds the entities of each resource.
	Resources []*entity.Resolved
	// Traits holds the distinct traits of the spans. It is set only for live traces.
	Traits []Traits
	// Received is the ingestion time in Unix nanoseconds, or 0 if unknown.
	Received int64
	Tenant   string
}

// Traits holds the properties of a span that are derived from its name and attributes, and that many
// spans of a request share. Deriving them when the trace closes would cost several CPU cache misses.
type Traits struct {
	Keys otlp.KeyFilter
	// Endpoint is the target of a call to an address or peer.service, and otherwise zero. It aliases the
	// request.
	Endpoint spanclass.Peer
	// Connect is spanclass.IsConnect. Failed reports an error other than a response such as 404, a
	// call without a response, or a handler that panicked.
	Connect, Failed bool
}

// NewTraits returns the traits of a span. If class is nil, it omits the endpoint and reads the
// attributes only of client and server spans.
func NewTraits(view *otlp.Traces, s *otlp.Span, class *spanclass.Class) Traits {
	t := Traits{Keys: s.Keys, Connect: spanclass.IsConnect(s.Kind, view.BytesOf(s.Name)), Failed: s.Status == otlp.StatusError}
	if class != nil && class.Role == spanclass.Call && class.Peer.Kind == spanclass.Endpoint {
		t.Endpoint = class.Peer
	}

	dependsOnResponse := s.Kind == otlp.KindClient || s.Kind == otlp.KindServer && !t.Failed

	switch {
	case !dependsOnResponse:
	case class != nil:
		t.Failed = class.Failed()
	default:
		c := spanclass.Classify(view, s)
		t.Failed = c.Failed()
	}
	return t
}

// Equal reports whether two traits are the same.
func (t *Traits) Equal(o *Traits) bool {
	if t.Keys != o.Keys || t.Connect != o.Connect || t.Failed != o.Failed {
		return false
	}

	a, b := &t.Endpoint, &o.Endpoint
	if a.Kind != b.Kind || a.IsHost != b.IsHost {
		return false
	}
	return a.Port == b.Port && bytes.Equal(a.Location, b.Location)
}

// Entry holds the frequently used fields of a span and the location of its encoding.
type Entry struct {
	ID, Parent id.Span
	// Start and End are in Unix nanoseconds, as sent.
	Start, End uint64
	Raw        otlp.Range
	Name       otlp.Range
	State      otlp.Range
	Keys       otlp.KeyFilter
	Resource   int32
	Scope      int32
	// Part is the index of the span's Source within its trace.
	Part int32
	// Traits is an index into Source.Traits, if that is set.
	Traits int32
	Kind   uint8
	Status uint8
	// Flags holds the W3C trace flags and the remote-parent bits.
	Flags uint16
	// Links is the number of links. It saturates at 255, or at 1 in small live traces.
	Links uint8
	// connect and failed are copied from the span's Traits.
	connect, failed bool
}

// NewEntry returns the entry of a span in the source with the given index.
func NewEntry(s *otlp.Span, t *Traits, part int32) Entry {
	return Entry{
		ID: s.ID, Parent: s.Parent, Start: s.Start, End: s.End, Raw: s.Raw, Name: s.Name, State: s.TraceState, Keys: t.Keys,
		Resource: s.Resource, Scope: s.Scope, Part: part, Kind: s.Kind, Status: s.Status,
		Flags: uint16(s.Flags), Links: uint8(min(s.Links, math.MaxUint8)), connect: t.Connect, failed: t.Failed,
	}
}

// sameResource reports whether two entries share a resource.
func (e *Entry) sameResource(o *Entry) bool { return e.Part == o.Part && e.Resource == o.Resource }

// Failed reports whether the span has an error status.
func (e *Entry) Failed() bool { return e.Status == otlp.StatusError }

// Spans is an encoded set of spans of one trace.
type Spans struct {
	Tenant string
	// Request is an OTLP export request.
	Request []byte
	// Arrivals covers the spans in request order. It may cover only a prefix.
	Arrivals []Arrival
}

// Count estimates the number of spans from the arrivals.
func (s *Spans) Count() int {
	n := uint64(0)
	for _, a := range s.Arrivals {
		n += a.Spans
	}
	return int(min(n, uint64(len(s.Request)/minSpanBytes)))
}

// minSpanBytes is the encoded size of a span with only its two IDs.
const minSpanBytes = 28

// Arrival is a run of spans that were received together.
type Arrival struct {
	Spans uint64
	// Time is in Unix nanoseconds, or 0 if unknown.
	Time int64
}
