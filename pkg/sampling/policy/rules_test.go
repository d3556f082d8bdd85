package policy_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/sampling/policy"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// order is a trace in which the shop responds after 2s with a failed payment, and mail is sent 8s
// later.
var order = []span{
	{
		service: "shop", name: "POST /order", end: 2 * time.Second, kind: tracev1.Span_SPAN_KIND_SERVER,
		state: "congo=t61rcWkgMzE, rojo=1", flags: 0x103, attributes: map[string]any{"http.response.status_code": 500, "tier": "gold"},
		resource: map[string]any{"region": "north-1"}, scope: map[string]any{"library": "net"},
	},
	{
		service: "payment", name: "charge", parent: 1, start: time.Second, end: 1500 * time.Millisecond, kind: tracev1.Span_SPAN_KIND_CLIENT,
		status: tracev1.Status_STATUS_CODE_ERROR, flags: 0x100,
		attributes: map[string]any{"retries": 3, "ratio": 0.5, "final": true, "card": "visa", "code": "402", "hops": []any{"a", 1}},
		event:      map[string]any{"exception.type": "Declined"}, link: map[string]any{"cause": "retry"},
	},
	{service: "mail", name: "send", parent: 1, start: 9 * time.Second, end: 10 * time.Second, kind: tracev1.Span_SPAN_KIND_CONSUMER},
}

