package policy_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// An order: the shop answers in 2 s after a payment that failed, and a mail goes out 8 s later.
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

func TestEveryRuleMatchesWhatItSays(t *testing.T) {
	const (
		ofTrace = samplingv1.Scope_SCOPE_TRACE
		ofSpan  = samplingv1.Scope_SCOPE_SPAN
		ofRoot  = samplingv1.Scope_SCOPE_ROOT
	)
	tagged := func(r *samplingv1.AttributeRule) *samplingv1.Policy { return attribute(r) }
	of := func(key string, source samplingv1.AttributeSource) *samplingv1.Policy {
		return attribute(&samplingv1.AttributeRule{Key: key, Source: source})
	}
	measured := func(m samplingv1.LatencyMeasure, least, most float64) *samplingv1.Policy {
		r := &samplingv1.LatencyRule{Measure: m, Min: seconds(least)}
		if most > 0 {
			r.Max = seconds(most)
		}
		return latency(r)
	}
	spans := func(least, most uint32) *samplingv1.Policy {
		return &samplingv1.Policy{Name: "count", Rule: &samplingv1.Policy_SpanCount{SpanCount: &samplingv1.SpanCountRule{Min: least, Max: most}}}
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
		"range has the mail":                   {measured(samplingv1.LatencyMeasure_LATENCY_MEASURE_RANGE, 10, 0), true},
		"critical path has not":                {measured(samplingv1.LatencyMeasure_LATENCY_MEASURE_CRITICAL_PATH, 2.001, 0), false},
		"critical path has the answer":         {measured(samplingv1.LatencyMeasure_LATENCY_MEASURE_CRITICAL_PATH, 2, 0), true},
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
		"pattern fits a part":                  {tagged(&samplingv1.AttributeRule{Key: "card", Patterns: []string{"^x", "is"}}), true},
		"pattern that does not fit":            {tagged(&samplingv1.AttributeRule{Key: "card", Patterns: []string{"^is"}}), false},
		"pattern on a number":                  {tagged(&samplingv1.AttributeRule{Key: "retries", Patterns: []string{"^3$"}}), true},
		"number in a range":                    {tagged(&samplingv1.AttributeRule{Key: "http.response.status_code", Min: proto.Float64(500), Max: proto.Float64(599)}), true},
		"number below it":                      {tagged(&samplingv1.AttributeRule{Key: "http.response.status_code", Min: proto.Float64(501)}), false},
		"number above it":                      {tagged(&samplingv1.AttributeRule{Key: "http.response.status_code", Max: proto.Float64(499)}), false},
		"number sent as text":                  {tagged(&samplingv1.AttributeRule{Key: "code", Min: proto.Float64(400)}), true},
		"text that is no number":               {tagged(&samplingv1.AttributeRule{Key: "card", Min: proto.Float64(0)}), false},
		"resource":                             {tagged(&samplingv1.AttributeRule{Key: "region", Values: []string{"north-1"}}), true},
		"resource asked for":                   {of("region", samplingv1.AttributeSource_ATTRIBUTE_SOURCE_RESOURCE), true},
		"resource is not the span":             {of("region", samplingv1.AttributeSource_ATTRIBUTE_SOURCE_SPAN), false},
		"span is not the resource":             {of("tier", samplingv1.AttributeSource_ATTRIBUTE_SOURCE_RESOURCE), false},
		"scope":                                {of("library", samplingv1.AttributeSource_ATTRIBUTE_SOURCE_SCOPE), true},
		"event":                                {of("exception.type", samplingv1.AttributeSource_ATTRIBUTE_SOURCE_EVENT), true},
		"link":                                 {of("cause", samplingv1.AttributeSource_ATTRIBUTE_SOURCE_LINK), true},
		"event is not the link":                {of("cause", samplingv1.AttributeSource_ATTRIBUTE_SOURCE_EVENT), false},
		"as many spans":                        {spans(3, 3), true},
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
		"root came":                            {&samplingv1.Policy{Name: "r", Rule: &samplingv1.Policy_Root{Root: &samplingv1.RootRule{}}}, true},
		"service with a span":                  {inService("mail"), true},
		"service without":                      {inService("cart"), false},
		"at its expiry":                        {until(noon), true},
		"after its expiry":                     {until(noon.Add(-1)), false},

		"all, each on another span":       {allOf(ofTrace, hasValue("tier", "gold"), hasValue("card", "visa")), true},
		"all on one span":                 {allOf(ofSpan, hasValue("tier", "gold"), hasValue("card", "visa")), false},
		"all on one span that has them":   {allOf(ofSpan, hasValue("final"), hasValue("card", "visa"), failed(), takes(0.5)), true},
		"latency in a span is its own":    {allOf(ofSpan, hasValue("card", "visa"), takes(0.501)), false},
		"all on the root":                 {allOf(ofRoot, hasValue("tier", "gold"), takes(2)), true},
		"the root itself did not fail":    {allOf(ofRoot, failed()), false},
		"any":                             {anyOf(0, hasValue("nothing"), failed()), true},
		"any of those that do not hold":   {anyOf(0, hasValue("nothing"), takes(3)), false},
		"none":                            {noneOf(0, hasValue("nothing"), takes(3)), true},
		"none with one that holds":        {noneOf(0, hasValue("nothing"), failed()), false},
		"a span with none":                {noneOf(ofSpan, failed(), hasValue("tier")), true},
		"the one span that is the root":   {allOf(ofSpan, root, hasValue("tier", "gold")), true},
		"another span is not the root":    {allOf(ofSpan, root, hasValue("card")), false},
		"a list within has the same span": {allOf(ofSpan, hasValue("card"), nested(noneOf(0, hasValue("tier")))), true},
		"a list within asks the trace":    {allOf(ofSpan, hasValue("card"), nested(noneOf(ofTrace, hasValue("tier")))), false},
		"a list within asks the root":     {allOf(ofSpan, hasValue("card"), nested(allOf(ofRoot, hasValue("tier")))), true},
	} {
		t.Run(name, func(t *testing.T) {
			got := judge(compile(t, setOf(c.policy)), tr)
			require.Equal(t, c.want, got.Matched)
			require.Equal(t, c.want, got.Keep)
			require.LessOrEqual(t, len(got.Reason), 256)
		})
	}
}

