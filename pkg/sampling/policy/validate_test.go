package policy_test

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/triflow/triflow/pkg/sampling/policy"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

func TestValidationErrors(t *testing.T) {
	deep := `{"status": {"codes": [3]}}`
	for range 9 {
		deep = `{"allOf": {"conditions": [` + deep + `]}}`
	}

	for text, want := range map[string]string{
		`{"policies": [{"always": {}}]}`:                                                     "policies[0].name: 0 characters, want 1 to 64",
		`{"policies": [{"name": "Upper case", "always": {}}]}`:                               `policies[0].name: "Upper case", want only a-z, 0-9, '-', '_', '.' and '/'`,
		`{"policies": [{"name": "` + strings.Repeat("a", 65) + `", "always": {}}]}`:          "policies[0].name: 65 characters, want 1 to 64",
		`{"policies": [{"name": "a", "always": {}}, {"name": "a", "always": {}}]}`:           `policies[1].name: "a" is already used by policies[0]`,
		`{"policies": [{"name": "a", "probabilistic": {"ratio": "NaN"}}]}`:                   "policies[0].probabilistic.ratio: NaN, want 2^-56 to 1",
		`{"policies": [{"name": "a", "always": {}, "ratio": 2}]}`:                            "policies[0].ratio: 2, want 2^-56 to 1",
		`{"policies": [{"name": "a", "probabilistic": {"ratio": 1}, "ratio": 1}]}`:           "policies[0]: probabilistic cannot be combined with ratio, budget or drop",
		`{"policies": [{"name": "a", "status": {}}]}`:                                        "policies[0].status.codes: must not be empty",
		`{"policies": [{"name": "a", "status": {"codes": [3, 0]}}]}`:                         "policies[0].status.codes[1]: STATUS_CODE_UNSPECIFIED, want UNSET, OK or ERROR",
		`{"policies": [{"name": "a", "latency": {}}]}`:                                       "policies[0].latency.min: 0s, want more than 0s",
		`{"policies": [{"name": "a", "latency": {"min": "1s", "max": "1s"}}]}`:               "policies[0].latency.max: 1s, want more than min (1s)",
		`{"policies": [{"name": "a", "latency": {"min": "1s", "measure": 7}}]}`:              "policies[0].latency.measure: 7, want ROOT, RANGE or CRITICAL_PATH",
		`{"policies": [{"name": "a", "attribute": {}}]}`:                                     "policies[0].attribute.key: 0 bytes, want 1 to 256",
		`{"policies": [{"name": "a", "attribute": {"key": "k", "patterns": ["("]}}]}`:        "policies[0].attribute.patterns[0]: error parsing regexp: missing closing ): `(`",
		`{"policies": [{"name": "a", "attribute": {"key": "k", "patterns": [""]}}]}`:         "policies[0].attribute.patterns[0]: 0 bytes, want 1 to 1024",
		`{"policies": [{"name": "a", "attribute": {"key": "k", "min": 2, "max": 1}}]}`:       "policies[0].attribute.max: 1, want at least min (2)",
		`{"policies": [{"name": "a", "attribute": {"key": "k", "source": 9}}]}`:              "policies[0].attribute.source: 9, want SPAN, RESOURCE, SCOPE, EVENT or LINK",
		`{"policies": [{"name": "a", "spanCount": {"min": 3, "max": 2}}]}`:                   "policies[0].span_count.max: 2, want at least min (3), or 0",
		`{"policies": [{"name": "a", "traceState": {}}]}`:                                    "policies[0].trace_state.key: 0 bytes, want 1 to 256",
		`{"policies": [{"name": "a", "traceFlags": {"flags": 256}}]}`:                        "policies[0].trace_flags.flags: 256, want 1 to 255",
		`{"policies": [{"name": "a", "span": {}}]}`:                                          "policies[0].span: service, operation or kind is required",
		`{"policies": [{"name": "a", "span": {"kind": 300}}]}`:                               "policies[0].span.kind: 300, want 1 to 5",
		`{"policies": [{"name": "a", "allOf": {}}]}`:                                         "policies[0].all_of.conditions: 0 conditions, want 1 to 50",
		`{"policies": [{"name": "a", "anyOf": {"conditions": [{}]}}]}`:                       "policies[0].any_of.conditions[0]: rule is missing or unknown",
		`{"policies": [{"name": "a", "anyOf": {"scope": 9, "conditions": [{"root": {}}]}}]}`: "policies[0].any_of.scope: 9, want TRACE, SPAN or ROOT",
		`{"policies": [{"name": "a", "anyOf": {"conditions": [` + deep + `]}}]}`: "policies[0].any_of.conditions[0]" +
			strings.Repeat(".all_of.conditions[0]", 7) + ".all_of: nested deeper than 8",
		`{"policies": [{"name": "a", "ottlCondition": {}}]}`:                                                                         "policies[0].ottl_condition: 0 span and spanevent conditions, want 1 to 50",
		`{"policies": [{"name": "a", "expression": {"cel": "true"}}]}`:                                                               `policies[0].expression.cel: CEL is no longer supported; replace expression with ottl_condition: {span: ['span.attributes["key"] == "value"']}`,
		`{"policies": [{"name": "a"}]}`:                                                                                              "policies[0]: rule is missing or unknown",
		`{"policies": [{"name": "a", "always": {}, "budget": "b"}]}`:                                                                 `policies[0].budget: unknown budget "b"`,
		`{"policies": [{"name": "a", "always": {}, "weight": 1}]}`:                                                                   "policies[0].weight: 1, must be positive and requires a budget",
		`{"policies": [{"name": "a", "always": {}, "keyFields": ["service"]}]}`:                                                      "policies[0].key_fields: requires a budget",
		`{"budgets": [{"name": "b", "ratio": 1}], "policies": [{"name": "a", "always": {}, "budget": "b", "keyFields": ["span."]}]}`: `policies[0].key_fields[0]: "span.", want service, operation, status, span.KEY or resource.KEY`,
		`{"budgets": [{"name": "b"}]}`:                                                                                               "budgets[0]: target is missing or unknown",
		`{"budgets": [{"name": "b", "ratio": 2}]}`:                                                                                   "budgets[0].ratio: 2, want more than 0 and at most 1",
		`{"budgets": [{"name": "b", "spansPerSecond": 0}]}`:                                                                          "budgets[0].spans_per_second: 0, want more than 0 and finite",
		`{"budgets": [{"name": "b", "ratio": 1}, {"name": "b", "ratio": 1}]}`:                                                        `budgets[1].name: "b" is already used by budgets[0]`,
	} {
		var m samplingv1.PolicySet
		require.NoError(t, protojson.Unmarshal([]byte(text), &m), text)
		var got []string
		for _, f := range policy.Validate(&m) {
			got = append(got, f.Path+": "+f.Text)
		}
		require.Equal(t, []string{want}, got, text)
	}
}

