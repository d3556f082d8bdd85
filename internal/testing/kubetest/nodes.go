package kubetest

import (
	"context"
	"fmt"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/dynamic"
)

// UnreadyLabel is the label of pods that the simulated nodes report as not ready.
const UnreadyLabel = "unready"

// The nodes are named node-0 to node-2.
const nodeCount = 3

func (c *Cluster) addNodes(ctx context.Context) error {
	for i := range nodeCount {
		name := fmt.Sprint("node-", i)
		if err := c.Apply(ctx, "", fmt.Sprintf("{apiVersion: v1, kind: Node, metadata: {name: %s, labels: {kubernetes.io/hostname: %[1]s}}}", name)); err != nil {
			return err
		}
		if err := setStatus(ctx, c.Resource("v1", "Node", ""), name, metav1.ConditionTrue); err != nil {
			return err
		}
	}
	return nil
}

// runPods does the work of the scheduler and the kubelets. It returns after an error, and the next
// call processes all pods again.
func (c *Cluster) runPods(ctx context.Context) {
	events, err := c.Resource("v1", "Pod", "").Watch(ctx, metav1.ListOptions{ResourceVersion: "0"})
	if err != nil {
		return
	}
	defer events.Stop()

	for event := range events.ResultChan() {
		pod, ok := event.Object.(*unstructured.Unstructured)
		if !ok || event.Type == watch.Deleted {
			continue
		}
		if err := c.syncPod(ctx, pod); err != nil && !apierrors.IsNotFound(err) && !apierrors.IsConflict(err) {
			return
		}
	}
}

func (c *Cluster) syncPod(ctx context.Context, pod *unstructured.Unstructured) error {
	var state struct {
		Spec struct {
			NodeName string `json:"nodeName"`
		} `json:"spec"`
		Status struct {
			Conditions []metav1.Condition `json:"conditions"`
		} `json:"status"`
	}
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(pod.Object, &state); err != nil {
		return err
	}

	pods, ready := c.Resource("v1", "Pod", pod.GetNamespace()), metav1.ConditionTrue
	if _, ok := pod.GetLabels()[UnreadyLabel]; ok {
		ready = metav1.ConditionFalse
	}

	switch {
	case pod.GetDeletionTimestamp() != nil:
		return pods.Delete(ctx, pod.GetName(), metav1.DeleteOptions{GracePeriodSeconds: new(int64), Preconditions: metav1.NewUIDPreconditions(string(pod.GetUID()))})
	case state.Spec.NodeName == "":
		_, err := pods.Create(ctx, &unstructured.Unstructured{Object: map[string]any{
			"apiVersion": "v1", "kind": "Binding", "metadata": map[string]any{"name": pod.GetName()}, "target": map[string]any{"name": nodeFor(pod)},
		}}, metav1.CreateOptions{}, "binding")
		return err
	case !meta.IsStatusConditionPresentAndEqual(state.Status.Conditions, "Ready", ready):
		return setStatus(ctx, pods, pod.GetName(), ready)
	}
	return nil
}

// nodeFor returns the node that the affinity of a DaemonSet pod names, or else an arbitrary node. It
// ignores cordons.
func nodeFor(pod *unstructured.Unstructured) string {
	affinity, _, _ := unstructured.NestedMap(pod.Object, "spec", "affinity")
	for i := range nodeCount {
		if name := fmt.Sprint("node-", i); strings.Contains(fmt.Sprint(affinity), name) {
			return name
		}
	}
	return fmt.Sprint("node-", pod.GetUID()[0]%nodeCount)
}

// setStatus marks a pod or node as running.
func setStatus(ctx context.Context, resource dynamic.ResourceInterface, name string, ready metav1.ConditionStatus) error {
	patch := fmt.Appendf(nil, `{"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": %q, "lastTransitionTime": %q}]}}`,
		ready, time.Now().Format(time.RFC3339))
	_, err := resource.Patch(ctx, name, types.StrategicMergePatchType, patch, metav1.PatchOptions{}, "status")
	return err
}
