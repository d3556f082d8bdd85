// Package object reduces Kubernetes objects to the parts that the watcher needs, and masks their
// credentials. Fields that are not declared here are dropped.
package object

import (
	"encoding/json"
	"time"

	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/triflow/triflow/pkg/kube"
)

// The kinds that the watcher reads.
const (
	KindDeployment    = "Deployment"
	KindStatefulSet   = "StatefulSet"
	KindDaemonSet     = "DaemonSet"
	KindReplicaSet    = "ReplicaSet"
	KindJob           = "Job"
	KindCronJob       = "CronJob"
	KindPod           = "Pod"
	KindService       = "Service"
	KindEndpointSlice = "EndpointSlice"
	KindIngress       = "Ingress"
	KindConfigMap     = "ConfigMap"
	KindClaim         = "PersistentVolumeClaim"
	KindQuota         = "ResourceQuota"
	KindAutoscaler    = "HorizontalPodAutoscaler"
	KindNetworkPolicy = "NetworkPolicy"
	KindNode          = "Node"
	KindEvent         = "Event"
)

// The kinds that decide whether and how a pod may run.
const (
	KindNamespace          = "Namespace"
	KindLimitRange         = "LimitRange"
	KindServiceAccount     = "ServiceAccount"
	KindDisruptionBudget   = "PodDisruptionBudget"
	KindPriorityClass      = "PriorityClass"
	KindRuntimeClass       = "RuntimeClass"
	KindStorageClass       = "StorageClass"
	KindMutatingWebhooks   = "MutatingWebhookConfiguration"
	KindValidatingWebhooks = "ValidatingWebhookConfiguration"
	KindAdmissionPolicy    = "ValidatingAdmissionPolicy"
	KindAdmissionBinding   = "ValidatingAdmissionPolicyBinding"
	KindRole               = "Role"
	KindRoleBinding        = "RoleBinding"
	KindClusterRole        = "ClusterRole"
	KindClusterRoleBinding = "ClusterRoleBinding"
)

// The kinds of the repositories of Flux. Package kube has the other kinds of deployment tools.
const (
	KindGitRepository = "GitRepository"
	KindOCIRepository = "OCIRepository"
)

// KindSecret occurs only in references.
const KindSecret = "Secret"

// Object is a reduced object. Only the fields for its kind are set.
type Object struct {
	kube.Object
	UID string
	// APIVersion is set by the informer. ResourceVersion of a deleted object is that of its deletion, if the watcher has seen it.
	APIVersion, ResourceVersion string
	Created                     time.Time
	Deleting                    bool
	// Owner is the controller of the object, or zero. For an EndpointSlice, it is the Service.
	Owner kube.Object
	// OwnerVersion is the API group and version of Owner, such as "apps/v1".
	OwnerVersion string
	// Source is the deployment tool that manages the object, with what the object itself shows of its definition.
	Source kube.Source
	// Labels are those of a pod, a pod template, a node or a namespace.
	Labels map[string]string
	// Spec is that of a pod or a pod template. A ReplicaSet of a Deployment has none.
	Spec *PodSpec

	// Desired is the masked desired state as JSON, or nil if changes of the object are not edits. See Reveal.
	Desired  []byte
	Managers []Manager
	// Manifest and Omitted are as in kube.Revert. Only KeepManifest sets them.
	Manifest []byte
	Omitted  []string

	Pod        *PodStatus
	Controller *Controller
	Service    *Service
	Autoscaler *Autoscaler
	Claim      *Claim
	Quota      *Quota
	Node       *Node
	Event      *Event
	// Backends are those of an Ingress.
	Backends []Backend
	// Keys are those of a ConfigMap, and LastKeys those that the manager of its latest write owns.
	Keys, LastKeys []string
	// files has the values of a ConfigMap with several lines, compressed and not masked. See LineChanges.
	files map[string][]byte
	// Webhooks are those of a webhook configuration.
	Webhooks []Webhook
	// Binding is that of a RoleBinding or a ClusterRoleBinding.
	Binding *Binding
	// Definition is set for the custom resources of deployment tools.
	Definition *Definition
	// PodSelector is that of a NetworkPolicy or a PodDisruptionBudget. The latter may have none.
	PodSelector *metav1.LabelSelector
	// HasEndpoints is true for an EndpointSlice that is not empty.
	HasEndpoints bool
}

// Manager is an entry of managedFields.
type Manager struct {
	Name        string          `json:"manager"`
	Operation   string          `json:"operation"`
	Subresource string          `json:"subresource"`
	Time        time.Time       `json:"time"`
	Fields      json.RawMessage `json:"fieldsV1"`
}

// LastWrite returns the manager that has written to o last, or the zero value.
func (o *Object) LastWrite() (last Manager) {
	for _, m := range o.Managers {
		if m.Time.After(last.Time) {
			last = m
		}
	}
	return last
}

// Condition is an element of status.conditions.
type Condition struct {
	Type, Status, Reason, Message string
	LastTransitionTime            time.Time
}

// IsTrue reports whether the condition holds.
func (c Condition) IsTrue() bool { return c.Status == "True" }

// Controller is the state of an object that creates pods.
type Controller struct {
	// Wanted and Current count pods.
	Wanted, Current int
	// MinReady is the time for which a pod must be ready before a rollout continues.
	MinReady time.Duration
	// Finished is true for a Job that has completed or failed.
	Finished bool
	// Failure is the condition ReplicaFailure.
	Failure Condition
}

// Service is the spec of a Service. An ExternalName Service has no selector.
type Service struct {
	Type       string
	ClusterIPs []string
	Selector   map[string]string
	Ports      []ServicePort
}

// ServicePort is a port of a Service.
type ServicePort struct {
	Name       string
	Port       int32
	TargetPort intstr.IntOrString
}

// Backend is a reference from an Ingress to a port of a Service, by name or by number.
type Backend struct {
	// Path is that of the field "service".
	Path, Service string
	Port          intstr.IntOrString
}

// Autoscaler is the spec of a HorizontalPodAutoscaler.
type Autoscaler struct {
	ScaleTargetRef           kube.Object
	MinReplicas, MaxReplicas int
}

// Claim is the state of a PersistentVolumeClaim.
type Claim struct {
	StorageClass string
	Bound        bool
}

// Quota is the state of a ResourceQuota.
type Quota struct {
	Hard, Used map[string]resource.Quantity
}

// Node is the state of a node.
type Node struct {
	Ready       Condition
	Taints      []Taint
	Allocatable map[string]resource.Quantity
}

// Taint is a taint of a node.
type Taint struct{ Key, Value, Effect string }

// Event is a Kubernetes event.
type Event struct {
	Regarding               kube.Object
	RegardingUID, FieldPath string
	Reason, Message         string
	Warning                 bool
	Count                   int64
	// First and Last are the times of occurrences.
	First, Last time.Time
}

// DropFieldSets frees the fields of the managers, which are needed only while o is the latest change.
func (o *Object) DropFieldSets() {
	for i := range o.Managers {
		o.Managers[i].Fields = nil
	}
}
