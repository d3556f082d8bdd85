package scene

import (
	"regexp"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/entity"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

// scaleReasons are the reasons of events that add or remove capacity on purpose.
var scaleReasons = []string{
	"ScalingReplicaSet", "SuccessfulRescale", "Completed", "SawCompletedJob", "KEDAScaleTargetDeactivated",
	"ScaleDown", "RemovingNode", "DeletingNode", "NodeNotSchedulable",
	"Disrupting", "DisruptionTerminating", "DeprovisioningTerminating", "Finalized", // Karpenter
}

// scaleTarget matches the workload in a message of KEDA: "Deactivated apps/v1.Deployment shop/cart from 1 to 0".
var scaleTarget = regexp.MustCompile(`/([^/ ]+) from \d+ to \d+`)

// eventChanges converts the Kubernetes events that concern entities of the scene. A warning makes
// its workload an entity.
func eventChanges(in *Input, entities *Directory) (out []evidence.Change) {
	for _, e := range in.Events {
		change := evidence.Change{Time: evidence.Time(e.GetTime()), Kind: eventKind(e), Reason: e.GetReason(), Description: e.GetMessage(), Count: e.GetCount()}
		if change.Kind == "" || change.Time > in.Range.End {
			continue
		}

		change.Entity, change.Instance = entities.objectOf(e)
		out = append(out, change)
	}

	// Filter last, because a later warning may make the object of an earlier event an entity.
	known := out[:0]
	for _, c := range out {
		if entities.Kinds[c.Entity] != "" {
			known = append(known, c)
		}
	}
	return known
}

// eventKind returns "" for routine events, such as the steps of starting a pod.
func eventKind(e *evidencev1.KubernetesEvent) evidence.ChangeKind {
	switch reason := e.GetReason(); {
	case slices.Contains(scaleReasons, reason):
		return evidence.Scale
	case reason == "Killing" && strings.Contains(e.GetMessage(), "will be restarted"):
		return evidence.Restart
	case e.GetWarning(), reason == "Killing", reason == "BackOff", reason == "Preempted", reason == "TaintManagerEviction", reason == "NodeNotReady",
		reason == "NodeHasDiskPressure", strings.HasPrefix(reason, "NodeHasInsufficient"):
		return evidence.Event
	}
	return ""
}

// objectOf returns the entity and instance of an event's object.
func (d *Directory) objectOf(e *evidencev1.KubernetesEvent) (id, instance string) {
	name, pod := e.GetName(), ""
	switch e.GetKind() {
	case "Node":
		return d.addHost(name), ""
	case "Pod":
		name, pod = entity.WorkloadName(name), name
	case "ReplicaSet":
		name = entity.WorkloadName(name)
	case "Job":
		name = entity.Workload{Kind: "Job", Name: name}.Owner().Name
	case "ScaledObject":
		if groups := scaleTarget.FindStringSubmatch(e.GetMessage()); groups != nil {
			name = groups[1]
		}
	}

	r := d.Resolve(workloadResource(name, pod, e.GetNamespace()))
	isWorkload := slices.Contains([]string{"Pod", "ReplicaSet", "Deployment", "StatefulSet", "DaemonSet", "Job", "CronJob"}, e.GetKind())
	if e.GetWarning() && isWorkload {
		d.addResource(r)
	}
	return r.Service.ID(), r.Instance
}
