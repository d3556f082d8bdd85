package problem

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/internal/wordmatch"
	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/services/watcher/internal/cluster"
	"github.com/triflow/triflow/services/watcher/internal/object"
)

var (
	unknownImage  = wordmatch.MustCompile(`(?i)not ?found|manifest unknown|does not exist|denied|unauthorized|forbidden|no such host|no match for platform`)
	missingObject = regexp.MustCompile(`(configmap|secret) "([^"]+)" not found`)
	missingKey    = regexp.MustCompile(`couldn't find key (\S+) in (ConfigMap|Secret) [^/]+/(\S+)`)
	missingItem   = regexp.MustCompile(`volume "([^"]+)" : .*references non-existent (?:config|secret) key: (\S+)`)
)

// pod is a pod with its workload.
type pod struct {
	*object.Object
	workload *cluster.Workload
}

// finding returns a definite defect of the workload. field is a path in the pod, or empty.
func (p pod) finding(reason kube.Reason, field string, since time.Time, message string) finding {
	if field != "" {
		field = kube.PodTemplatePath(p.workload.Kind) + field
	}
	return finding{
		Problem: kube.Problem{Reason: reason, Object: p.workload.Object, Field: field, Since: since, Message: message, Pods: []string{p.Name}},
		delay:   definiteDelay, basis: []string{object.KindPod},
	}
}

// referenced returns the objects of a kind that p refers to.
func (p pod) referenced(kind string) (ids []kube.Object) {
	for _, name := range p.Spec.Referenced(kind) {
		ids = union(ids, []kube.Object{{Kind: kind, Namespace: p.Namespace, Name: name}})
	}
	return ids
}

// addPod adds a finding of p. A pod without a controller is often an experiment, so it establishes nothing.
func (e *evaluation) addPod(f finding, p pod) {
	if p.workload.Kind == object.KindPod && p.Owner.Kind == "" {
		f.delay = never
	}
	e.add(f, p.workload)
}

func (e *evaluation) checkPods(w *cluster.Workload) {
	e.recordStarts(w)
	e.checkEvictions(w)

	for _, o := range w.Pods {
		p := pod{Object: o, workload: w}
		switch {
		case o.Deleting, o.Pod.Finished(), e.isNodeDown(o.Pod.Node):
		case o.Pod.Unschedulable != nil:
			e.checkScheduling(p)
		default:
			e.checkMounts(p)
			e.checkContainers(p)
		}
	}
}

// isNodeDown reports whether the status of the pods on a node is outdated.
func (e *evaluation) isNodeDown(name string) bool {
	node := e.state.Nodes()[name]
	return node != nil && node.Node.Ready.Status == "Unknown" && e.isCurrent(object.KindNode)
}

func (e *evaluation) checkContainers(p pod) {
	for i := range p.Pod.Containers {
		status := &p.Pod.Containers[i]
		j := slices.IndexFunc(p.Spec.Containers, func(c object.Container) bool { return c.Name == status.Name })
		if j < 0 {
			continue
		}

		c := container{Container: &p.Spec.Containers[j], status: status, pod: p}
		if !e.checkWaiting(c) && !e.checkRestarts(c) {
			e.checkReadiness(c)
		}
	}
}

// container is a container with its status and its pod.
type container struct {
	*object.Container
	status *object.ContainerStatus
	pod    pod
}

// checkWaiting reports whether the kubelet cannot create c.
func (e *evaluation) checkWaiting(c container) bool {
	waiting, p := c.status.State.Waiting, c.pod
	if waiting == nil {
		return false
	}

	since := p.Pod.ReadyChanged
	switch waiting.Reason {
	case "ErrImagePull", "ImagePullBackOff", "InvalidImageName", "ErrImageNeverPull", "RegistryUnavailable":
		f := p.finding(kube.ImagePull, c.Path()+".image", since, fmt.Sprintf("The image %s cannot be pulled. %s", c.Image, waiting.Message))
		f.Related = p.referenced(object.KindServiceAccount) // it can have the pull secrets

		if !e.isImageUnknown(c) {
			f.delay = registryDelay
		}
		e.addPod(f, p)
	case "CreateContainerConfigError":
		if !e.checkReferences(p, waiting.Message) && strings.Contains(waiting.Message, "runAsNonRoot") {
			e.addPod(p.finding(kube.FailedStart, c.Path()+".securityContext", since, c.Name+" cannot start: "+waiting.Message), p)
		}
	case "CreateContainerError":
		f := p.finding(kube.FailedStart, c.Path()+".command", since, c.Name+" cannot start: "+waiting.Message)
		if !strings.Contains(waiting.Message, "no command specified") {
			f = p.finding(kube.FailedStart, "", since, f.Message)
			f.delay = registryDelay // the runtime may be overloaded
		}
		e.addPod(f, p)
	default:
		return false
	}
	return true
}

// isImageUnknown reports whether waiting cannot make the image of c available.
func (e *evaluation) isImageUnknown(c container) bool {
	waiting := c.status.State.Waiting
	if waiting.Reason == "InvalidImageName" || waiting.Reason == "ErrImageNeverPull" || unknownImage.MatchString(waiting.Message) {
		return true
	}

	// Before Kubernetes 1.32, the message of a back-off does not have the cause.
	event := e.ns.LastEvent(c.pod.Object, "Failed", `Failed to pull image "`+c.Image+`"`)
	return event != nil && unknownImage.MatchString(event.Message)
}

func (e *evaluation) checkMounts(p pod) {
	if p.Pod.Phase != "Pending" || p.Pod.HasSandbox {
		return
	}

	for _, event := range e.ns.Events(p.Object) {
		if event.Reason == "FailedMount" {
			e.checkReferences(p, event.Message)
		}
	}
}

// checkReferences reports whether a message of the kubelet names a missing ConfigMap, Secret or key.
func (e *evaluation) checkReferences(p pod, message string) bool {
	for _, r := range p.Spec.References {
		key, isNamed := namedReference(r, message)
		if !isNamed || r.Optional {
			continue
		}
		if e.exists(r) {
			return true // the kubelet has yet to retry
		}

		text := fmt.Sprintf("The %s %q does not exist.", r.Kind, r.Name)
		if key != "" {
			text = fmt.Sprintf("The %s %q has no key %q.", r.Kind, r.Name, key)
		}

		f := p.finding(kube.MissingConfig, r.Path, p.Pod.ReadyChanged, text)
		f.Related = []kube.Object{e.id(r.Kind, r.Name)}
		if r.Kind == object.KindSecret {
			f.delay = schedulingDelay // an operator may be creating it
		}

		e.addPod(f, p)
		return true
	}
	return false
}

// namedReference reports whether a message says that the object or the key of r is missing.
func namedReference(r object.Reference, message string) (key string, ok bool) {
	if m := missingObject.FindStringSubmatch(message); m != nil {
		return "", strings.EqualFold(m[1], r.Kind) && m[2] == r.Name
	}
	if m := missingKey.FindStringSubmatch(message); m != nil {
		return r.Key, m[1] == r.Key && m[2] == r.Kind && m[3] == r.Name
	}
	if m := missingItem.FindStringSubmatch(message); m != nil {
		return r.Key, m[2] == r.Key && strings.HasPrefix(r.Path, "spec.volumes["+m[1]+"]")
	}
	return "", false
}

// exists reports whether r is known to refer to an existing ConfigMap and key.
func (e *evaluation) exists(r object.Reference) bool {
	o := e.state.Get(e.id(r.Kind, r.Name))
	return o != nil && e.isCurrent(r.Kind) && (r.Key == "" || slices.Contains(o.Keys, r.Key))
}
