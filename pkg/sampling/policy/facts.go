package policy

import (
	"fmt"
	"slices"
	"time"

	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	resourcev1 "go.opentelemetry.io/proto/otlp/resource/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/sampling/threshold"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// Fault is one thing that is wrong with a message.
type Fault struct {
	// Path of the field, from the message on: "policies[2].latency.min".
	Path string
	// What came and what is wanted.
	Text string
}

// FromFacts makes a Trace of what somebody else says of it, and keeps a reference to the message.
//
// A policy that looks into spans is shown some that fit the facts: the root and one of each service, with the first value of
// each attribute on the first of them, the second on the second, as the span's own and as its resource's. So what has to be
// on one span is judged by a guess; for what the facts do not tell, nothing is there.
func FromFacts(m *samplingv1.TraceFacts) (Trace, []Fault) {
	var faults []Fault
	check := func(path string, err error) {
		if err != nil {
			faults = append(faults, Fault{path, err.Error()})
		}
	}
	trace, err := id.ParseTrace(m.GetTraceId())
	check("trace_id", err)
	t := Trace{
		ID: trace, Randomness: threshold.OfTrace(trace), Status: uint8(max(m.GetStatus()-1, 0)),
		Root: m.GetRootDuration().AsDuration(), Range: m.GetRangeDuration().AsDuration(),
		Count: int(m.GetSpanCount()), Bytes: int(m.GetSizeBytes()), Spans: &supposed{facts: m},
	}
	if rv := m.GetRandomness(); rv != "" {
		t.Randomness, err = threshold.ParseRandomness(rv)
		check("randomness", err)
	}
	if th := m.GetIncomingThreshold(); th != "" {
		t.Incoming, err = threshold.Parse(th)
		check("incoming_threshold", err)
	}
	bound := func(path string, n, most int) {
		if n > most {
			faults = append(faults, Fault{path, fmt.Sprintf("%d, want at most %d", n, most)})
		}
	}
	bound("services", len(m.GetServices()), maxFacts)
	bound("attributes", len(m.GetAttributes()), maxFacts)
	for i, a := range m.GetAttributes()[:min(len(m.GetAttributes()), maxFacts)] {
		bound(fmt.Sprintf("attributes[%d].values", i), len(a.GetValues()), maxFactValues)
	}
	return t, faults
}

// What facts may have at most: each value is looked for in a span of its own.
const maxFacts, maxFactValues = 256, 64

// supposed are spans that fit facts, made when they are first looked at.
type supposed struct {
	facts *samplingv1.TraceFacts
	view  otlp.Traces
	made  bool
}

func (s *supposed) Len() int { return len(s.spans().Spans) }

func (s *supposed) At(i int) (*otlp.Traces, *otlp.Span) {
	v := s.spans()
	return v, &v.Spans[i]
}

func (s *supposed) Service(i int) string { return s.view.Service(s.view.Spans[i].Resource) }

func (s *supposed) Root() int {
	if s.facts.GetRootDuration() == nil {
		return -1
	}
	return 0
}

func (s *supposed) CriticalPath() time.Duration {
	return s.facts.GetCriticalPathDuration().AsDuration()
}

func (s *supposed) spans() *otlp.Traces {
	if s.made {
		return &s.view
	}
	s.made = true
	services := slices.DeleteFunc(slices.Clone(s.facts.GetServices()), func(name string) bool { return name == s.facts.GetRootService() })
	if s.Root() == 0 || len(services) == 0 {
		services = slices.Insert(services, 0, s.facts.GetRootService())
	}
	for _, a := range s.facts.GetAttributes() {
		for len(services) < len(a.GetValues()) {
			services = append(services, services[0])
		}
	}
	data := &tracev1.TracesData{}
	for i, service := range services {
		data.ResourceSpans = append(data.ResourceSpans, s.span(i, service))
	}
	b, err := proto.Marshal(data)
	if err == nil { // text that is not UTF-8 does not come out of a message
		err = s.view.Scan(b, otlp.LevelFraming)
	}
	if err != nil {
		s.view = otlp.Traces{}
	}
	return &s.view
}

// span makes number i, in a resource of its own.
func (s *supposed) span(i int, service string) *tracev1.ResourceSpans {
	span := &tracev1.Span{StartTimeUnixNano: 1, EndTimeUnixNano: 1}
	if i == 0 && s.Root() == 0 {
		span.Name = s.facts.GetRootOperation()
		span.EndTimeUnixNano += uint64(max(s.facts.GetRootDuration().AsDuration(), 0))
	}
	if i == 0 {
		span.Status = &tracev1.Status{Code: tracev1.Status_StatusCode(max(s.facts.GetStatus()-1, 0))}
	}
	for _, a := range s.facts.GetAttributes() {
		if i < len(a.GetValues()) {
			span.Attributes = append(span.Attributes, text(a.GetKey(), a.GetValues()[i]))
		}
	}
	return &tracev1.ResourceSpans{
		Resource:   &resourcev1.Resource{Attributes: append([]*commonv1.KeyValue{text("service.name", service)}, span.GetAttributes()...)},
		ScopeSpans: []*tracev1.ScopeSpans{{Spans: []*tracev1.Span{span}}},
	}
}

func text(key, value string) *commonv1.KeyValue {
	return &commonv1.KeyValue{Key: key, Value: &commonv1.AnyValue{Value: &commonv1.AnyValue_StringValue{StringValue: value}}}
}