func TestRejectsInvalidDuration(t *testing.T) {
	p := latency(&samplingv1.LatencyRule{Min: &durationpb.Duration{Seconds: 1, Nanos: -1}})
	require.Equal(t, []policy.FieldError{{Path: "policies[0].latency.min", Text: "1 s and -1 ns, want a valid duration"}}, policy.Validate(setOf(p)))
}

func TestSetLimits(t *testing.T) {
	var many samplingv1.PolicySet
	for i := range 101 {
		many.Policies = append(many.Policies, always(fmt.Sprint("p", i)))
	}
	require.Equal(t, []policy.FieldError{{Path: "policies", Text: "101 policies, want at most 100"}}, policy.Validate(&many))
	many.Policies = many.Policies[:100]
	require.Empty(t, policy.Validate(&many))

	large := setOf(attribute(&samplingv1.AttributeRule{Key: "k", Values: []string{strings.Repeat("v", 256<<10)}}))
	require.ErrorContains(t, fmt.Errorf("%v", policy.Validate(large)), "want at most 262144")
	large.Policies[0].GetAttribute().Values = make([]string, 1001)
	require.ErrorContains(t, fmt.Errorf("%v", policy.Validate(large)), "1001 values, want at most 1000")
}

func TestCompileSkipsInvalidPolicies(t *testing.T) {
	set, errs := policy.Compile(setOf(probabilistic("bad", math.NaN()), &samplingv1.Policy{Name: "newer"}, errors("errors")))
	require.Len(t, errs, 2)
	require.False(t, evaluate(set, facts(t, &samplingv1.TraceFacts{})).Matched)
	require.Equal(t, "errors", evaluate(set, facts(t, &samplingv1.TraceFacts{Status: samplingv1.StatusCode_STATUS_CODE_ERROR})).Policy)
}

func FuzzCompile(f *testing.F) {
	for _, p := range []*samplingv1.Policy{always("a"), errors("b"), ottl("IsRootSpan()"), allOf(2, hasValue("k", "v"), minLatency(1))} {
		b, err := proto.Marshal(setOf(p))
		require.NoError(f, err)
		f.Add(b)
	}

	tr := trace(f, order...)
	f.Fuzz(func(t *testing.T, b []byte) {
		var m samplingv1.PolicySet
		if proto.Unmarshal(b, &m) != nil {
			return
		}

		set, _ := policy.Compile(&m)
		evaluate(set, tr)
	})
}
