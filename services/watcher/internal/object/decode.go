package object

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/triflow/triflow/pkg/kube"
)

// metadata is the part of ObjectMeta that the watcher reads.
type metadata struct {
	Name, Namespace, UID string
	ResourceVersion      string
	CreationTimestamp    time.Time
	DeletionTimestamp    *time.Time
	Labels, Annotations  map[string]string
	OwnerReferences      []struct {
		APIVersion, Kind, Name string
		Controller             bool
	}
	ManagedFields []Manager
}

// document has the fields of the kinds of isTyped, except for those whose types differ between kinds.
type document struct {
	Metadata         metadata
	Spec, Status     json.RawMessage
	Data, BinaryData map[string]any
	Endpoints        []struct{}

	InvolvedObject                           struct{ Kind, Namespace, Name, UID, FieldPath string }
	Type, Reason, Message                    string
	Count                                    int64
	FirstTimestamp, LastTimestamp, EventTime time.Time
	Series                                   struct {
		Count            int64
		LastObservedTime time.Time
	}
}

// decode fills the spec and the status, either of which may be nil.
func (d *document) decode(spec, status any) error {
	if spec != nil && d.Spec != nil {
		if err := json.Unmarshal(d.Spec, spec); err != nil {
			return err
		}
	}
	if status != nil && d.Status != nil {
		return json.Unmarshal(d.Status, status)
	}
	return nil
}

// Decode reduces the JSON of an object of a kind. It returns nil for a routine event.
func Decode(kind string, data []byte) (*Object, error) {
	if !isTyped(kind) {
		return decodeUntyped(kind, data)
	}

	var d document
	if err := json.Unmarshal(data, &d); err != nil {
		return nil, fmt.Errorf("decode %s: %w", kind, err)
	}
	if kind == KindEvent && !isNotable(&d) {
		return nil, nil
	}

	o := newObject(kind, d.Metadata)
	if err := o.decodeKind(&d); err != nil {
		return nil, fmt.Errorf("decode %s: %w", o.Object, err)
	}
	if err := o.decodeDesired(data); err != nil {
		return nil, fmt.Errorf("decode %s: %w", o.Object, err)
	}
	return o, nil
}

// isTyped reports whether the objects of a kind fit into a document.
func isTyped(kind string) bool {
	switch kind {
	case KindPod, KindDeployment, KindStatefulSet, KindDaemonSet, KindReplicaSet, KindJob, KindCronJob, KindService, KindIngress, KindNode,
		KindClaim, KindQuota, KindAutoscaler, KindNetworkPolicy, KindConfigMap, KindEndpointSlice, KindEvent:
		return true
	}
	return false
}

func newObject(kind string, m metadata) *Object {
	o := &Object{
		Object: kube.Object{Kind: kind, Namespace: m.Namespace, Name: m.Name},
		UID:    m.UID, ResourceVersion: m.ResourceVersion, Created: m.CreationTimestamp, Deleting: m.DeletionTimestamp != nil,
	}

	for _, owner := range m.OwnerReferences {
		if owner.Controller {
			o.Owner = kube.Object{Kind: owner.Kind, Namespace: m.Namespace, Name: owner.Name}
			o.OwnerVersion = owner.APIVersion
		}
	}

	if o.isEditable() {
		o.decodeManagers(m)
	}
	return o
}

// Share makes o use the spec and the labels of other where they are equal, to save memory. Either may be nil.
func (o *Object) Share(other *Object) {
	if o == nil || other == nil {
		return
	}
	if reflect.DeepEqual(o.Spec, other.Spec) {
		o.Spec = other.Spec
	}
	if maps.Equal(o.Labels, other.Labels) {
		o.Labels = other.Labels
	}
}