func TestRules(t *testing.T) {
	const (
		traceScope = samplingv1.Scope_SCOPE_TRACE
		spanScope  = samplingv1.Scope_SCOPE_SPAN
		rootScope  = samplingv1.Scope_SCOPE_ROOT
	)
	tagged := func(r *samplingv1.AttributeRule) *samplingv1.Policy { return attribute(r) }
	inSource := func(key string, source samplingv1.AttributeSource) *samplingv1.Policy {
		return attribute(&samplingv1.AttributeRule{Key: key, Source: source})
	}
	measured := func(m samplingv1.LatencyMeasure, lower, upper float64) *samplingv1.Policy {
		r := &samplingv1.LatencyRule{Measure: m, Min: seconds(lower)}
		if upper > 0 {
			r.Max = seconds(upper)
		}
		return latency(r)
	}
	spans := func(lower, upper uint32) *samplingv1.Policy {
		return &samplingv1.Policy{Name: "count", Rule: &samplingv1.Policy_SpanCount{SpanCount: &samplingv1.SpanCountRule{Min: lower, Max: upper}}}
	}
	state := func(key string, values ...string) *samplingv1.Policy {
		return &samplingv1.Policy{Name: "state", Rule: &samplingv1.Policy_TraceState{TraceState: &samplingv1.TraceStateRule{Key: key, Values: values}}}
	}
	flags := func(f uint32) *samplingv1.Policy {
		return &samplingv1.Policy{Name: "flags", Rule: &samplingv1.Policy_TraceFlags{TraceFlags: &samplingv1.TraceFlagsRule{Flags: f}}}
	}
	call := func(service, operation string, kind uint32) *samplingv1.Policy {
		return &samplingv1.Policy{Name: "call", Rule: &samplingv1.Policy_Span{Span: &samplingv1.SpanRule{Service: service, Operation: operation, Kind: kind}}}
	}
	root := &samplingv1.Condition{Rule: &samplingv1.Condition_Root{Root: &samplingv1.RootRule{}}}
	inService := func(name string) *samplingv1.Policy {
		p := always("of")
		p.Service = name
		return p
	}
	until := func(end time.Time) *samplingv1.Policy {
		p := always("boost")
		p.ExpireTime = timestamppb.New(end)
		return p
	}
	nested := func(p *samplingv1.Policy) *samplingv1.Condition {
		switch r := p.GetRule().(type) {
		case *samplingv1.Policy_AllOf:
			return &samplingv1.Condition{Rule: &samplingv1.Condition_AllOf{AllOf: r.AllOf}}
		case *samplingv1.Policy_NoneOf:
			return &samplingv1.Condition{Rule: &samplingv1.Condition_NoneOf{NoneOf: r.NoneOf}}
		case *samplingv1.Policy_Attribute:
			return &samplingv1.Condition{Rule: &samplingv1.Condition_Attribute{Attribute: r.Attribute}}
		}
		return nil
	}

	tr := trace(t, order...)
	for name, c := range map[string]struct {
		policy *samplingv1.Policy
		want   bool
	}{
		"always":                               {always("all"), true},
		"status that a span has":               {errors("e"), true},
		"status worse than the one wanted":     {&samplingv1.Policy{Name: "ok", Rule: &samplingv1.Policy_Status{Status: &samplingv1.StatusRule{Codes: []samplingv1.StatusCode{1, 2}}}}, false},
		"root takes exactly that long":         {measured(samplingv1.LatencyMeasure_LATENCY_MEASURE_ROOT, 2, 0), true},
		"root takes less":                      {measured(samplingv1.LatencyMeasure_LATENCY_MEASURE_UNSPECIFIED, 2.001, 0), false},
		"root below the upper bound":           {measured(samplingv1.LatencyMeasure_LATENCY_MEASURE_ROOT, 1, 2.001), true},
		"root at the upper bound":              {measured(samplingv1.LatencyMeasure_LATENCY_MEASURE_ROOT, 1, 2), false},
		"range includes async spans":           {measured(samplingv1.LatencyMeasure_LATENCY_MEASURE_RANGE, 10, 0), true},
		"critical path excludes async spans":   {measured(samplingv1.LatencyMeasure_LATENCY_MEASURE_CRITICAL_PATH, 2.001, 0), false},
		"critical path includes the root":      {measured(samplingv1.LatencyMeasure_LATENCY_MEASURE_CRITICAL_PATH, 2, 0), true},
		"text in a set":                        {tagged(&samplingv1.AttributeRule{Key: "tier", Values: []string{"silver", "gold"}}), true},
		"text outside a set":                   {tagged(&samplingv1.AttributeRule{Key: "tier", Values: []string{"silver"}}), false},
		"any value":                            {tagged(&samplingv1.AttributeRule{Key: "tier"}), true},
		"no value":                             {tagged(&samplingv1.AttributeRule{Key: "tears"}), false},
		"inverted with the value":              {tagged(&samplingv1.AttributeRule{Key: "tier", Values: []string{"gold"}, Invert: true}), false},
		"inverted with another":                {tagged(&samplingv1.AttributeRule{Key: "tier", Values: []string{"silver"}, Invert: true}), true},
		"inverted without any":                 {tagged(&samplingv1.AttributeRule{Key: "tears", Invert: true}), true},
		"number as text":                       {tagged(&samplingv1.AttributeRule{Key: "retries", Values: []string{"3"}}), true},
		"double as text":                       {tagged(&samplingv1.AttributeRule{Key: "ratio", Values: []string{"0.5"}}), true},
		"bool":                                 {tagged(&samplingv1.AttributeRule{Key: "final", Values: []string{"true"}}), true},
		"other bool":                           {tagged(&samplingv1.AttributeRule{Key: "final", Values: []string{"false"}}), false},
		"list as text":                         {tagged(&samplingv1.AttributeRule{Key: "hops", Values: []string{`["a",1]`}}), true},
		"pattern matches a substring":          {tagged(&samplingv1.AttributeRule{Key: "card", Patterns: []string{"^x", "is"}}), true},
		"pattern does not match":               {tagged(&samplingv1.AttributeRule{Key: "card", Patterns: []string{"^is"}}), false},
		"pattern on a number":                  {tagged(&samplingv1.AttributeRule{Key: "retries", Patterns: []string{"^3$"}}), true},
		"number in a range":                    {tagged(&samplingv1.AttributeRule{Key: "http.response.status_code", Min: proto.Float64(500), Max: proto.Float64(599)}), true},
		"number below it":                      {tagged(&samplingv1.AttributeRule{Key: "http.response.status_code", Min: proto.Float64(501)}), false},
		"number above it":                      {tagged(&samplingv1.AttributeRule{Key: "http.response.status_code", Max: proto.Float64(499)}), false},
		"number sent as text":                  {tagged(&samplingv1.AttributeRule{Key: "code", Min: proto.Float64(400)}), true},
		"non-numeric string":                   {tagged(&samplingv1.AttributeRule{Key: "card", Min: proto.Float64(0)}), false},
		"resource":                             {tagged(&samplingv1.AttributeRule{Key: "region", Values: []string{"north-1"}}), true},
		"explicit resource source":             {inSource("region", samplingv1.AttributeSource_ATTRIBUTE_SOURCE_RESOURCE), true},
		"resource is not the span":             {inSource("region", samplingv1.AttributeSource_ATTRIBUTE_SOURCE_SPAN), false},
		"span is not the resource":             {inSource("tier", samplingv1.AttributeSource_ATTRIBUTE_SOURCE_RESOURCE), false},
		"scope":                                {inSource("library", samplingv1.AttributeSource_ATTRIBUTE_SOURCE_SCOPE), true},
		"event":                                {inSource("exception.type", samplingv1.AttributeSource_ATTRIBUTE_SOURCE_EVENT), true},
		"link":                                 {inSource("cause", samplingv1.AttributeSource_ATTRIBUTE_SOURCE_LINK), true},
		"event is not the link":                {inSource("cause", samplingv1.AttributeSource_ATTRIBUTE_SOURCE_EVENT), false},
		"exact span count":                     {spans(3, 3), true},
		"fewer spans":                          {spans(4, 0), false},
		"more spans":                           {spans(0, 2), false},
		"member of tracestate":                 {state("rojo"), true},
		"member with its value":                {state("congo", "x", "t61rcWkgMzE"), true},
		"member with another":                  {state("rojo", "2"), false},
		"no such member":                       {state("roj"), false},
		"flags of one span":                    {flags(3), true},
		"flags that are not set":               {flags(4), false},
		"service, operation and kind":          {call("payment", "charge", 3), true},
		"service of one, operation of another": {call("shop", "charge", 0), false},
		"kind":                                 {call("", "", 4), false},
		"has root":                             {&samplingv1.Policy{Name: "r", Rule: &samplingv1.Policy_Root{Root: &samplingv1.RootRule{}}}, true},
		"service present":                      {inService("mail"), true},
		"service absent":                       {inService("cart"), false},
		"at its expiry":                        {until(testTime), true},
		"after its expiry":                     {until(testTime.Add(-1)), false},

		"all, each on another span":     {allOf(traceScope, hasValue("tier", "gold"), hasValue("card", "visa")), true},
		"all on one span":               {allOf(spanScope, hasValue("tier", "gold"), hasValue("card", "visa")), false},
		"all on one span that has them": {allOf(spanScope, hasValue("final"), hasValue("card", "visa"), failed(), minLatency(0.5)), true},
		"span scope uses span latency":  {allOf(spanScope, hasValue("card", "visa"), minLatency(0.501)), false},
		"all on the root":               {allOf(rootScope, hasValue("tier", "gold"), minLatency(2)), true},
		"the root itself did not fail":  {allOf(rootScope, failed()), false},
		"any":                           {anyOf(0, hasValue("nothing"), failed()), true},
		"any without a match":           {anyOf(0, hasValue("nothing"), minLatency(3)), false},
		"none":                          {noneOf(0, hasValue("nothing"), minLatency(3)), true},
		"none with a match":             {noneOf(0, hasValue("nothing"), failed()), false},
		"a span with none":              {noneOf(spanScope, failed(), hasValue("tier")), true},
		"the one span that is the root": {allOf(spanScope, root, hasValue("tier", "gold")), true},
		"another span is not the root":  {allOf(spanScope, root, hasValue("card")), false},
		"nested list inherits the span": {allOf(spanScope, hasValue("card"), nested(noneOf(0, hasValue("tier")))), true},
		"nested list in trace scope":    {allOf(spanScope, hasValue("card"), nested(noneOf(traceScope, hasValue("tier")))), false},
		"nested list in root scope":     {allOf(spanScope, hasValue("card"), nested(allOf(rootScope, hasValue("tier")))), true},
	} {
		t.Run(name, func(t *testing.T) {
			got := evaluate(compile(t, setOf(c.policy)), tr)
			require.Equal(t, c.want, got.Matched)
			require.Equal(t, c.want, got.Keep)
			require.LessOrEqual(t, len(got.Reason), 256)
		})
	}
}

