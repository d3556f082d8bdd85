package model

import (
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/sampling/threshold"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// Upstream returns the sampling state that the spans carry.
func (tv *TraceView) Upstream() (u threshold.Upstream) {
	for i := range tv.Entries {
		if state := tv.Entries[i].State; state.Len > 0 {
			u.Add(tv.Request(int32(i)).BytesOf(state))
		}
	}
	return u
}

// SamplingState returns the tracestate values for the spans of trace t, which d keeps.
func SamplingState(t id.Trace, upstream threshold.Upstream, d *samplingv1.Decision) threshold.State {
	th, err := threshold.Parse(d.GetThreshold())
	if err != nil {
		return threshold.State{}
	}
	return upstream.Outgoing(t, th)
}
