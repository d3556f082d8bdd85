package edit

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/kube/objectdiff"
	"github.com/triflow/triflow/services/watcher/internal/cluster"
	"github.com/triflow/triflow/services/watcher/internal/object"
)

var (
	// settingPath matches the fields that a process reads.
	settingPath = regexp.MustCompile(`^\.?data\.|\.env\[[^]]+\]\.value$|\.(args|command)\[\d+\]$`)
	// hostName matches the words that may be host names. A scheme is none.
	hostName = regexp.MustCompile(`\w[\w.-]*(://)?`)
	// addressHint matches a setting, or a line of one, that may have an address.
	addressHint = regexp.MustCompile(`(?i)://|:\d|\.svc\b|host|addr|server|service|ur[li]|endpoint|upstream|broker|\.(args|command)\[|\s-h\b`)
)

// setDependencies sets the dependencies of the targets of an edit of a workload or a ConfigMap. edited is its new version.
// They relate a client without telemetry, such as a Job, to the servers that it can harm.
func setDependencies(state *cluster.State, targets []kube.Target, edited *object.Object) {
	room := kube.MaxDependencies

	for i := 0; i < len(targets) && room > 0; i++ {
		t := &targets[i]

		for _, dependency := range namedWorkloads(state, settingsOf(state, t.Object, edited)) {
			isListed := slices.ContainsFunc(t.Dependencies, func(other kube.Target) bool { return other.Object == dependency.Object })

			if dependency.Object != t.Object && !isListed && room > 0 {
				t.Dependencies = append(t.Dependencies, dependency)
				room--
			}
		}
	}
}

// settingsOf returns a workload and the ConfigMaps that it reads, as they are after an edit.
func settingsOf(state *cluster.State, workload kube.Object, edited *object.Object) []*object.Object {
	get := func(id kube.Object) *object.Object {
		if id == edited.Object {
			return edited
		}
		return state.Get(id)
	}

	template := get(workload)
	if template == nil || template.Spec == nil {
		return nil
	}

	objects := []*object.Object{template}

	for _, name := range template.Spec.Referenced(object.KindConfigMap) {
		if o := get(kube.Object{Kind: object.KindConfigMap, Namespace: workload.Namespace, Name: name}); o != nil {
			objects = append(objects, o)
		}
	}
	return objects
}

// namedWorkloads returns the workloads behind the Services that the settings of some objects name.
func namedWorkloads(state *cluster.State, objects []*object.Object) (found []kube.Target) {
	for _, o := range objects {
		for _, host := range hostsIn(o) {
			id, ok := kube.ServiceAt(host, o.Namespace)

			if service := state.Get(id); ok && service != nil {
				found = append(found, targets(state, nil, service, nil)...)
			}
		}
	}
	return found
}

// hostsIn returns the sorted words in the masked settings of o that may have an address, other than those for telemetry.
func hostsIn(o *object.Object) []string {
	hosts := map[string]bool{}

	for path, leaf := range objectdiff.Flatten("", o.State()) {
		if !settingPath.MatchString(path) || strings.Contains(path, "OTEL_") {
			continue
		}

		text, _ := object.Reveal(leaf)
		name := path[settingPath.FindStringIndex(path)[0]:]

		for line := range strings.Lines(text) {
			if !addressHint.MatchString(name + " " + line) {
				continue
			}

			for _, host := range hostName.FindAllString(line, -1) {
				hosts[host] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(hosts))
}

// joinedService returns the name of a Service of a new workload that already leads to the pods of another one, or "".
func joinedService(n *cluster.Namespace, t kube.Target) string {
	for _, name := range t.Services {
		for _, other := range n.Selected(n.All(object.KindService)[name].Service.Selector) {
			hasReadyPod := slices.ContainsFunc(other.Pods, func(p *object.Object) bool { return p.Pod.Ready })
			if other.Object != t.Object && hasReadyPod {
				return name
			}
		}
	}
	return ""
}