// keeps reports whether the policies, a YAML list, keep the trace.
func keeps(t *testing.T, policies string, tr policy.Trace) bool {
	set, err := policy.Read([]byte("policies: [" + policies + "]"))
	require.NoError(t, err)
	return evaluate(compile(t, set), tr).Keep
}

func TestOTTLConditions(t *testing.T) {
	const failing = `'HasPrefix(attributes["missing"], "x")'`
	tr := trace(t, order...)
	for rule, want := range map[string]bool{
		`ottl_condition: {span: ['IsRootSpan() and span.kind == SPAN_KIND_SERVER and attributes["tier"] == "gold"']}`:     true,
		`ottl_condition: {span: ['resource.attributes["region"] == "north-1" and scope.attributes["library"] == "net"']}`: true,
		`ottl_condition: {span: ['name == "charge" and attributes["tier"] == "gold"']}`:                                   false,
		`ottl_condition: {spanevent: ['spanevent.attributes["exception.type"] == "Declined" and span.name == "charge"']}`: true,
		`ottl_condition: {spanevent: ['span.name == "send"']}`:                                                            false,
		`all_of: {scope: span, conditions: [{status: {codes: [error]}}, {ottl_condition: {span: ['name == "charge"']}}]}`: true,
		`all_of: {scope: root, conditions: [{ottl_condition: {span: ['name == "charge"']}}]}`:                             false,
		`ottl_condition: {span: [` + failing + `, 'name == "send"']}`:                                                     true,
		`ottl_condition: {span: [` + failing + `, 'name == "send"'], error_mode: propagate}`:                              false,
		`none_of: {conditions: [{ottl_condition: {span: [` + failing + `]}}]}`:                                            true,
		`none_of: {conditions: [{ottl_condition: {span: [` + failing + `], error_mode: propagate}}]}`:                     false,
	} {
		require.Equal(t, want, keeps(t, "{name: a, "+rule+"}", tr), rule)
	}
	require.True(t, keeps(t, `{name: a, ottl_condition: {span: [`+failing+`], error_mode: propagate}},
		{name: b, ottl_condition: {span: ['name == "send"']}}`, tr), "an error affects only its policy")
}

