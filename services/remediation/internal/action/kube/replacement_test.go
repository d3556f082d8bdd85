package kube

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
)

// replaceSettings makes the workload read settings-b instead of settings-a, and implicates the difference.
func (f *fixture) replaceSettings() ref {
	deploy := func(name, value string) {
		f.apply(fmt.Sprintf(`{apiVersion: v1, kind: ConfigMap, metadata: {name: %s}, data: {CALLS: %s}}`, name, value))
		f.deploy(release{version: "1", env: "{name: CALLS, valueFrom: {configMapKeyRef: {name: " + name + ", key: CALLS}}}"})
	}

	deploy("settings-a", "db")

	rollout := f.implicate(f.ref, "deployer", func() { deploy("settings-b", "wrong") })
	rollout.Implicated = false

	f.request.Cause.Object = &diagnosisv1.KubernetesObject{Kind: kindConfigMap, Namespace: f.ref.Namespace, Name: "settings-b"}
	f.request.Incident.Changes = []*diagnosisv1.Change{{
		Implicated: true, Object: f.request.Cause.Object, Operation: "updated", Time: rollout.Time, Replaces: "settings-a", Manager: "ann",
		Fields: []*diagnosisv1.FieldChange{{Path: "data.CALLS", Before: "db", After: "wrong"}}, OtherEdits: []*diagnosisv1.Change{rollout},
		Revert: &diagnosisv1.Revert{
			ApiVersion: "v1", Uid: string(f.find(refOf(f.request.Cause.Object)).UID), Patch: `[{"op": "replace", "path": "/data/CALLS", "value": "db"}]`,
		},
	}}

	return refOf(f.request.Cause.Object)
}

func TestIntegrationRevertReturnsToReplacedConfigMap(t *testing.T) {
	f := newFixture(t, kindDeployment)
	settings := f.replaceSettings()

	p := f.plan(revertKind)
	require.Equal(t, []string{"containers[app].env[CALLS].valueFrom.configMapKeyRef.name: settings-b -> settings-a"}, p.changes())

	p.run()
	require.Equal(t, readAtStart, f.workload().Spec.Template.usageOf("settings-a", []string{"CALLS"}))
	require.Equal(t, "wrong", f.values(settings)["CALLS"])
}

func TestIntegrationRevertRestoresValuesOfPrunedConfigMap(t *testing.T) {
	f := newFixture(t, kindDeployment)
	settings := f.replaceSettings()
	f.delete(kindConfigMap, "settings-a")

	p := f.plan(revertKind)
	require.Contains(t, p.DryRun, "and restart")
	require.Contains(t, p.Warnings[len(p.Warnings)-1], "settings-a no longer exists")

	p.run()
	require.Equal(t, "db", f.values(settings)["CALLS"])
	require.NoError(t, p.undo())

	f.patch(settings, "immutable: true")
	f.requireError(revertKind, action.ErrRefused, "immutable")
	f.requireError(revertKind, action.ErrRefused, "settings-a no longer exists")
}