func (o *Object) decodeKind(d *document) error {
	switch o.Kind {
	case KindPod:
		return o.decodePod(d)
	case KindDeployment, KindStatefulSet, KindDaemonSet, KindReplicaSet, KindJob, KindCronJob:
		return o.decodeController(d)
	case KindService:
		return o.decodeService(d)
	case KindIngress:
		return o.decodeIngress(d)
	case KindNode:
		return o.decodeNode(d)
	case KindClaim:
		return o.decodeClaim(d)
	case KindQuota:
		o.Quota = &Quota{}
		return d.decode(o.Quota, &struct{ Used *map[string]resource.Quantity }{Used: &o.Quota.Used})
	case KindAutoscaler:
		o.Autoscaler = &Autoscaler{ScaleTargetRef: kube.Object{Namespace: o.Namespace}}
		return d.decode(o.Autoscaler, nil)
	case KindNetworkPolicy:
		o.PodSelector = &metav1.LabelSelector{}
		return d.decode(&struct{ PodSelector *metav1.LabelSelector }{PodSelector: o.PodSelector}, nil)
	case KindConfigMap:
		o.decodeConfigMap(d)
	case KindEndpointSlice:
		o.Owner = kube.Object{Kind: KindService, Namespace: o.Namespace, Name: d.Metadata.Labels["kubernetes.io/service-name"]}
		o.HasEndpoints = len(d.Endpoints) > 0
	case KindEvent:
		o.decodeEvent(d)
	}
	return nil
}

func condition(all []Condition, name string) Condition {
	for _, c := range all {
		if c.Type == name {
			c.Message = maskMessage(c.Message)
			return c
		}
	}
	return Condition{}
}

func (o *Object) decodePod(d *document) error {
	var spec podSpec
	var status struct {
		Phase, Reason, Message, NominatedNodeName string
		Conditions                                []Condition
		InitContainerStatuses, ContainerStatuses  []ContainerStatus
	}
	if err := d.decode(&spec, &status); err != nil {
		return err
	}

	for _, m := range d.Metadata.ManagedFields {
		if m.Subresource == "resize" {
			o.Managers = append(o.Managers, m)
		}
	}

	ready := condition(status.Conditions, "Ready")
	o.Labels = d.Metadata.Labels
	o.Spec = spec.reduce()
	o.Pod = &PodStatus{
		Phase: status.Phase, Reason: status.Reason, Message: maskMessage(status.Message),
		Node: spec.NodeName, NominatedNode: status.NominatedNodeName,
		Ready: ready.IsTrue(), ReadyChanged: ready.LastTransitionTime,
		HasSandbox: condition(status.Conditions, "PodReadyToStartContainers").IsTrue(),
		Containers: slices.Concat(status.InitContainerStatuses, status.ContainerStatuses),
	}
	if c := condition(status.Conditions, "PodScheduled"); c.Reason == "Unschedulable" && spec.NodeName == "" {
		o.Pod.Unschedulable = &c
	}

	for _, c := range o.Pod.Containers {
		for _, state := range []*ContainerState{c.State.Waiting, c.State.Terminated, c.LastState.Terminated} {
			if state != nil {
				state.Message = maskMessage(state.Message)
			}
		}
	}
	return nil
}

type template struct {
	Metadata struct{ Labels map[string]string }
	Spec     podSpec
}

func (o *Object) decodeController(d *document) error {
	var spec struct {
		Replicas, MinReadySeconds int
		Suspend                   bool
		Template                  template
		JobTemplate               struct{ Spec struct{ Template template } }
	}
	var status struct {
		Replicas, DesiredNumberScheduled, CurrentNumberScheduled int
		Active                                                   any // a number for a Job, and a list for a CronJob
		Conditions                                               []Condition
	}
	if err := d.decode(&spec, &status); err != nil {
		return err
	}

	c := &Controller{Wanted: spec.Replicas, Current: status.Replicas, Failure: condition(status.Conditions, "ReplicaFailure")}
	switch o.Kind {
	case KindDaemonSet:
		c.Wanted = status.DesiredNumberScheduled
		c.Current = status.CurrentNumberScheduled
	case KindCronJob:
		spec.Template = spec.JobTemplate.Spec.Template
	case KindJob:
		c.Finished = condition(status.Conditions, "Complete").IsTrue() || condition(status.Conditions, "Failed").IsTrue()
		if !c.Finished && !spec.Suspend {
			c.Wanted = 1
		}

		active, _ := status.Active.(float64)
		c.Current = int(active)
	}

	c.MinReady = time.Duration(spec.MinReadySeconds) * time.Second
	o.Controller = c
	if o.Owner.Kind != KindDeployment && o.Owner.Kind != KindCronJob {
		o.Labels = spec.Template.Metadata.Labels
		o.Spec = spec.Template.Spec.reduce()
	}
	return nil
}

