package knowledge

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/cause/fact"
)

func TestDefaultIsValidAndComplete(t *testing.T) {
	b, err := Load(File{"default.yaml", defaultYAML})
	require.NoError(t, err)
	require.Equal(t, Default(), b)

	builtIn := []fact.Symptom{
		fact.Latency, fact.Errors, fact.TrafficUp, fact.TrafficDown, fact.Silence, fact.SelfTime,
		fact.OwnErrors, fact.CPU, fact.Memory, fact.Disk, fact.Lag, fact.Metric, fact.ErrorLogs,
		fact.Network,
		fact.CallLatency, fact.CallErrors, fact.Transit, fact.PoolWait, fact.Unanswered,
		fact.Stopped, fact.NodeNotReady, fact.FailedScrapes, fact.FailedJob, fact.MissedJob,
	}
	for _, kind := range builtIn {
		require.NotNil(t, b.Symptom(kind), kind)
	}
	var kinds []Kind
	for _, f := range b.Faults {
		kinds = append(kinds, f.Kind)
	}
	require.Subset(t, kinds, []Kind{
		Unknown, Down, Errors, SlowCode, CPU, Memory, Disk, Queueing, SlowDependency, ConsumerLag, BadInstance, BadNode,
		BadDeploy, BadConfig, Overload, RetryStorm, LostContext, CrashLoop,
	})
}

func TestLoadExtendsAndReplaces(t *testing.T) {
	b, err := Load(File{"empty.yaml", "# nothing\n"}, File{"a.yaml", `
symptoms: [{name: expired, text: expired}]
---
faults:
  - {kind: certificate, title: Expired, required: [[expired]], next_steps: [Renew it., logs: Read the log.]}
  - {kind: cpu, title: Busy, required: [[cpu]]}
`})
	require.NoError(t, err)
	require.Len(t, b.Faults, len(Default().Faults)+1)
	require.Equal(t, requiredProbability, b.Fault("certificate").Expected["expired"])
	require.Equal(t, []Step{{View: ServiceView, Text: "Renew it."}, {View: LogsView, Text: "Read the log."}}, b.Fault("certificate").NextSteps)
	require.Equal(t, "Busy", b.Fault(CPU).Title)
	require.NotEqual(t, "Busy", Default().Fault(CPU).Title)
}

func TestLoadReportsFileAndLine(t *testing.T) {
	const fault = "faults:\n- kind: a\n  title: A\n"
	const metric = "metrics:\n- names: [a]\n  class: status\n"
	const valid = fault + "  required: [[cpu]]\n"
	for text, want := range map[string]string{
		"metrics:\n- names: [a]":                                  "line 2: class: must be one of",
		"metrics:\n- {names: [a_*], class: cpu}":                  "line 2: names: must be exact",
		metric + "  harmful: high":                                "line 4: harmful: must be one of",
		metric + "  failed: {code: (}":                            "line 4: failed: code: error parsing regexp",
		metric + "  subject: {team: [a]}":                         "line 4: subject: must be one of",
		metric + "  states:\n  - symptom: cpu":                    "line 4: states: line 5: above: above or below must be set",
		metric + "  states: [{symptom: x, above: 1}]":             `line 4: states: unknown symptom "x"`,
		metric + "  states: [{symptom: cpu, above: 1, of: b}]":    `line 4: states: metric "b" must be listed`,
		metric + "  states: [{symptom: cpu, above: 5, below: 1}]": "line 4: states: line 4: above: must be less than below",
		"aliases: {a: b, b: c}":                                   "line 1: aliases: a must refer to an entity that is not an alias",
		"faults: [\n":                                             "line 1:",
		"- a":                                                     "line 1: must be a mapping",
		"faults:\n- ~":                                            "line 2: kind: must match",
		fault:                                                     "line 2: required: must have at least one group",
		fault + "  required: [[cpus]]":                            `line 4: required: unknown symptom "cpus"`,
		fault + "  required: [cpu]":                               "line 4: required:",
		valid + "  title: B":                                      "line 5: title: must be set only once",
		valid + "  steps: []":                                     "line 5: steps: unknown field",
		valid + "  expected: {cpu: 1}":                            "line 5: expected: cpu must be above 0 and below 1, got 1",
		valid + "  next_steps: [profile: Take one.]":              "line 5: next_steps: must be a text, or map one of [service traces",
		valid + "  prior: .nan":                                   "line 5: prior: must be between 0 and 100",
		valid + "  entities: [pod]":                               "line 5: entities: must be one of",
		valid + "  contradicting: [cpu]":                          "line 5: contradicting: cpu is also required",
		"symptoms:\n- name: a":                                    `line 2: name: the new symptom "a" requires metric, text or severity`,
		"symptoms:\n- name: a\n  text: (":                         "line 3: text: error parsing regexp",
		"symptoms:\n- name: a\n  text: {}":                        "line 3: text: must be a string",
	} {
		_, err := Load(File{"my.yaml", text})
		require.ErrorContains(t, err, "my.yaml: "+want)
	}
}

func TestStateMetricsBeginWithThoseOfUsers(t *testing.T) {
	b, err := Load(File{"backup.yaml", `
symptoms: [{name: stale_backup, severity: warning}]
metrics:
  - {names: [vault.backup.age], class: status, states: [{symptom: stale_backup, above: 26}]}
  - {names: [wal_age], class: lag, states: [{symptom: stale_backup, where: {db: main}, above: 26}]}
  - {names: [pg_up], class: ignored}`})
	require.NoError(t, err)

	sent := []string{"kafka_brokers", "pg_up", "redis_memory_used_bytes", "threads", "up", "vault_backup_age_seconds", "wal_age"}
	want := []string{"vault_backup_age_seconds", "wal_age", "kafka_brokers", "up", "redis_memory_used_bytes"}
	require.Equal(t, want, b.Metrics.StateMetrics(sent))
}

func TestAliasAppliesWithinEachNamespace(t *testing.T) {
	b, err := Load(File{"aliases.yaml", `aliases: {legacy-cart: cart, "basket,namespace=old": "cart,namespace=shop", post: mail}`})
	require.NoError(t, err)

	want := []string{"basket,namespace=old", "cart,namespace=shop", "legacy-cart", "legacy-cart,namespace=shop"}
	require.Equal(t, want, b.WithAliases([]string{"cart,namespace=shop"}))
}
