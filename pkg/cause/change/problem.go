package change

import (
	"slices"
	"strings"

	"github.com/triflow/triflow/internal/wordmatch"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/kube"
)

// description is the way in which an incident presents a problem.
type description struct {
	kind knowledge.Kind
	// title follows the name of the object.
	title    string
	nextStep string
}

func describe(p *evidence.Problem) description {
	const config = knowledge.BadConfig

	switch {
	case isHanging(p):
		return description{knowledge.Down, "does not answer its probe", "Check whether its processes hang or are overloaded, and restart those that hang."}
	case p.Reason == kube.Evicted && p.Field == "":
		return description{knowledge.Down, "is evicted from a node under pressure", "Read the conditions of the node, and compare the requests of its pods with their usage."}
	case p.Reason == kube.Unschedulable && strings.HasSuffix(p.Field, ".priorityClassName"):
		return description{knowledge.Unschedulable, "preempts the pods of " + entity.ServiceName(p.Entity), "Lower its priority or its requests, or add capacity."}
	case p.Reason == kube.RejectedPod && strings.Contains(p.Message, "failed calling webhook"):
		return description{config, "has pods that the cluster rejects", "Restore the server of the webhook that the message names, or remove its configuration."}
	case p.Reason == kube.Unschedulable && p.Object.Kind == "Node":
		return description{knowledge.Unschedulable, "has a taint that keeps pods from running", "Remove the taint, or let the pods tolerate it."}
	}

	switch p.Reason {
	case kube.ExceededQuota:
		return description{config, "prevents new pods", "Raise the quota, or lower the resources or replicas of the workloads in its namespace."}
	case kube.MissingServiceAccount:
		return description{config, "uses a service account that does not exist", "Create the service account, or correct its name."}
	case kube.RejectedPod:
		return description{config, "has pods that the cluster rejects", "Make the pod template satisfy the policy that the message names."}
	case kube.Unschedulable:
		return description{knowledge.Unschedulable, "has pods that no node can run", "Compare the constraints and requests of the pods with the labels, taints and capacity of the nodes."}
	case kube.UnboundClaim:
		return description{config, "keeps pods waiting for a volume", "Check that the claim and its storage class exist, and that a volume can be provisioned."}
	case kube.ImagePull:
		return description{knowledge.ImagePull, "has an image that cannot be pulled", "Check that the image and its tag exist, and that the pull secret is valid."}
	case kube.MissingConfig:
		return description{config, "refers to configuration that does not exist", "Restore the object or the key, or correct the reference."}
	case kube.FailedStart:
		return description{config, "has a command that cannot be started", "Compare the command and the mounts of the container with its image."}
	case kube.CrashLoop:
		return description{knowledge.CrashLoop, "is in a crash loop", "Read the last logs with kubectl logs --previous."}
	case kube.FailingProbe:
		return description{knowledge.FailingProbe, "fails its probe", "Read the logs of the pod, and check the probe and the dependencies that it tests."}
	case kube.OOMKilled:
		return description{knowledge.Memory, "is killed at its memory limit", "Compare the limit with the usual memory usage. Raise it, or look for a leak."}
	case kube.Evicted:
		return description{knowledge.Disk, "is evicted at its storage limit", "Raise the limit, or find the files that grow."}
	case kube.NoMatchingPods:
		return description{config, "selects no pod", "Make the selector match the labels of the pods."}
	case kube.UnservedPort:
		return description{config, "targets a port that no container serves", "Make the target port match a port of the containers."}
	case kube.MissingBackend:
		return description{config, "routes to a backend that does not exist", "Correct the name and the port of the Service."}
	case kube.NodeNotReady:
		return description{knowledge.NodeNotReady, "is not ready", "Read the conditions of the node, and check its kubelet and its network."}
	}
	return description{knowledge.Unknown, "has a problem", "Read the events of the object with kubectl describe."}
}

// isHanging reports whether the readiness probe of a running process times out. The kubelet does not restart it.
func isHanging(p *evidence.Problem) bool {
	return p.Reason == kube.FailingProbe && strings.HasSuffix(p.Field, "readinessProbe") && fact.IsTimeout(p.Message)
}

// stopsTraffic reports whether a problem keeps requests from processes that have served them.
func stopsTraffic(reason kube.Reason) bool {
	return isRouting(reason) || reason == kube.OOMKilled || reason == kube.CrashLoop || reason == kube.Evicted
}

// dependsOnProcess reports whether any edit of the code or the settings of a container can lead to a problem. The
// other problems follow from certain fields alone.
func dependsOnProcess(reason kube.Reason) bool {
	return slices.Contains([]kube.Reason{kube.FailedStart, kube.CrashLoop, kube.FailingProbe, kube.OOMKilled, kube.Evicted}, reason)
}

func isRouting(reason kube.Reason) bool {
	return reason == kube.NoMatchingPods || reason == kube.UnservedPort || reason == kube.MissingBackend
}

