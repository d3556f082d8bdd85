package kube

import (
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

func TestDiffShowsChangedOrder(t *testing.T) {
	var before, after map[string]any
	require.NoError(t, yaml.Unmarshal([]byte(`{init: [{name: a}, {name: b, env: [{name: A}, {name: B}]}], volumes: [{name: v}]}`), &before))
	require.NoError(t, yaml.Unmarshal([]byte(`{init: [{name: b, env: [{name: B}, {name: A}]}, {name: a}], volumes: [{name: u}, {name: v}]}`), &after))
	require.Equal(t, []string{
		"spec.init (order): a, b -> b, a", "spec.init[b].env (order): A, B -> B, A", "spec.volumes[u].name:  -> u",
	}, planned{Step: &remediationv1.Step{Diff: diff("spec", before, after)}}.changes())
}
