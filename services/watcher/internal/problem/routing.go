package problem

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/services/watcher/internal/cluster"
	"github.com/triflow/triflow/services/watcher/internal/object"
)

// creationTime is the time in which the objects that are applied with a Service or an Ingress appear.
const creationTime = 5 * time.Second

// routeKey identifies a selector, a port or a backend.
type routeKey struct {
	object kube.Object
	field  string
}

// route is the last state in which a selector, a port or a backend was right.
type route struct {
	workloads []kube.Object
	// worked is true if it has led to a ready pod.
	worked     bool
	targetPort intstr.IntOrString
	service    string
}

// recall returns the earlier state of a route, and keeps it unless the caller replaces it.
func (e *evaluation) recall(key routeKey) route {
	r, ok := e.before.routes[key]
	if ok {
		e.after.routes[key] = r
	}
	return r
}

func (e *evaluation) existing(ids []kube.Object) (workloads []*cluster.Workload) {
	for _, w := range e.ns.Workloads() {
		if slices.Contains(ids, w.Object) {
			workloads = append(workloads, w)
		}
	}
	return workloads
}

func identities(workloads []*cluster.Workload) (ids []kube.Object) {
	for _, w := range workloads {
		ids = append(ids, w.Object)
	}
	return ids
}

// livePods returns the pods of workloads that are neither finished nor terminating.
func livePods(workloads []*cluster.Workload) (pods []*object.Object) {
	for _, w := range workloads {
		for _, p := range w.Pods {
			if !p.Deleting && !p.Pod.Finished() {
				pods = append(pods, p)
			}
		}
	}
	return pods
}

func anyReady(pods []*object.Object) bool {
	return slices.ContainsFunc(pods, func(p *object.Object) bool { return p.Pod.Ready })
}

func (e *evaluation) checkService(s *object.Object) {
	selector := s.Service.Selector
	if len(selector) == 0 || s.Deleting {
		return
	}

	key := routeKey{object: s.Object, field: "spec.selector"}
	last, selected := e.recall(key), e.ns.Selected(selector)
	pods := slices.DeleteFunc(livePods(selected), func(p *object.Object) bool { return !cluster.Matches(selector, p.Labels) })

	for i, port := range s.Service.Ports {
		e.checkPort(s, cmp.Or(port.Name, strconv.Itoa(i)), port, selected, pods)
	}

	if len(selected) > 0 {
		e.after.routes[key] = route{workloads: identities(selected), worked: last.worked || anyReady(pods)}
		return
	}

	isNew := !last.worked && e.now.Sub(s.Created) < creationTime
	if isNew || e.selectsAbsentReplica(selector) || e.hasEndpoints(s) {
		return
	}
	e.addUnmatchedSelector(s, last)
}

// selectsAbsentReplica reports whether a selector names one pod of a StatefulSet that is scaled down.
func (e *evaluation) selectsAbsentReplica(selector map[string]string) bool {
	rest := maps.Clone(selector)
	delete(rest, "statefulset.kubernetes.io/pod-name")
	delete(rest, "apps.kubernetes.io/pod-index")
	return len(rest) == 0 || len(e.ns.Selected(rest)) > 0
}

// hasEndpoints reports whether a Service has endpoints from another source than its selector.
func (e *evaluation) hasEndpoints(s *object.Object) bool {
	for _, slice := range e.ns.All(object.KindEndpointSlice) {
		if slice.Owner == s.Object && slice.HasEndpoints {
			return e.isCurrent(object.KindEndpointSlice)
		}
	}
	return false
}

func (e *evaluation) addUnmatchedSelector(s *object.Object, last route) {
	f := finding{delay: never, basis: []string{object.KindService, object.KindPod, object.KindDeployment, object.KindStatefulSet, object.KindDaemonSet}}
	f.Problem = kube.Problem{
		Reason: kube.NoMatchingPods, Object: s.Object, Field: "spec.selector",
		Message: fmt.Sprintf("The selector %s matches no pod.", formatLabels(s.Service.Selector)),
	}

	intended := e.existing(last.workloads)
	switch {
	case len(last.workloads) == 0:
		intended = e.nearestWorkload(s)
	case len(intended) == 0: // the workload was deleted, perhaps on purpose
		for _, id := range last.workloads[:min(len(last.workloads), kube.MaxTargets)] {
			f.Targets = append(f.Targets, kube.Target{Object: id, Services: []string{s.Name}})
		}
	case last.worked:
		f.delay = definiteDelay
	}

	if len(intended) > 0 {
		pods := livePods(intended)
		if len(pods) == 0 {
			return
		}

		f.Targets = e.ns.Targets(intended, s.Name)
		f.Message += fmt.Sprintf(" The pods of %s have the labels %s.", intended[0].Object, formatLabels(pods[0].Labels))
	}

	for _, t := range f.Targets {
		f.Related = append(f.Related, t.Object)
	}

	if len(f.Targets) == 0 {
		f.Targets = []kube.Target{{Object: s.Object, Services: []string{s.Name}}}
	}
	e.add(f, nil)
}

