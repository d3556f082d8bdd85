package snapshot

import (
	"strings"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/evidence"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

// eventChanges converts the Kubernetes events that concern entities of the snapshot.
func eventChanges(in *Input, entities *directory) (out []evidence.Change) {
	for _, e := range in.Events {
		change := evidence.Change{Time: evidence.Time(e.GetTime()), Kind: eventKind(e), Reason: e.GetReason(), Description: e.GetMessage()}
		if change.Kind == "" || change.Time > in.Range.End {
			continue
		}
		if change.Entity, change.Instance = entities.objectOf(e); change.Entity != "" {
			out = append(out, change)
		}
	}
	return out
}

// eventKind returns "" for routine events, such as the steps of starting a pod.
func eventKind(e *evidencev1.KubernetesEvent) evidence.ChangeKind {
	switch reason := e.GetReason(); {
	case reason == "ScalingReplicaSet", reason == "SuccessfulRescale":
		return evidence.Scale
	case reason == "Killing" && strings.Contains(e.GetMessage(), "will be restarted"):
		return evidence.Restart
	case e.GetWarning(), reason == "Killing", reason == "Preempted", reason == "TaintManagerEviction", reason == "NodeNotReady",
		reason == "NodeHasDiskPressure", strings.HasPrefix(reason, "NodeHasInsufficient"):
		return evidence.Event
	}
	return ""
}

// objectOf returns the entity and instance of an event's object. Workloads without telemetry have none.
func (d *directory) objectOf(e *evidencev1.KubernetesEvent) (id, instance string) {
	name := e.GetName()
	switch e.GetKind() {
	case "Node":
		return d.host(name), ""
	case "Pod":
		if r := d.pod(name, e.GetNamespace()); r != nil {
			return r.GetServiceId(), r.GetInstance()
		}
		name, instance = workloadName(name), name
	case "ReplicaSet":
		name = workloadName(name)
	}
	if id := d.byWorkload[object{name, e.GetNamespace()}]; id != "" {
		return id, instance
	}
	id = d.find(name, entity.Service{Name: name, Namespace: e.GetNamespace()}.ID())
	if namespace := d.namespaces[id]; namespace != "" && namespace != e.GetNamespace() {
		return "", ""
	}
	return id, instance
}