func TestExpressionsSeeTheTraceAndItsSpans(t *testing.T) {
	tr := trace(t, order...)
	for text, want := range map[string]bool{
		`trace.duration == duration("10s") && trace.root_duration == duration("2s")`:                                 true,
		`trace.critical_path < duration("3s") && trace.span_count == 3 && trace.has_root`:                            true,
		`trace.status == "error" && root.status == "unset" && root.kind == "server"`:                                 true,
		`trace.services == ["shop", "payment", "mail"]`:                                                              true,
		`"mail" in trace.services && !("cart" in trace.services)`:                                                    true,
		`root.name == "POST /order" && root.service == "shop" && root.is_root && root.flags == 259`:                  true,
		`root.trace_state.contains("rojo=1")`:                                                                        true,
		`root.attributes["http.response.status_code"] >= 500`:                                                        true,
		`root.attributes["http.response.status_code"] == 500.0`:                                                      true,
		`root.resource["region"].startsWith("north")`:                                                                true,
		`root.attributes["nothing"] != "x"`:                                                                          false, // it fails
		`"nothing" in root.attributes`:                                                                               false,
		`has(root.attributes.tier) && !has(root.attributes.nothing)`:                                                 true,
		`spans.exists(s, s.service == "payment" && s.status_message == "because" && s.attributes["final"])`:          true,
		`spans.exists(s, s.attributes["card"] == "visa")`:                                                            true,
		`spans.exists(s, s.attributes["hops"][1] == 1 && size(s.attributes) == 6)`:                                   true,
		`spans.exists(s, s.events.exists(e, e.name == "exception" && e.attributes["exception.type"] == "Declined"))`: true,
		`spans.all(s, s.duration < duration("3s"))`:                                                                  true,
		`spans.filter(s, s.kind == "consumer").size() == 2`:                                                          false,
		`spans.map(s, s.attributes).exists(a, a.exists(k, k == "card"))`:                                             true,
		`spans[0] == root && spans[1] != root`:                                                                       true,
		`root.name.matches("^POST")`:                                                                                 true,
		`root.name.matches(root.service + "(((a{100}){100}){100})")`:                                                 false, // too large
	} {
		t.Run(text, func(t *testing.T) {
			require.Equal(t, want, judge(compile(t, setOf(expression(text))), tr).Keep)
		})
	}
}

func TestAnExpressionInTheScopeOfASpanNamesIt(t *testing.T) {
	tr := trace(t, order...)
	cel := func(text string) *samplingv1.Condition {
		return &samplingv1.Condition{Rule: &samplingv1.Condition_Expression{Expression: &samplingv1.ExpressionRule{Cel: text}}}
	}
	require.True(t, judge(compile(t, setOf(allOf(samplingv1.Scope_SCOPE_SPAN, failed(), cel(`span.service == "payment"`)))), tr).Keep)
	require.False(t, judge(compile(t, setOf(allOf(samplingv1.Scope_SCOPE_ROOT, cel(`span.service == "payment"`)))), tr).Keep)
}

func TestAnExpressionThatCostsTooMuchDoesNotHold(t *testing.T) {
	s := compile(t, setOf(expression(`spans.all(a, spans.all(b, spans.all(c, a.name + b.name + c.name != "")))`)))
	require.True(t, judge(s, trace(t, order...)).Keep)
	many := make([]span, 100)
	for i := range many {
		many[i] = span{name: "n", parent: i}
	}
	require.False(t, judge(s, trace(t, many...)).Keep)
}

func TestWithoutARootNothingIsSaidOfIt(t *testing.T) {
	tr := trace(t, span{service: "shop", name: "a", parent: 9, end: time.Second, attributes: map[string]any{"a": 1}})
	for _, p := range []*samplingv1.Policy{
		{Name: "r", Rule: &samplingv1.Policy_Root{Root: &samplingv1.RootRule{}}},
		latency(&samplingv1.LatencyRule{Min: seconds(0.1)}),
		allOf(samplingv1.Scope_SCOPE_ROOT, hasValue("a")),
		expression(`root.name == "a" || root.name != "a"`),
	} {
		require.False(t, judge(compile(t, setOf(p)), tr).Keep, p)
	}
	require.True(t, judge(compile(t, setOf(latency(&samplingv1.LatencyRule{
		Min: seconds(1), Measure: samplingv1.LatencyMeasure_LATENCY_MEASURE_CRITICAL_PATH,
	}))), tr).Keep)
}
