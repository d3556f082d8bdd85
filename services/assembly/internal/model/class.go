package model

import (
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/trace/spanclass"
)

// Class classifies span i. The result aliases the span's request.
func (tv *TraceView) Class(i int32) spanclass.Class {
	e := &tv.Entries[i]
	return spanclass.Classify(tv.Request(i), &otlp.Span{Raw: e.Raw, Name: e.Name, Kind: e.Kind, Status: e.Status})
}
