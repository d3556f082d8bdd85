package stepdiff

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

func TestFieldsShowChangedOrder(t *testing.T) {
	var before, after map[string]any
	require.NoError(t, yaml.Unmarshal([]byte(`{init: [{name: a}, {name: b, env: [{name: A}, {name: B}]}], volumes: [{name: v}]}`), &before))
	require.NoError(t, yaml.Unmarshal([]byte(`{init: [{name: b, env: [{name: B}, {name: A}]}, {name: a}], volumes: [{name: u}, {name: v}]}`), &after))
	require.Equal(t, []string{
		"spec.init (order): a, b -> b, a", "spec.init[b].env (order): A, B -> B, A", "spec.volumes[u].name:  -> u",
	}, describe(Fields("spec", before, after)))
}

func TestFieldsMaskOnlyCredentials(t *testing.T) {
	var before, after map[string]any
	require.NoError(t, yaml.Unmarshal([]byte(`{args: [--db-password, hunter1], env: [{name: TIMEOUT, value: 3s}]}`), &before))
	require.NoError(t, yaml.Unmarshal([]byte(`{args: [--db-password, hunter2], env: [{name: TIMEOUT, value: 5ms}]}`), &after))

	changes := Fields("spec", before, after)
	require.Equal(t, []string{"spec.args[1]: xxxxx -> xxxxx", "spec.env[TIMEOUT].value: 3s -> 5ms"}, describe(changes))
	require.True(t, changes[0].GetRedacted())
	require.False(t, changes[1].GetRedacted())

	file := Fields("data", nil, map[string]any{"app.ini": "password = hunter2\nretries = 5"})
	require.Equal(t, "password = xxxxx\nretries = 5", file[len(file)-1].GetAfter())
}

func describe(changes []*remediationv1.FieldChange) (lines []string) {
	for _, c := range changes {
		lines = append(lines, fmt.Sprintf("%s: %s -> %s", c.GetPath(), c.GetBefore(), c.GetAfter()))
	}
	return lines
}
