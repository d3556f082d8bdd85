package model

import (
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
	// Keys holds the distinct attribute key filters of the spans.
	Keys []otlp.KeyFilter
	// Received is the ingestion time in Unix nanoseconds, or 0 if unknown.
	Received int64
	Tenant   string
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
	Part   int32
	Kind   uint8
	Status uint8
	// Flags holds the W3C trace flags and the remote-parent bits.
	Flags uint16
	// Links is the number of links. It saturates at 255, or at 1 in small live traces.
	Links uint8
	// connect caches spanclass.IsConnect. Reading the name later would cost a CPU cache miss per span.
	connect bool
}

// NewEntry returns the entry of a span in the source with the given index.
func NewEntry(view *otlp.Traces, s *otlp.Span, part int32) Entry {
	return Entry{
		ID: s.ID, Parent: s.Parent, Start: s.Start, End: s.End, Raw: s.Raw, Name: s.Name, State: s.TraceState, Keys: s.Keys,
		Resource: s.Resource, Scope: s.Scope, Part: part, Kind: s.Kind, Status: s.Status,
		Flags: uint16(s.Flags), Links: uint8(min(s.Links, math.MaxUint8)), connect: spanclass.IsConnect(s.Kind, view.BytesOf(s.Name)),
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
