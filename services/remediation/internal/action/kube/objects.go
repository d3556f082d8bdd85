package kube

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/triflow/triflow/services/remediation/internal/action"
)

// The types in this file declare only the fields that the actions read. Specs are written from
// untyped maps, which preserves fields that were added in later Kubernetes versions.

// valueObject is a Service, or an object that pods refer to.
type valueObject struct {
	Kind              string
	metav1.ObjectMeta `json:"metadata"`
	Spec, Data        map[string]any
	BinaryData        map[string]any
}

func (o *valueObject) ref() ref { return ref{o.Kind, o.Namespace, o.Name} }

// hasKey reports whether the manifest of a ConfigMap, which may be nil, has a key.
func hasKey(manifest map[string]any, key string) bool {
	data, _ := manifest["data"].(map[string]any)
	binaryData, _ := manifest["binaryData"].(map[string]any)

	return data[key] != nil || binaryData[key] != nil
}

type condition struct {
	Type, Status, Reason, Message      string
	LastTransitionTime, LastUpdateTime time.Time
}

// findCondition returns the condition of a type, or the zero value.
func findCondition(conditions []condition, conditionType string) condition {
	c, _ := first(conditions, func(c condition) bool { return c.Type == conditionType })
	return c
}

func isReady(conditions []condition) bool { return findCondition(conditions, "Ready").Status == "True" }

// metadata is the part of metav1.ObjectMeta that is retained for listed objects.
type metadata struct {
	Namespace, Name   string
	UID               types.UID
	Labels            map[string]string
	OwnerReferences   []metav1.OwnerReference
	CreationTimestamp time.Time
	DeletionTimestamp *time.Time
}

// controller returns the owner in the apps API group that manages the object, or the zero value.
func (m metadata) controller() ref {
	owner := metav1.GetControllerOf(&metav1.ObjectMeta{OwnerReferences: m.OwnerReferences})
	if owner == nil || owner.APIVersion != "apps/v1" {
		return ref{}
	}
	return ref{owner.Kind, m.Namespace, owner.Name}
}

type pod struct {
	Metadata metadata
	Spec     struct{ NodeName string }
	Status   struct {
		Phase                                    string
		Conditions                               []condition
		InitContainerStatuses, ContainerStatuses []containerStatus
	}
}

func (p pod) ref() ref          { return ref{kindPod, p.Metadata.Namespace, p.Metadata.Name} }
func (p pod) terminating() bool { return p.Metadata.DeletionTimestamp != nil }
func (p pod) ready() bool       { return !p.terminating() && isReady(p.Status.Conditions) }

// readyTime returns when the readiness of p last changed.
func (p pod) readyTime() time.Time {
	return findCondition(p.Status.Conditions, "Ready").LastTransitionTime
}

// createdSince reports whether p was created in the second of t or later.
func (p pod) createdSince(t time.Time) bool {
	return !p.Metadata.CreationTimestamp.Before(t.Truncate(time.Second))
}

type strategy struct {
	Type          string
	RollingUpdate struct {
		MaxUnavailable, MaxSurge *intstr.IntOrString
		Partition                int32
	}
}

// workload is a Deployment, StatefulSet or DaemonSet.
type workload struct {
	Kind              string
	metav1.ObjectMeta `json:"metadata"`
	Spec              workloadSpec
	Status            struct {
		ObservedGeneration int64
		Conditions         []condition

		Replicas, UpdatedReplicas, ReadyReplicas, AvailableReplicas int32
		// A DaemonSet has these counts instead.
		DesiredNumberScheduled, CurrentNumberScheduled, UpdatedNumberScheduled, NumberReady, NumberAvailable int32
	}
}

type workloadSpec struct {
	Replicas, RevisionHistoryLimit int32
	Selector                       *metav1.LabelSelector
	Template                       podTemplate
	Paused                         bool
	Strategy, UpdateStrategy       strategy
	PodManagementPolicy            string
	Ordinals                       struct{ Start int32 }

	PersistentVolumeClaimRetentionPolicy struct{ WhenScaled string }

	raw map[string]any // all fields
}

