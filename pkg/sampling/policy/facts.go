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

// FieldError describes an invalid field of a message.
type FieldError struct {
	// Path locates the field, such as "policies[2].latency.min".
	Path string
	// Text describes the problem.
	Text string
}

// FromFacts builds a Trace from a client-supplied summary. The Trace retains m.
//
// Policies that inspect spans see synthetic ones: the root and one span per service. The nth value
// of each attribute is set on the nth span and on its resource. Span-scoped conditions are
// therefore approximate, and fields that the summary lacks are unset.
func FromFacts(m *samplingv1.TraceFacts) (Trace, []FieldError) {
	var errs []FieldError
	check := func(path string, err error) {
		if err != nil {
			errs = append(errs, FieldError{path, err.Error()})
		}
	}
	trace, err := id.ParseTrace(m.GetTraceId())
	check("trace_id", err)

	t := Trace{
		ID: trace, Status: uint8(max(m.GetStatus()-1, 0)),
		Root: m.GetRootDuration().AsDuration(), Range: m.GetRangeDuration().AsDuration(),
		Count: int(m.GetSpanCount()), Bytes: int(m.GetSizeBytes()), Spans: &syntheticSpans{facts: m},
	}
	var upstream threshold.Upstream
	if rv := m.GetRandomness(); rv != "" {
		upstream.HasRandomness = true
		upstream.Randomness, err = threshold.ParseRandomness(rv)
		check("randomness", err)
	}
	if th := m.GetIncomingThreshold(); th != "" {
		incoming, err := threshold.Parse(th)
		check("incoming_threshold", err)
		if incoming <= threshold.MaxIncoming {
			upstream.Threshold = incoming
		}
	}

	t.Incoming, t.Randomness = upstream.Resolve(trace)
	bound := func(path string, n, upper int) {
		if n > upper {
			errs = append(errs, FieldError{path, fmt.Sprintf("%d, want at most %d", n, upper)})
		}
	}
	bound("services", len(m.GetServices()), maxFacts)
	bound("attributes", len(m.GetAttributes()), maxFacts)

	for i, a := range m.GetAttributes()[:min(len(m.GetAttributes()), maxFacts)] {
		bound(fmt.Sprintf("attributes[%d].values", i), len(a.GetValues()), maxFactValues)
	}
	return t, errs
}

// Limits on TraceFacts, which bound the number and size of the synthetic spans.
const maxFacts, maxFactValues = 256, 64

// syntheticSpans lazily builds spans that are consistent with facts.
type syntheticSpans struct {
	facts *samplingv1.TraceFacts
	view  otlp.Traces
	built bool
}

func (s *syntheticSpans) Len() int { return len(s.spans().Spans) }

func (s *syntheticSpans) At(i int) (*otlp.Traces, *otlp.Span) {
	v := s.spans()
	return v, &v.Spans[i]
}

func (s *syntheticSpans) Service(i int) string { return s.view.Service(s.view.Spans[i].Resource) }

func (s *syntheticSpans) ServiceID(i int) string { return s.Service(i) }

func (s *syntheticSpans) Root() int {
	if s.facts.GetRootDuration() == nil {
		return -1
	}
	return 0
}

func (s *syntheticSpans) CriticalPath() time.Duration {
	return s.facts.GetCriticalPathDuration().AsDuration()
}

func (s *syntheticSpans) spans() *otlp.Traces {
	if s.built {
		return &s.view
	}

	s.built = true

	services := make([]string, 0, len(s.facts.GetServices()))
	for _, name := range s.facts.GetServices() {
		if name != s.facts.GetRootService() {
			services = append(services, name)
		}
	}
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
	if err == nil { // strings from a decoded message are valid UTF-8
		err = s.view.Scan(b, otlp.LevelFraming)
	}

	if err != nil {
		s.view = otlp.Traces{}
	}

	return &s.view
}

// span builds span i with its own resource.
func (s *syntheticSpans) span(i int, service string) *tracev1.ResourceSpans {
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