// nearestWorkload returns the workload with the name of a Service, or else the only one that lacks just
// one of its several labels.
func (e *evaluation) nearestWorkload(s *object.Object) (near []*cluster.Workload) {
	for _, w := range e.ns.Workloads() {
		if w.Template == nil || isBatch(w) {
			continue
		}
		if w.Name == s.Name {
			return []*cluster.Workload{w}
		}

		matching := 0
		for key, value := range s.Service.Selector {
			if w.Template.Labels[key] == value {
				matching++
			}
		}

		if matching > 0 && matching == len(s.Service.Selector)-1 {
			near = append(near, w)
		}
	}

	if len(near) > 1 {
		return nil
	}
	return near
}

// checkPort checks a port of a Service, whose key in paths is name, against the selected pods.
func (e *evaluation) checkPort(s *object.Object, name string, port object.ServicePort, selected []*cluster.Workload, pods []*object.Object) {
	key := routeKey{object: s.Object, field: "spec.ports[" + name + "].targetPort"}
	last, target := e.recall(key), port.TargetPort
	if len(pods) == 0 {
		return
	}

	allDeclare := true
	for _, p := range pods {
		for i := range p.Spec.Containers {
			c := &p.Spec.Containers[i]
			if serves(c, target) {
				e.after.routes[key] = route{worked: last.worked || anyReady(pods), targetPort: target}
				return
			}

			allDeclare = allDeclare && (c.RunsOnce() || len(c.Ports) > 0)
		}
	}

	// A container can listen on a number that it does not declare, or no longer declares.
	isDefinite := target.Type == intstr.String || last.worked && last.targetPort != target
	if !isDefinite && !allDeclare {
		return
	}

	f := finding{delay: never, basis: []string{object.KindService, object.KindPod}}
	f.Problem = kube.Problem{
		Reason: kube.UnservedPort, Object: s.Object, Field: key.field, Related: union(nil, identities(selected)), Targets: e.ns.Targets(selected),
		Message: fmt.Sprintf("The port %d leads to the port %s, which no selected container declares.", port.Port, &target),
	}
	if isDefinite && last.worked {
		f.delay = definiteDelay
	}
	e.add(f, nil)
}

// serves reports whether c declares a port or probes it.
func serves(c *object.Container, port intstr.IntOrString) bool {
	probed, _ := c.ReadinessProbe.Endpoint()
	return c.Declares(port) || port.Type == intstr.Int && probed != nil && probed.Port == port
}

func (e *evaluation) checkIngress(ingress *object.Object) {
	for _, b := range ingress.Backends {
		key := routeKey{object: ingress.Object, field: b.Path}
		last, s := e.recall(key), e.ns.All(object.KindService)[b.Service]

		f := finding{delay: never, basis: []string{object.KindIngress, object.KindService}}
		f.Problem = kube.Problem{Reason: kube.MissingBackend, Object: ingress.Object, Related: []kube.Object{e.id(object.KindService, b.Service)}}

		switch {
		case s == nil:
			f.Field = b.Path + ".name"
			f.Message = fmt.Sprintf("The backend Service %q does not exist.", b.Service)
			f.Targets = e.ns.Targets(e.existing(last.workloads), last.service)
		case !hasPort(s.Service, b.Port):
			f.Field = b.Path + ".port"
			f.Message = fmt.Sprintf("The backend Service %q has no port %s.", b.Service, &b.Port)
			f.Targets = e.ns.Targets(e.ns.Selected(s.Service.Selector))
		default:
			selected := e.ns.Selected(s.Service.Selector)
			e.after.routes[key] = route{workloads: identities(selected), worked: last.worked || anyReady(livePods(selected)), service: s.Name}
			continue
		}

		// Without its workload, the application is probably being removed.
		if len(f.Targets) == 0 {
			f.Targets = []kube.Target{{Object: ingress.Object, Services: []string{b.Service}}}
		} else if last.worked {
			f.delay = definiteDelay
		}
		if e.now.Sub(ingress.Created) >= creationTime && !ingress.Deleting {
			e.add(f, nil)
		}
	}
}

func hasPort(s *object.Service, port intstr.IntOrString) bool {
	for _, p := range s.Ports {
		if port == intstr.FromInt32(p.Port) || port == intstr.FromString(p.Name) {
			return true
		}
	}
	return s.Type == "ExternalName"
}