func TestOTTLLimitKeepsTrace(t *testing.T) {
	const rule = `ottl_condition: {span: ['IsMatch(name, "a.{900}b")']}`
	large := trace(t, span{name: strings.Repeat("n", 10_000)}, span{name: strings.Repeat("n", 10_000), parent: 1})
	costly := "{name: a, " + strings.Replace(rule, "['", `['IsMatch(name, "c.{900}d") or `, 1)
	require.False(t, keeps(t, costly+"}", trace(t, order...)))
	require.True(t, keeps(t, costly+"}", large))
	require.True(t, keeps(t, costly+", drop: true}, {name: b, always: {}}", large))
}

func TestStoredCELDropsNoTraces(t *testing.T) {
	const cel = `expression: {cel: "trace.span_count > 100"}`
	for _, text := range []string{
		`policies: [{name: old, ` + cel + `, ratio: 0.000001}]`,
		`{policies: [{name: old, none_of: {conditions: [{` + cel + `}]}, budget: b}], budgets: [{name: b, ratio: 0.000001}]}`,
		`policies: [{name: old, ` + cel + `, drop: true}, {name: rest, always: {}}]`,
	} {
		m, err := policy.Read([]byte(text))
		require.NoError(t, err)

		set, errs := policy.Compile(m)
		require.Len(t, errs, 1)
		o := evaluate(set, trace(t, order...))
		require.True(t, o.Keep, text)
		require.Zero(t, o.Threshold, text)
	}
}

func TestRootRulesWithoutRoot(t *testing.T) {
	tr := trace(t, span{service: "shop", name: "a", parent: 9, end: time.Second, attributes: map[string]any{"a": 1}})
	for _, p := range []*samplingv1.Policy{
		{Name: "r", Rule: &samplingv1.Policy_Root{Root: &samplingv1.RootRule{}}},
		latency(&samplingv1.LatencyRule{Min: seconds(0.1)}),
		allOf(samplingv1.Scope_SCOPE_ROOT, hasValue("a")),
		ottl("IsRootSpan()"),
	} {
		require.False(t, evaluate(compile(t, setOf(p)), tr).Keep, p)
	}
	require.True(t, evaluate(compile(t, setOf(latency(&samplingv1.LatencyRule{
		Min: seconds(1), Measure: samplingv1.LatencyMeasure_LATENCY_MEASURE_CRITICAL_PATH,
	}))), tr).Keep)
}
