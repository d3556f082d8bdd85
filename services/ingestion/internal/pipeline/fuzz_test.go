package pipeline_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/ingestion/internal/pipeline"
)

// allStages is a configuration with every kind of stage for each signal.
func allStages() string {
	var b strings.Builder
	b.WriteString("pipelines:\n")

	for _, s := range signals {
		aggregate := map[otlp.Signal]string{otlp.SignalTraces: `filter: {drop: ['spanevent.name == "a"']}`, otlp.SignalLogs: "aggregate: {by: [log.event_name]}", otlp.SignalMetrics: "aggregate: {drop: [a, \"*b\"]}"}[s]
		fmt.Fprintf(&b, `
- name: %[1]s
  signal: %[1]s
  match: ['resource.attributes["x"] != "y"']
  stages:
    - filter: {drop: ['%[4]s["drop"] != nil']}
    - transform: {conditions: ['Len(%[4]s) < 3'], statements: ['set(%[4]s["all"], %[4]s)', 'delete_key(%[4]s, "env2")']}
    - transform: {statements: ['merge_maps(resource.attributes, resource.attributes["m"], "upsert")']}
    - transform: {statements: ['replace_pattern(%[2]s, "c", "$0", SHA256)', 'truncate_all(%[4]s, 9, false)']}
    - transform: {context: scope, statements: ['replace_pattern(name, "a+", "$0$0")']}
    - mask: {keys: ["h*"], action: hash, salt_env: SALT}
    - %[3]s
    - route: {when: ['HasPrefix(%[2]s, "a")'], to: [backend, 'pipeline:%[1]s-mask']}
    - mask: {keys: ["*b*", a], patterns: ['\d{3}'], action: drop}
- name: %[1]s-mask
  signal: %[1]s
  match: 'false'
  stages:
    - mask: {keys: ["*.password"], patterns: ['a+'], action: redact}
`, s, nameField(s), aggregate, attributesField(s))
	}
	return b.String()
}

func examples(t require.TestingT) (payloads [][]byte) {
	for _, s := range signals {
		pairs := []*commonv1.KeyValue{
			pair("a", text("123")), pair("m", kvlist(pair("password", list(text("aa"), number(1234))))), pair("drop", number(1)),
		}
		payloads = append(payloads, encode(t, message(s, pairs, item{"a", pairs[:2]}, item{"b", pairs}, item{"c", pairs[:1]})))
	}
	return payloads
}

func FuzzRun(f *testing.F) {
	for s, payload := range examples(f) {
		f.Add(uint8(s), payload)
	}

	set := load(f, allStages(), "backend")
	f.Fuzz(func(t *testing.T, signal uint8, payload []byte) {
		s := otlp.Signal(signal % 3)
		r := &otlp.Request{}
		if r.Scan(s, payload, nil) != nil {
			return
		}

		out := &pipeline.Output{}
		in := pipeline.Input{Signal: s, Payload: r.Sanitized(), Items: r.Items - r.Rejected, Tenant: "acme", To: []string{"", "backend", pipeline.DefaultDestination}[signal/3%3]}
		if err := set.Run(in, out); err != nil {
			require.ErrorContains(t, err, "decode") // pdata rejects known fields with another wire type
			return
		}

		for _, f := range out.Counts {
			require.EqualValues(t, r.Items-r.Rejected, f.Items())
		}

		for _, p := range out.Parts {
			got := &otlp.Request{}
			require.NoError(t, got.Scan(s, p.Payload, nil))
			require.Empty(t, got.Rejections())
		}

		again := &pipeline.Output{}
		require.NoError(t, set.Run(in, again))
		require.Equal(t, out, again)
	})
}

func FuzzLoad(f *testing.F) {
	f.Add(allStages())

	for _, s := range []string{`{filter: {keep: 'true'}}`, `{route: {to: [service]}}`, `{mask: {keys: ["a*"]}}`, `{transform: {statements: ['set(span.name, "a")']}}`} {
		f.Add(stages(otlp.SignalTraces, s))
	}

	payloads := examples(f)
	f.Fuzz(func(t *testing.T, text string) {
		set, err := pipeline.Load([]byte(text), []string{"backend"}, lookup)
		if err != nil {
			return
		}

		for s, payload := range payloads {
			out := runValid(t, set, otlp.Signal(s), payload)
			require.Equal(t, out, runValid(t, set, otlp.Signal(s), payload))
		}

		nodes, edges := set.Graph()
		require.NotEmpty(t, nodes)
		require.NotEmpty(t, edges)
	})
}
