package kube

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
)

var v1, v2, v3 = release{version: "1"}, release{version: "2"}, release{version: "3"}

func TestIntegrationRollbackAndUndoApplyOnce(t *testing.T) {
	forKinds(t, func(t *testing.T, f *fixture) {
		f.deploy(release{version: "1", env: "{name: OLD_TOKEN, value: secret1}"})
		good := f.workload()
		f.deploy(release{version: "2", env: "{name: NEW, value: new}"})
		f.patch(f.ref, "metadata: {annotations: {team: new}}")
		bad := f.workload()

		p := f.plan(rollbackKind)
		require.Equal(t, []string{
			"containers[app].env[NEW].name: NEW -> ", "containers[app].env[NEW].value: new -> ",
			"containers[app].env[OLD_TOKEN].name:  -> OLD_TOKEN", "containers[app].env[OLD_TOKEN].value:  -> xxxxx",
			"containers[app].image: cart:2 -> cart:1",
		}, p.changes())
		require.NotContains(t, p.String(), "secret")
		require.Equal(t, []string{conflictWarning}, p.Warnings)
		require.NoError(t, p.check())
		require.NoError(t, p.undo(), "there is nothing to undo")
		require.Equal(t, bad.Generation, f.workload().Generation)

		f.withLostResponses(2, p.apply) // the template and its ownership
		p.run()
		require.Equal(t, good.Spec.Template, f.workload().Spec.Template)
		require.Equal(t, "new", f.workload().Annotations["team"])
		history, err := f.cluster.revisions(t.Context(), bad)
		require.NoError(t, err)
		require.Len(t, history, 2, "the old revision must be reused")

		f.withLostResponses(2, p.undo)
		require.ErrorIs(t, p.apply(), action.ErrTargetChanged, "a late retry")
		require.Equal(t, bad.Spec.Template, f.workload().Spec.Template)
		require.Equal(t, bad.Generation+2, f.workload().Generation)
	}, kindDeployment, kindStatefulSet, kindDaemonSet)
}

func TestIntegrationRollbackSkipsRestarts(t *testing.T) {
	forKinds(t, func(t *testing.T, f *fixture) {
		f.deploy(v1, v2)
		before, p := f.pods()[0].Metadata.UID, f.plan(restartKind)
		require.False(t, p.Undoable)
		f.withLostResponses(2, p.apply)
		p.run()
		require.False(t, slices.ContainsFunc(f.pods(), func(p pod) bool { return p.Metadata.UID == before }))

		// The version is in the binary, so only the pods reveal it.
		f.request.Cause.Version = "abc123"
		f.requireError(rollbackKind, action.ErrRefused, "does not run version")
		f.reportPod(f.pods()[0], "abc123")
		f.plan(rollbackKind).run()
		require.Equal(t, "cart:1", f.image())
	}, kindDeployment, kindStatefulSet, kindDaemonSet)
}

func TestIntegrationRollbackSelectsRevision(t *testing.T) {
	f := newFixture(t, kindDeployment)
	f.deploy(v1, release{version: "1.5"}, v2, release{version: "2", env: "{name: DEBUG}"})
	f.requireError(rollbackKind, action.ErrRefused, "does not show which revision")
	f.request.Incident.Changes = []*diagnosisv1.Change{{ServiceId: "cart", Version: "2", PreviousVersion: "v1"}}
	require.Contains(t, f.plan(rollbackKind).changes(), "containers[app].image: cart:2 -> cart:1")
	f.deploy(v3)
	f.requireError(rollbackKind, action.ErrRefused, `does not run version "2"`)
}

func TestIntegrationRollbackWithoutVersionRequiresRecentRollout(t *testing.T) {
	f := newFixture(t, kindDeployment)
	f.request.Cause.Version = ""
	f.deploy(v1, release{version: "1", env: "{name: DEBUG}"})
	require.Equal(t, []string{"containers[app].env[DEBUG].name: DEBUG -> "}, f.plan(rollbackKind).changes())
	f.request.Incident.LastTime = timestamppb.New(time.Now().Add(time.Hour))

	for offset, want := range map[time.Duration]string{-time.Hour: "newer than the incident", 2 * time.Hour: "hour before the incident"} {
		f.request.Incident.StartTime = timestamppb.New(time.Now().Add(offset))
		f.requireError(rollbackKind, action.ErrRefused, want)
	}
}