func (o *Object) decodeService(d *document) error {
	o.Service = &Service{}
	if err := d.decode(o.Service, nil); err != nil {
		return err
	}
	if o.Service.Type == "ExternalName" {
		o.Service.Selector = nil
	}
	return nil
}

type backend struct {
	Service *struct {
		Name string
		Port struct {
			Name   string
			Number int32
		}
	}
}

func (o *Object) decodeIngress(d *document) error {
	var spec struct {
		DefaultBackend backend
		Rules          []struct {
			HTTP struct{ Paths []struct{ Backend backend } }
		}
	}
	if err := d.decode(&spec, nil); err != nil {
		return err
	}

	o.addBackend("spec.defaultBackend.service", spec.DefaultBackend)

	for i, rule := range spec.Rules {
		for j, path := range rule.HTTP.Paths {
			o.addBackend(fmt.Sprintf("spec.rules[%d].http.paths[%d].backend.service", i, j), path.Backend)
		}
	}
	return nil
}

func (o *Object) addBackend(path string, b backend) {
	// The AWS Load Balancer Controller uses this port for actions that need no Service.
	if b.Service == nil || b.Service.Port.Name == "use-annotation" {
		return
	}

	port := intstr.FromInt32(b.Service.Port.Number)
	if b.Service.Port.Name != "" {
		port = intstr.FromString(b.Service.Port.Name)
	}

	o.Backends = append(o.Backends, Backend{Path: path, Service: b.Service.Name, Port: port})
}

func (o *Object) decodeNode(d *document) error {
	var spec struct{ Taints []Taint }
	var status struct {
		Conditions  []Condition
		Allocatable map[string]resource.Quantity
	}
	if err := d.decode(&spec, &status); err != nil {
		return err
	}

	o.Labels = d.Metadata.Labels
	o.Node = &Node{Ready: condition(status.Conditions, "Ready"), Taints: spec.Taints, Allocatable: status.Allocatable}
	return nil
}

func (o *Object) decodeClaim(d *document) error {
	var spec struct{ StorageClassName string }
	var status struct{ Phase string }
	if err := d.decode(&spec, &status); err != nil {
		return err
	}

	o.Claim = &Claim{StorageClass: spec.StorageClassName, Bound: status.Phase == "Bound"}
	return nil
}

// isNotable reports whether diagnosis or the detection of problems uses an event.
func isNotable(d *document) bool {
	switch d.Reason {
	case "ScalingReplicaSet", "SuccessfulRescale", "Completed", "SawCompletedJob", "KEDAScaleTargetDeactivated",
		"ScaleDown", "RemovingNode", "DeletingNode", "NodeNotSchedulable",
		"Disrupting", "DisruptionTerminating", "DeprovisioningTerminating", "Finalized",
		"Killing", "BackOff", "Preempted", "TaintManagerEviction", "NodeNotReady", "NodeHasDiskPressure",
		"TriggeredScaleUp", "Nominated", "FailedBinding":
		return true
	}
	return d.Type == "Warning" || strings.HasPrefix(d.Reason, "NodeHasInsufficient")
}

func (o *Object) decodeEvent(d *document) {
	about := d.InvolvedObject
	first := cmp.Or(d.FirstTimestamp, d.EventTime, o.Created)
	o.Event = &Event{
		Regarding: kube.Object{Kind: about.Kind, Namespace: about.Namespace, Name: about.Name}, RegardingUID: about.UID, FieldPath: about.FieldPath,
		Reason: d.Reason, Message: maskMessage(d.Message), Warning: d.Type == "Warning", Count: max(d.Count, d.Series.Count, 1),
		First: first, Last: cmp.Or(d.Series.LastObservedTime, d.LastTimestamp, first),
	}
}
