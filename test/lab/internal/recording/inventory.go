package recording

import (
	"time"

	collogspb "go.opentelemetry.io/proto/otlp/collector/logs/v1"
	colmetricspb "go.opentelemetry.io/proto/otlp/collector/metrics/v1"
	coltracepb "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	resourcepb "go.opentelemetry.io/proto/otlp/resource/v1"
	"google.golang.org/protobuf/proto"
)

// Inventory shows whether a recording is complete, without revealing its telemetry. Its keys are service names.
type Inventory map[string]*Signals

// Signals has the counts of one service. Metrics counts each metric once per export.
type Signals struct {
	Spans   Count `json:"spans,omitzero"`
	Logs    Count `json:"logs,omitzero"`
	Metrics Count `json:"metrics,omitzero"`
}

// Count is a number of items, and the number of calendar minutes in which some arrived.
type Count struct {
	Items   int `json:"items"`
	Minutes int `json:"minutes"`

	lastMinute int64
}

func (c *Count) add(items int, arrival time.Time) {
	c.Items += items

	if minute := arrival.Unix() / 60; items > 0 && minute != c.lastMinute {
		c.lastMinute = minute
		c.Minutes++
	}
}

func (in Inventory) add(request proto.Message, arrival time.Time) {
	switch request := request.(type) {
	case *coltracepb.ExportTraceServiceRequest:
		for _, r := range request.GetResourceSpans() {
			for _, scope := range r.GetScopeSpans() {
				in.service(r.GetResource()).Spans.add(len(scope.GetSpans()), arrival)
			}
		}
	case *collogspb.ExportLogsServiceRequest:
		for _, r := range request.GetResourceLogs() {
			for _, scope := range r.GetScopeLogs() {
				in.service(r.GetResource()).Logs.add(len(scope.GetLogRecords()), arrival)
			}
		}
	case *colmetricspb.ExportMetricsServiceRequest:
		for _, r := range request.GetResourceMetrics() {
			for _, scope := range r.GetScopeMetrics() {
				in.service(r.GetResource()).Metrics.add(len(scope.GetMetrics()), arrival)
			}
		}
	}
}

func (in Inventory) service(resource *resourcepb.Resource) *Signals {
	name := "unknown_service"

	for _, attribute := range resource.GetAttributes() {
		if attribute.GetKey() == "service.name" {
			name = attribute.GetValue().GetStringValue()
		}
	}

	if in[name] == nil {
		in[name] = new(Signals)
	}
	return in[name]
}
