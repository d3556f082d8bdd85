package kube

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/triflow/triflow/services/remediation/internal/action"
)

func TestIntegrationPlanIsBoundToUIDAndSpec(t *testing.T) {
	f := newFixture(t, kindDeployment)
	f.deploy(v1)
	p := f.plan(restartKind)
	f.patch(f.ref, "metadata: {annotations: {team: shop}}")
	require.NoError(t, p.check(), "the resource version and generation have changed")

	require.NoError(t, resource(f.ref).Delete(t.Context(), f.ref.Name, metav1.DeleteOptions{}))
	require.ErrorIs(t, p.check(), action.ErrTargetChanged)
	f.requireError(restartKind, action.ErrRefused, "does not exist")
	f.deploy(v1)
	require.ErrorIs(t, p.apply(), action.ErrTargetChanged)
}

func TestIntegrationChangeBetweenReadAndWrite(t *testing.T) {
	f := newFixture(t, kindDeployment)
	f.deploy(v1, v2)
	f.transport.beforeWrite = sync.OnceFunc(func() { f.patch(f.ref, "metadata: {labels: {unrelated: change}}") })
	f.plan(scaleKind).run()
	f.transport.beforeWrite = sync.OnceFunc(func() { f.deploy(v3) })
	require.ErrorIs(t, f.plan(rollbackKind).apply(), action.ErrTargetChanged)
	require.Equal(t, "cart:3", f.image())
}

func TestIntegrationScaleAndUndoApplyOnce(t *testing.T) {
	forKinds(t, func(t *testing.T, f *fixture) {
		f.deploy(v1)
		p := f.plan(scaleKind)
		require.Equal(t, []string{"spec.replicas: 1 -> 2"}, p.changes())
		f.withLostResponses(2, p.apply)
		p.run()
		require.Len(t, f.pods(), 2)
		f.withLostResponses(2, p.undo)
		require.EqualValues(t, 1, f.workload().Spec.Replicas)

		require.ErrorIs(t, p.apply(), action.ErrTargetChanged, "a late retry")
		f.patch(f.ref, "spec: {replicas: 2}")
		require.ErrorIs(t, p.undo(), action.ErrTargetChanged, "another client has set the same value")
	}, kindDeployment, kindStatefulSet)
}

func TestIntegrationUndoReportsWhetherItRestored(t *testing.T) {
	f := newFixture(t, kindDeployment)
	f.deploy(v1)

	for _, want := range []string{"Restored", "Nothing to restore"} {
		p := f.plan(scaleKind)
		require.NoError(t, p.apply())
		if want != "Restored" {
			f.patch(f.ref, "spec: {replicas: 1}")
		}

		result, err := f.actions[scaleKind].Undo(t.Context(), p.call)
		require.NoError(t, err)
		require.Contains(t, result, want)
	}
}

func TestIntegrationPlanExplainsConflictAfterInterruption(t *testing.T) {
	f := newFixture(t, kindDeployment)
	f.deploy(v1, v2)
	p := f.plan(rollbackKind)
	require.Contains(t, p.Warnings, conflictWarning)

	f.transport.lossy = true
	require.ErrorIs(t, p.apply(), errLost)
	apply := func(force bool) error {
		const manifest = `{apiVersion: apps/v1, kind: Deployment, metadata: {name: cart}, spec: {selector: {matchLabels: {app: cart}},
  template: {metadata: {labels: {app: cart}}, spec: {containers: [{name: app, image: "cart:3"}]}}}}`
		options := metav1.PatchOptions{FieldManager: f.workload().ManagedFields[0].Manager, Force: &force}
		return errorOf(resource(f.ref).Patch(t.Context(), f.ref.Name, types.ApplyPatchType, []byte(manifest), options))
	}
	require.ErrorContains(t, apply(false), `conflict with "triflow"`)
	require.NoError(t, apply(true))
	f.deploy(release{version: "4"})
}

func TestIntegrationAutoscaler(t *testing.T) {
	f := newFixture(t, kindDeployment)
	f.deploy(v1, v2)
	scaled := f.plan(scaleKind)
	const autoscaler = `{apiVersion: autoscaling/v2, kind: HorizontalPodAutoscaler, metadata: {name: auto},
  spec: {maxReplicas: 5, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: %s}}}`
	f.apply(fmt.Sprintf(autoscaler, "another"))
	require.NoError(t, scaled.check())
	f.apply(fmt.Sprintf(autoscaler, "cart"))
	require.ErrorIs(t, scaled.check(), action.ErrRefused)
	f.requireError(scaleKind, action.ErrRefused, "HorizontalPodAutoscaler auto")

	p := f.plan(rollbackKind)
	f.patch(f.ref, "spec: {replicas: 3}")
	f.patch(f.ref, "spec: {replicas: 2}")
	require.NoError(t, p.apply(), "autoscaling must not void the plan")
	require.EqualValues(t, 2, f.workload().Spec.Replicas)
}

func TestIntegrationScaleBeyondQuotaFails(t *testing.T) {
	f := newFixture(t, kindDeployment)
	f.deploy(v1)
	f.apply(`{apiVersion: v1, kind: ResourceQuota, metadata: {name: one}, spec: {hard: {pods: "1"}}}`)
	f.await(func() bool { return f.status("v1", "ResourceQuota", "one")["used"] != nil })
	p := f.plan(scaleKind)
	require.NoError(t, p.apply())
	f.await(func() bool { return strings.Contains(p.progress().Detail, "quota: one") })

	f.advance(retryPeriod + time.Minute)
	p.awaitFailure("exceeded quota")
}

func TestDesiredReplicas(t *testing.T) {
	for query, want := range map[string]int32{
		"replicas=3": 3, "add=-1": 49, "factor=1.1": 55, "factor=1.01": 51, "factor=2&max_replicas=60": 60,
		// These are refused.
		"add=1&max_replicas=10": 0, "replicas=0": 0, "factor=NaN": 0, "add=x": 0, "add=1e20": 0,
	} {
		parameters := map[string]string{}
		for pair := range strings.SplitSeq(query, "&") {
			name, value, _ := strings.Cut(pair, "=")
			parameters[name] = value
		}

		got, err := desiredReplicas(50, parameters)
		require.Equal(t, want, got, query)
		require.Equal(t, want == 0, errors.Is(err, action.ErrRefused), query)
	}
}
