package kube

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/services/remediation/internal/action"
)

func (p planned) progressError() error {
	return errorOf(p.f.actions[p.Kind].Progress(p.f.t.Context(), p.call))
}

func (p planned) awaitFailure(reason string) {
	p.f.t.Helper()

	var err error
	p.f.await(func() bool {
		err = p.progressError()
		return err != nil
	})
	require.ErrorIs(p.f.t, err, action.ErrCannotStart)
	require.ErrorContains(p.f.t, err, reason)
}

// awaitNewPod waits for a running pod of the current revision.
func (f *fixture) awaitNewPod() pod {
	f.t.Helper()

	var pods []pod
	f.await(func() bool {
		s, err := f.cluster.stateOf(f.t.Context(), f.workload())
		require.NoError(f.t, err)

		pods = filter(s.newPods(time.Time{}), func(p pod) bool { return p.Status.Phase == "Running" })
		return s.observed() && len(pods) > 0
	})
	return pods[0]
}

func waiting(reason, message string) string {
	return fmt.Sprintf("state: {waiting: {reason: %s, message: %q}}", reason, message)
}

func TestIntegrationStepFailsIfNewPodCannotStart(t *testing.T) {
	f := newFixture(t, kindDeployment)
	f.upgrade("version: 1, unready: true")
	f.implicate(f.ref, "helm", func() { f.upgrade("version: 2") })
	old := f.awaitNewPod()

	p := f.plan(revertKind)
	p.call.Plan.StartTime = timestamppb.Now()
	require.NoError(t, p.apply())

	restored := f.awaitNewPod()

	f.setContainerStatus(old, waiting("InvalidImageName", ""))
	require.NoError(t, p.progressError(), "the pod is not new")

	for status, want := range map[string]struct{ atOnce, eventually bool }{
		waiting("CreateContainerConfigError", `secret "db" not found`):          {true, true},
		waiting("InvalidImageName", ""):                                         {true, true},
		waiting("ErrImagePull", "cart:1: not found"):                            {true, true},
		waiting("ImagePullBackOff", "i/o timeout"):                              {false, true},
		waiting("CreateContainerConfigError", "failed to sync configmap cache"): {false, true},
		waiting("ContainerCreating", ""):                                        {},
		"restartCount: 3, " + crashLoop:                                         {},
	} {
		f.setContainerStatus(restored, status)
		f.advance(-time.Hour)
		require.Equal(t, want.atOnce, p.progressError() != nil, status)
		f.advance(retryPeriod + time.Minute)
		require.Equal(t, want.eventually, p.progressError() != nil, status)
	}

	// The status of a pod does not show that a volume is missing.
	f.patchAs("kubelet", restored.ref(), "status: {phase: Pending, containerStatuses: null}", "status")

	const event = `{apiVersion: v1, kind: Event, metadata: {name: mount}, reason: FailedMount, message: %q,
involvedObject: {kind: Pod, namespace: %s, name: %s, uid: %s}}`

	for message, want := range map[string]bool{
		`MountVolume.SetUp failed for volume "tls" : failed to sync secret cache: timed out waiting for the condition`: false,
		`MountVolume.SetUp failed for volume "tls" : secret "tls-1" not found`:                                         true,
		`MountVolume.SetUp failed for volume "tls" : references non-existent secret key: tls.key`:                      true,
	} {
		f.apply(fmt.Sprintf(event, message, restored.Metadata.Namespace, restored.Metadata.Name, restored.Metadata.UID))
		require.Equal(t, want, errors.Is(p.progressError(), action.ErrCannotStart), message)
	}

	f.delete(kindConfigMap, "cart")
	p.awaitFailure("ConfigMap cart does not exist")

	require.NoError(t, p.undo())
	require.Equal(t, "cart:2", f.image())
}

func TestIntegrationStepFailsIfPodsCannotBeCreated(t *testing.T) {
	forKinds(t, func(t *testing.T, f *fixture) {
		f.apply("{apiVersion: v1, kind: ServiceAccount, metadata: {name: orders}}")
		f.deploy(release{version: "1", podSpec: "serviceAccountName: orders"})
		p := f.plan(restartKind)

		f.delete(kindServiceAccount, "orders")
		require.NoError(t, p.apply())
		p.awaitFailure("orders")
	}, kindDeployment, kindStatefulSet)
}

func TestIntegrationStepFailsAtProgressDeadline(t *testing.T) {
	f := newFixture(t, kindDeployment)
	f.deploy(release{version: "1", labels: unready}, release{version: "2", spec: "progressDeadlineSeconds: 1"})

	p := f.plan(rollbackKind)
	require.NoError(t, p.apply())
	p.awaitFailure("progress deadline")

	p.call.Plan.StartTime = timestamppb.New(time.Now().Add(time.Minute))
	require.NoError(t, p.progressError(), "the condition is from an earlier rollout")
}