// concerns reports whether a changed field of an edit is one that decides about a problem. That is the field of
// the problem, or its counterpart in another object.
func concerns(p *evidence.Problem, e kube.Edit, f kube.FieldChange) bool {
	if e.Object == p.Object {
		// A limit that was raised has not caused the problem of that limit.
		isRaised := p.Reason == kube.OOMKilled && effectOf(e, f) == none
		if overlap(f.Path, p.Field) && !isRaised {
			return true
		}
	}

	switch isRelated := slices.Contains(p.Related, e.Object); p.Reason {
	case kube.MissingConfig:
		isRemoved := f.After == "" && wordmatch.ContainsName(p.Message, strings.TrimPrefix(f.Path, "data."))
		return isRelated && (e.Operation == kube.Deleted || isRemoved)
	case kube.ExceededQuota:
		return isWorkload(e.Object) && (strings.Contains(f.Path, ".resources.") || f.Path == "spec.replicas" && effectOf(e, f) == none)
	case kube.NoMatchingPods:
		if e.Operation == kube.Deleted {
			return isWorkload(e.Object)
		}

		// A release changes several labels, and a selector may include a marker.
		label, isLabel := strings.CutPrefix(f.Path, kube.TemplatePath+"metadata.labels.")
		return isLabel && f.Before != "" && wordmatch.ContainsName(p.Message, label+"="+f.Before)
	case kube.UnservedPort:
		return e.ChangesTemplate() && strings.Contains(f.Path, ".ports[") && f.Before != ""
	case kube.MissingBackend:
		return e.Object.Kind == "Service" && (e.Operation == kube.Deleted || strings.HasPrefix(f.Path, "spec.ports["))
	case kube.ImagePull:
		return isRelated && strings.HasPrefix(f.Path, "imagePullSecrets")
	case kube.MissingServiceAccount:
		return isRelated && e.Operation == kube.Deleted
	case kube.OOMKilled:
		return e.Object.Kind != "ConfigMap" && effectOf(e, f) == lessMemory && !e.ChangesTemplate()
	case kube.UnboundClaim:
		if e.Object.Kind == "StorageClass" {
			return isRelated
		}

		// A new volume is right to use a claim that is itself at fault.
		return e.ChangesTemplate() && strings.Contains(f.Path, ".persistentVolumeClaim.") && (f.Before != "" || e.Object == p.Object)
	case kube.FailingProbe:
		probe, _, found := strings.Cut(p.Field, "Probe")
		return found && strings.HasPrefix(f.Path, probe+"Probe")
	case kube.Unschedulable:
		return e.Object.Kind == "Node" || e.ChangesTemplate() && placement.MatchString(f.Path)
	case kube.RejectedPod:
		return isRelated && !f.IsMarker() || e.ChangesTemplate() && admission.MatchString(f.Path)
	}
	return false
}

// isCordonOf reports whether e cordons a node, and the scheduler gives that as its only reason for a problem.
func isCordonOf(p *evidence.Problem, e *evidence.Edit) bool {
	isCordon := slices.ContainsFunc(e.Fields, func(f kube.FieldChange) bool { return f.Path == "spec.unschedulable" && f.After == "true" })

	// The scheduler separates its reasons by commas.
	isOnlyReason := strings.Contains(p.Message, "were unschedulable") && !strings.Contains(p.Message, ",")
	return isCordon && p.Reason == kube.Unschedulable && isOnlyReason
}

// fieldOfProblem returns the field of e that the problem of the cause names.
func (a *analysis) fieldOfProblem(e *evidence.Edit) (kube.FieldChange, bool) {
	p := a.problem
	if p == nil || e.Entity != p.Entity && !isCordonOf(p, e) {
		return kube.FieldChange{}, false
	}

	// Another new object explains only the problems that it has had from the start.
	isPolicy := p.Reason == kube.RejectedPod && slices.Contains(p.Related, e.Object) || p.Reason == kube.ExceededQuota && p.Object == e.Object
	if e.Operation == kube.Created && !isPolicy && e.Object.Kind != "LimitRange" {
		return fieldsOf(e.Edit)[0], e.Object == p.Object && p.Range.Start.Sub(e.At()) <= evidence.Propagation
	}

	var concerned []kube.FieldChange
	for _, f := range slices.Concat(fieldsOf(e.Edit), e.Fields) {
		if concerns(p, e.Edit, f) && !a.isOverwritten(e, f) {
			concerned = append(concerned, f)
		}
	}
	if len(concerned) == 0 {
		return kube.FieldChange{}, false
	}

	// A new probe, reference or policy has several fields.
	inMessage := tokensOf(p.Message)
	for _, isBest := range []func(kube.FieldChange) bool{
		func(f kube.FieldChange) bool { return f.Path == p.Field },
		func(f kube.FieldChange) bool { return strings.Contains(p.Message, `"`+f.After+`"`) },
		func(f kube.FieldChange) bool {
			return inMessage[f.After] && !strings.Contains(f.Path, "].default") && !strings.HasSuffix(f.Path, ".type")
		},
	} {
		if i := slices.IndexFunc(concerned, isBest); i >= 0 {
			return concerned[i], true
		}
	}
	return concerned[0], true
}