func (s *workloadSpec) UnmarshalJSON(data []byte) error {
	type plain workloadSpec
	return errors.Join(json.Unmarshal(data, (*plain)(s)), json.Unmarshal(data, &s.raw))
}

func (w *workload) ref() ref { return ref{w.Kind, w.Namespace, w.Name} }

// rolloutEnd returns when the latest rollout of a Deployment finished, or else the zero time. Scaling does not
// change it.
func (w *workload) rolloutEnd() time.Time {
	if c := findCondition(w.Status.Conditions, "Progressing"); c.Reason == "NewReplicaSetAvailable" {
		return c.LastUpdateTime
	}
	return time.Time{}
}

// observed reports whether the status and the revisions reflect the current spec.
func (w *workload) observed() bool { return w.Status.ObservedGeneration >= w.Generation }

type replicaCounts struct{ desired, current, updated, ready, available int32 }

func (w *workload) replicas() replicaCounts {
	s := w.Status
	if w.Kind == kindDaemonSet {
		return replicaCounts{s.DesiredNumberScheduled, s.CurrentNumberScheduled, s.UpdatedNumberScheduled, s.NumberReady, s.NumberAvailable}
	}
	return replicaCounts{w.Spec.Replicas, s.Replicas, s.UpdatedReplicas, s.ReadyReplicas, s.AvailableReplicas}
}

// allReady reports whether w has replicas and all of them are ready.
func (w *workload) allReady() bool {
	n := w.replicas()
	return n.desired > 0 && n.ready >= n.desired
}

// progress relies on replica counts, because a stuck rollout can be Available and have equal current
// and update revisions.
func (w *workload) progress() action.Progress {
	if !w.observed() {
		return action.Progress{Detail: "the controller has not yet observed the change"}
	}

	n := w.replicas()
	if n.current == n.desired && n.updated == n.desired && n.available == n.desired {
		return action.Progress{Done: true}
	}

	detail := fmt.Sprintf("%d of %d replicas are updated, %d are outdated and %d are available", n.updated, n.desired, n.current-n.updated, n.available)
	for _, c := range w.Status.Conditions {
		if c.Type == "ReplicaFailure" || c.Reason == "ProgressDeadlineExceeded" {
			detail += "; " + c.Message
		}
	}
	return action.Progress{Detail: detail}
}

func (c *cluster) podsOf(ctx context.Context, w *workload) ([]pod, error) {
	return list[pod](ctx, c, kindPod, w.Namespace, w.Spec.Selector)
}

// observedWorkload reads a workload once its controller has processed the current spec.
func (c *cluster) observedWorkload(ctx context.Context, r ref, uid types.UID) (*workload, error) {
	var w *workload
	err := wait.PollUntilContextCancel(ctx, 100*time.Millisecond, true, func(ctx context.Context) (bool, error) {
		w = new(workload)
		err := c.getSame(ctx, r, uid, w)
		return w.observed(), err
	})
	if wait.Interrupted(err) {
		err = fmt.Errorf("wait for the controller of %s: %w", r, err)
	}
	return w, err
}

// digest returns the hex SHA-256 of a decoded JSON object.
func digest(object map[string]any) string {
	data, _ := json.Marshal(object) // decoded JSON can always be encoded
	return fmt.Sprintf("%x", sha256.Sum256(data))
}

// items returns the objects in a list within a decoded JSON object, without copying them.
func items(object map[string]any, field ...string) (found []map[string]any) {
	value, _, _ := unstructured.NestedFieldNoCopy(object, field...)
	list, _ := value.([]any)

	for _, item := range list {
		if m, ok := item.(map[string]any); ok {
			found = append(found, m)
		}
	}
	return found
}

// text returns a string within a decoded JSON object, or "".
func text(object map[string]any, field ...string) string {
	value, _, _ := unstructured.NestedString(object, field...)
	return value
}
