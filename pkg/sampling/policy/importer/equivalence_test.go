package importer_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/sampling/policy"
	"github.com/triflow/triflow/pkg/sampling/policy/importer"
	"github.com/triflow/triflow/pkg/sampling/policy/internal/policytest"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// keptReferenceTraces returns the 1-based numbers of the reference traces that set keeps.
func keptReferenceTraces(t *testing.T, set *samplingv1.PolicySet) []int {
	text, err := os.ReadFile("testdata/reference-traces.json")
	require.NoError(t, err)
	request, _, err := otlp.Transcode(nil, otlp.SignalTraces, text, 1<<20)
	require.NoError(t, err)
	var view otlp.Traces
	require.NoError(t, view.Scan(request, otlp.LevelAll))

	compiled, errs := policy.Compile(set)
	require.Empty(t, errs)

	kept := []int{}
	for i, o := range compiled.Evaluate(new(policy.State), time.Unix(1, 0), policytest.Collect(&view)) {
		if o.Keep {
			kept = append(kept, i+1)
		}
	}
	return kept
}

func TestKeepsSameTracesAsCollector(t *testing.T) {
	text, err := os.ReadFile("testdata/reference.yaml")
	require.NoError(t, err)
	var cases []struct {
		Chain []any
		Kept  []int
	}
	require.NoError(t, yaml.Unmarshal(text, &cases))
	require.NotEmpty(t, cases)

	for n, c := range cases {
		config, ids := "processors:\n  tail_sampling/unused: {policies: [{name: all, type: always_sample}]}\n", ""
		for i, policies := range c.Chain {
			encoded, err := json.Marshal(policies)
			require.NoError(t, err)

			config += fmt.Sprintf("  tail_sampling/%d: {policies: %s}\n", i, encoded)
			ids += fmt.Sprintf("tail_sampling/%d, ", i)
		}
		t.Run(strconv.Itoa(n), func(t *testing.T) {
			set, report, err := importer.Collector([]byte(config + pipeline(ids+"batch")))
			require.NoError(t, errors.Join(err, report.Err(importer.Approximated)))
			require.Equal(t, c.Kept, keptReferenceTraces(t, set), config)
		})
	}
}

func pipeline(processors string) string {
	return "service: {pipelines: {traces: {receivers: [otlp], processors: [" + processors + "], exporters: [otlp]}}}"
}

const (
	half     = `{name: half, type: probabilistic, probabilistic: {sampling_percentage: 50}}`
	salted   = `{name: salted, type: probabilistic, probabilistic: {sampling_percentage: 20, hash_salt: x}}`
	limited  = `{name: limited, type: rate_limiting, rate_limiting: {spans_per_second: 5}}`
	samplers = `
connectors: {forward: {}, routing: {}, span_metrics: {}}
processors:
  tail_sampling/half: &half {policies: [` + half + `]}
  tail_sampling/again: *half
  tail_sampling/salted: {<<: *half, policies: [` + salted + `]}
  tail_sampling/limited: {policies: [` + limited + `]}
`
	connected = `
service:
  pipelines:
    traces/in: {receivers: [otlp], processors: [tail_sampling/half], exporters: [forward]}
    traces/out: {receivers: [forward], processors: [tail_sampling/salted], exporters: [otlp]}
    traces/metrics: {receivers: [otlp], exporters: [span_metrics]}
`
)

func TestChainedRatios(t *testing.T) {
	for service, want := range map[string]float64{
		pipeline("tail_sampling/half, tail_sampling/again, transform"): 0.5,
		pipeline("tail_sampling/half, tail_sampling/salted"):           0.1,
		connected: 0.1,
	} {
		set, report, err := importer.Collector([]byte(samplers + service))
		require.NoError(t, errors.Join(err, report.Err(importer.Approximated)))
		require.Len(t, set.GetPolicies(), 1)
		require.Equal(t, want, set.GetPolicies()[0].GetProbabilistic().GetRatio())
		require.True(t, set.GetPolicies()[0].GetProportional())
	}
}

func TestCollectorImportReportsEveryDifference(t *testing.T) {
	one := func(kind, settings string) string {
		return fmt.Sprintf("policies: [{name: mine, type: %[1]s, %[1]s: {%s}}]", kind, settings)
	}
	for _, c := range [][2]string{
		{samplers, "service.pipelines is required"},
		{samplers + pipeline("batch"), "no effect"},
		{samplers + pipeline("tail_sampling/typo"), "tail_sampling/typo is not defined"},
		{samplers + pipeline("tail_sampling/half, filter/health"), "unsupported: processor filter/health"},
		{samplers + pipeline("probabilistic_sampler, tail_sampling/half"), "unsupported: processor probabilistic_sampler"},
		{samplers + pipeline("transform, tail_sampling/half"), "approximated: processor transform"},
		{samplers + pipeline("tail_sampling/limited, tail_sampling/half"), "limited.*only in the last processor"},
		{samplers + strings.ReplaceAll(connected, "forward", "routing"), "connector routing"},
		{samplers + strings.ReplaceAll(connected, "span_metrics", "otlp"), "traces/metrics samples with"},
		{samplers + strings.ReplaceAll(connected, "exporters: [otlp]", "exporters: [forward]"), "cycle"},
		{"policies: [" + half + ", " + salted + "]", "salted.*independently"},
		{"{policies: [], maximum_trace_size_bytes: 5}", "by size"},
		{one("drop", "drop_sub_policy: ["+half+"]"), "mine.*within drop"},
		{one("not", "not_sub_policy: "+half), "mine.*within not"},
		{one("composite", "max_total_spans_per_second: 9, composite_sub_policy: ["+half+"]"), "mine.*within composite"},
		{one("and", "and_sub_policy: ["+limited+", "+half+"]"), "mine.*must be the last step"},
		{one("and", "and_sub_policy: ["+half+", "+limited+"]"), "mine.*cannot be combined"},
		{one("latency", "threshold: 5"), "threshold.*mine.*unknown setting"},
		{one("latency", "threshold_ms: 5s"), "mine.*must be a number"},
		{one("string_attribute", `key: a, values: ["${env:A}"]`), "mine.*variable expansion"},
		{one("string_attribute", "key: a"), "mine.*at least one value"},
		{one("boolean_attribute", "key: a, value: maybe"), "mine.*true or false"},
		{one("status_code", "status_codes: [FAILED]"), "mine.*UNSET, OK or ERROR"},
		{one("rate_limiting", "spans_per_second: -1"), "mine.*at least 1"},
		{one("ottl_condition", "span: ['Size(name) > 3']"), "mine.*undefined function"},
		{one("ottl_condition", "span: ['kind > 2'], error_mode: loud"), "mine.*error_mode must be"},
		{one("vendor", ""), "mine.*unknown"},
	} {
		_, report, err := importer.Collector([]byte(c[0]))
		require.Regexp(t, c[1], errors.Join(err, report.Err(importer.Approximated)), c[0])
	}
}
