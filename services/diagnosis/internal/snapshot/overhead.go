package snapshot

import (
	"strconv"
	"strings"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/otlp/semconv"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/trace/spanclass"
)

// overhead identifies the request metrics that do not measure the work of a service: those of its own
// exports and of long polls. Spans have marks for this purpose.
type overhead struct {
	// receivers holds the services that receive telemetry. Their exports are work.
	receivers map[string]bool
	// addresses is true for those that a service calls only to export telemetry or to probe them.
	addresses map[target]bool
	// longRunning holds the routes and methods of long polls and streams.
	longRunning map[serviceOperation]bool
}

type serviceOperation struct {
	service, name string
	client        bool
}

func findOverhead(in *Input) *overhead {
	o := &overhead{receivers: map[string]bool{}, addresses: map[target]bool{}, longRunning: map[serviceOperation]bool{}}

	for i := range in.Series {
		switch s := &in.Series[i]; {
		case s.Meaning == nil:
		case strings.HasPrefix(s.Name, "otel.sdk.exporter."), strings.HasPrefix(s.Name, "otel_sdk_exporter_"):
			o.addresses[s.callTarget()] = true
		case strings.HasPrefix(s.Name, "otelcol"), measuresRequests(s) && !s.Meaning.Client && s.isExport():
			o.receivers[s.Entity] = true
		}
	}

	for i := range in.Traces {
		for j := range in.Traces[i].Spans {
			o.addSpan(&in.Traces[i].Spans[j])
		}
	}
	return o
}

func (o *overhead) addSpan(s *evidence.Span) {
	isClient := s.Kind == int(otlp.KindClient)

	if s.Kind == int(otlp.KindServer) && spanclass.IsExport([]byte(lastWord(s.Name)), 0) {
		o.receivers[s.Entity] = true
	}

	// A metric names an RPC by its method, with or without the service.
	if s.Marks&spanclass.LongRunning != 0 {
		name := lastWord(spanclass.EntryRoute(s.Name))
		o.longRunning[serviceOperation{s.Entity, name, isClient}] = true
		o.longRunning[serviceOperation{s.Entity, name[strings.LastIndexByte(name, '/')+1:], isClient}] = true
	}

	if !isClient || s.Connect || s.Peer == "" {
		return
	}

	// Rejected calls are excluded too, but have an error text.
	isOverhead := s.Parent < 0 && s.Marks&spanclass.Excluded != 0 && s.Error == ""
	address := target{s.Entity, s.Peer}
	if _, isKnown := o.addresses[address]; !isKnown || !isOverhead {
		o.addresses[address] = isOverhead
	}
}

// includes reports whether s measures overhead. It must be called before s is attributed.
func (o *overhead) includes(s *Series) bool {
	if !measuresRequests(s) {
		return false
	}

	if s.Meaning.Class == semantics.Latency && len(o.longRunning) > 0 {
		name := semantics.Operation(s.Attributes)
		if name != "" && o.longRunning[serviceOperation{s.Entity, name, s.Meaning.Client}] {
			return true
		}
	}

	if !s.Meaning.Client || o.receivers[s.Entity] {
		return false
	}
	return s.isExport() || s.attr(semconv.ServerAddress.Keys()...) != "" && o.addresses[s.callTarget()]
}

func measuresRequests(s *Series) bool {
	if s.Meaning == nil {
		return false
	}

	class := s.Meaning.Class
	return class == semantics.Latency || class == semantics.Errors || class == semantics.Traffic
}

// isExport reports whether the labels of a request metric name a telemetry protocol.
func (s *Series) isExport() bool {
	// Libraries use many labels for a path or an RPC name, and the values are distinctive.
	for _, value := range s.Attributes {
		if spanclass.IsExport([]byte(value), 0) {
			return true
		}
	}

	name := semantics.Operation(s.Attributes)
	isUnnamed := name == "" || name == "none" // Micrometer, for a call without a template
	port, _ := strconv.Atoi(s.attr(semconv.ServerPort.Keys()...))
	return isUnnamed && spanclass.IsExport(nil, port)
}

// lastWord returns the route or RPC name in a span name.
func lastWord(name string) string { return name[strings.LastIndexByte(name, ' ')+1:] }