func TestIntegrationRestartsConsumeHistory(t *testing.T) {
	f := newFixture(t, kindDeployment)
	f.deploy(v1, release{version: "2", spec: "revisionHistoryLimit: 2"})

	for warnings := range 2 {
		p := f.plan(restartKind)
		require.Len(t, p.Warnings, 1+warnings)
		p.run()
	}
	f.await(func() bool {
		return strings.Contains(fmt.Sprint(errorOf(f.dryRun(rollbackKind))), "no revision of an earlier version")
	})
}

func TestIntegrationNextDeployIsNotBlocked(t *testing.T) {
	f := newFixture(t, kindDeployment)
	f.deploy(release{version: "1", env: "{name: OLD}"}, release{version: "2", spec: "replicas: 1"})
	rolledBack := f.plan(rollbackKind)
	rolledBack.run()
	f.plan(restartKind).run()
	restarted := f.workload().Spec.Template
	scaled := f.plan(scaleKind)
	scaled.run()
	require.Equal(t, restarted, f.workload().Spec.Template, "scaling must not replace pods")

	f.deploy(release{version: "3", spec: "replicas: 3"})
	require.NotContains(t, fmt.Sprint(f.workload().Spec.Template), "OLD")
	require.ErrorIs(t, rolledBack.undo(), action.ErrTargetChanged)
	require.ErrorIs(t, scaled.undo(), action.ErrTargetChanged)
	require.ErrorIs(t, errorOf(f.actions[rollbackKind].Progress(t.Context(), rolledBack.call)), action.ErrTargetChanged)
}

func TestIntegrationRolloutWithoutEffectIsRefused(t *testing.T) {
	t.Parallel()

	for _, tc := range []struct{ kind, spec, want string }{
		{kindDeployment, "paused: true", "paused"},
		{kindDeployment, "replicas: 0", "no replicas"},
		{kindStatefulSet, "updateStrategy: {type: OnDelete, rollingUpdate: null}", "OnDelete"},
		{kindStatefulSet, "updateStrategy: {rollingUpdate: {partition: 1}}", "partition"},
	} {
		t.Run(tc.want, func(t *testing.T) {
			f := newFixture(t, tc.kind)
			f.deploy(v1, v2)
			p := f.plan(rollbackKind)
			f.patch(f.ref, "spec: {"+tc.spec+"}")
			require.ErrorIs(t, p.check(), action.ErrTargetChanged)
			require.ErrorIs(t, p.apply(), action.ErrTargetChanged)
			f.requireError(rollbackKind, action.ErrRefused, tc.want)
			f.requireError(restartKind, action.ErrRefused, tc.want)
		})
	}
}

func TestIntegrationRollbackRecoversStuckRollout(t *testing.T) {
	forKinds(t, func(t *testing.T, f *fixture) {
		f.deploy(release{version: "1", spec: "replicas: 2"}, release{version: "2", spec: "replicas: 2", labels: unready})
		require.False(t, f.workload().progress().Done)
		f.requireError(scaleKind, action.ErrRefused, "unfinished rollout")
		p := f.plan(rollbackKind)
		require.Equal(t, f.ref.Kind == kindStatefulSet, strings.Contains(fmt.Sprint(p.changes()), "pods[cart-1]"))
		p.run()
		require.Len(t, filter(f.pods(), pod.ready), 2)
	}, kindDeployment, kindStatefulSet)
}

func TestIntegrationBlastRadiusFollowsStrategyNotBudget(t *testing.T) {
	f := newFixture(t, kindDeployment)
	f.deploy(release{version: "1", spec: "replicas: 5"})
	f.addBudget("none", "maxUnavailable: 0", 5)
	require.Equal(t, []int32{5, 5, 5, 4}, f.plan(restartKind).radius())
	f.patch(f.ref, "spec: {strategy: {type: Recreate, rollingUpdate: null}}")
	require.Equal(t, []int32{5, 5, 5, 0}, f.plan(restartKind).radius())
}
