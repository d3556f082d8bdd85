package policy_test

import (
	"cmp"
	"encoding/binary"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	resourcev1 "go.opentelemetry.io/proto/otlp/resource/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/sampling/policy"
	"github.com/triflow/triflow/pkg/sampling/policy/internal/policytest"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// randomness is 2^55, the lowest that a ratio of 0.5 keeps.
const randomness = "80000000000000"

const traceID = "0123456789abcdef0080000000000000"

var testTime = time.Date(2026, 11, 25, 12, 0, 0, 0, time.UTC)

// span describes a test span. The first span without a parent is the root.
type span struct {
	service, name string
	parent        int // 1-based index, or 0 for none
	start, end    time.Duration
	status        tracev1.Status_StatusCode
	kind          tracev1.Span_SpanKind
	state         string
	flags         uint32
	attributes    map[string]any
	resource      map[string]any
	scope         map[string]any
	event         map[string]any
	link          map[string]any
}

// trace encodes and scans spans to build a Trace.
func trace(t testing.TB, spans ...span) policy.Trace {
	t.Helper()

	data := &tracev1.TracesData{}
	for i, s := range spans {
		out := &tracev1.Span{
			TraceId: []byte("\x01\x23\x45\x67\x89\xab\xcd\xef\x00\x80\x00\x00\x00\x00\x00\x00"), SpanId: spanID(i + 1),
			Name: s.name, Kind: s.kind, TraceState: s.state, Flags: s.flags, Attributes: attributes(s.attributes),
			StartTimeUnixNano: uint64(testTime.Add(s.start).UnixNano()), EndTimeUnixNano: uint64(testTime.Add(s.end).UnixNano()),
			Status: &tracev1.Status{Code: s.status, Message: "because"},
		}
		if s.parent != 0 {
			out.ParentSpanId = spanID(s.parent)
		}
		if s.event != nil {
			out.Events = []*tracev1.Span_Event{{Name: "first"}, {Name: "exception", Attributes: attributes(s.event)}}
		}
		if s.link != nil {
			out.Links = []*tracev1.Span_Link{{TraceId: out.GetTraceId(), SpanId: spanID(1), Attributes: attributes(s.link)}}
		}

		resource := map[string]any{"service.name": s.service}
		for k, v := range s.resource {
			resource[k] = v
		}

		data.ResourceSpans = append(data.ResourceSpans, &tracev1.ResourceSpans{
			Resource: &resourcev1.Resource{Attributes: attributes(resource)},
			ScopeSpans: []*tracev1.ScopeSpans{{
				Scope: &commonv1.InstrumentationScope{Attributes: attributes(s.scope)}, Spans: []*tracev1.Span{out},
			}},
		})
	}

	b, err := proto.Marshal(data)
	require.NoError(t, err)
	var view otlp.Traces
	require.NoError(t, view.Scan(b, otlp.LevelAll))
	all := policytest.Collect(&view)
	require.Len(t, all, 1)
	return all[0]
}

func spanID(n int) []byte { return binary.BigEndian.AppendUint64(nil, uint64(n)) }

func attributes(m map[string]any) []*commonv1.KeyValue {
	var list []*commonv1.KeyValue
	for k, v := range m {
		list = append(list, &commonv1.KeyValue{Key: k, Value: anyValue(v)})
	}
	return list
}

func anyValue(v any) *commonv1.AnyValue {
	switch v := v.(type) {
	case string:
		return &commonv1.AnyValue{Value: &commonv1.AnyValue_StringValue{StringValue: v}}
	case bool:
		return &commonv1.AnyValue{Value: &commonv1.AnyValue_BoolValue{BoolValue: v}}
	case int:
		return &commonv1.AnyValue{Value: &commonv1.AnyValue_IntValue{IntValue: int64(v)}}
	case float64:
		return &commonv1.AnyValue{Value: &commonv1.AnyValue_DoubleValue{DoubleValue: v}}
	case []any:
		list := &commonv1.ArrayValue{}
		for _, e := range v {
			list.Values = append(list.Values, anyValue(e))
		}
		return &commonv1.AnyValue{Value: &commonv1.AnyValue_ArrayValue{ArrayValue: list}}
	}
	return nil
}

func compile(t testing.TB, m *samplingv1.PolicySet) *policy.Set {
	t.Helper()

	s, errs := policy.Compile(m)
	require.Empty(t, errs)
	return s
}

func evaluate(s *policy.Set, tr policy.Trace) policy.Outcome {
	return s.Evaluate(new(policy.State), testTime, []policy.Trace{tr})[0]
}

func facts(t testing.TB, m *samplingv1.TraceFacts) policy.Trace {
	t.Helper()
	if m.GetTraceId() == "" {
		m.TraceId, m.Randomness = traceID, cmp.Or(m.GetRandomness(), randomness)
	}

	tr, errs := policy.FromFacts(m)
	require.Empty(t, errs)
	return tr
}

func setOf(policies ...*samplingv1.Policy) *samplingv1.PolicySet {
	return &samplingv1.PolicySet{Policies: policies}
}

func always(name string) *samplingv1.Policy {
	return &samplingv1.Policy{Name: name, Rule: &samplingv1.Policy_Always{Always: &samplingv1.AlwaysRule{}}}
}

func probabilistic(name string, ratio float64) *samplingv1.Policy {
	return &samplingv1.Policy{Name: name, Rule: &samplingv1.Policy_Probabilistic{
		Probabilistic: &samplingv1.ProbabilisticRule{Ratio: ratio},
	}}
}

func errors(name string) *samplingv1.Policy {
	return &samplingv1.Policy{Name: name, Rule: &samplingv1.Policy_Status{Status: &samplingv1.StatusRule{
		Codes: []samplingv1.StatusCode{samplingv1.StatusCode_STATUS_CODE_ERROR},
	}}}
}

func latency(r *samplingv1.LatencyRule) *samplingv1.Policy {
	return &samplingv1.Policy{Name: "slow", Rule: &samplingv1.Policy_Latency{Latency: r}}
}

func attribute(r *samplingv1.AttributeRule) *samplingv1.Policy {
	return &samplingv1.Policy{Name: "tagged", Rule: &samplingv1.Policy_Attribute{Attribute: r}}
}

func ottl(spanConditions ...string) *samplingv1.Policy {
	return &samplingv1.Policy{Name: "ottl", Rule: &samplingv1.Policy_OttlCondition{OttlCondition: &samplingv1.OttlConditionRule{Span: spanConditions}}}
}

func seconds(s float64) *durationpb.Duration {
	return durationpb.New(time.Duration(s * float64(time.Second)))
}

func allOf(scope samplingv1.Scope, conditions ...*samplingv1.Condition) *samplingv1.Policy {
	return &samplingv1.Policy{Name: "all", Rule: &samplingv1.Policy_AllOf{AllOf: &samplingv1.ConditionList{Conditions: conditions, Scope: scope}}}
}

func anyOf(scope samplingv1.Scope, conditions ...*samplingv1.Condition) *samplingv1.Policy {
	return &samplingv1.Policy{Name: "any", Rule: &samplingv1.Policy_AnyOf{AnyOf: &samplingv1.ConditionList{Conditions: conditions, Scope: scope}}}
}

func noneOf(scope samplingv1.Scope, conditions ...*samplingv1.Condition) *samplingv1.Policy {
	return &samplingv1.Policy{Name: "none", Rule: &samplingv1.Policy_NoneOf{NoneOf: &samplingv1.ConditionList{Conditions: conditions, Scope: scope}}}
}

func hasValue(key string, values ...string) *samplingv1.Condition {
	return &samplingv1.Condition{Rule: &samplingv1.Condition_Attribute{Attribute: &samplingv1.AttributeRule{Key: key, Values: values}}}
}

func minLatency(s float64) *samplingv1.Condition {
	return &samplingv1.Condition{Rule: &samplingv1.Condition_Latency{Latency: &samplingv1.LatencyRule{Min: seconds(s)}}}
}

func failed() *samplingv1.Condition {
	return &samplingv1.Condition{Rule: &samplingv1.Condition_Status{Status: &samplingv1.StatusRule{
		Codes: []samplingv1.StatusCode{samplingv1.StatusCode_STATUS_CODE_ERROR},
	}}}
}

func budgeted(p *samplingv1.Policy, budget string, keys ...string) *samplingv1.Policy {
	p.Share, p.KeyFields = &samplingv1.Policy_Budget{Budget: budget}, keys
	return p
}
