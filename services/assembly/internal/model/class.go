package model

import (
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/trace/spanclass"
	"github.com/triflow/triflow/pkg/trace/tree"
)

// Class classifies span i. The result aliases the span's request.
func (tv *TraceView) Class(i int32) spanclass.Class {
	e := &tv.Entries[i]
	return spanclass.Classify(tv.Request(i), &otlp.Span{
		Raw: e.Raw, Name: e.Name, Parent: e.Parent, Kind: e.Kind, Status: e.Status, Start: e.Start, End: e.End,
		Events: 1, Links: 1, // an entry does not know whether its span has any
	})
}

// Endpoint returns Traits.Endpoint of span i of a live trace.
func (tv *TraceView) Endpoint(i int32) *spanclass.Peer {
	e := &tv.Entries[i]
	return &tv.Sources[e.Part].Traits[e.Traits].Endpoint
}

// TransitTo returns the name of the service that client span i called, or "" if it has no server
// span. The self time of such a span is network or queueing time.
func (tv *TraceView) TransitTo(i int32) string {
	if callee := tv.Tree.Callee(i); callee != tree.None {
		return tv.Service(callee)
	}
	return ""
}
