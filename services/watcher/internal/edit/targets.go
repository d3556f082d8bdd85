package edit

import (
	"cmp"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/services/watcher/internal/cluster"
	"github.com/triflow/triflow/services/watcher/internal/object"
)

// targets returns the workloads that an object reaches before or after an edit.
func targets(n *cluster.Namespace, before, after *object.Object, fields []kube.FieldChange) []kube.Target {
	o := cmp.Or(after, before)
	versions := slices.DeleteFunc([]*object.Object{before, after}, func(v *object.Object) bool { return v == nil })

	switch {
	case o.Kind == object.KindNode:
		return []kube.Target{{Object: o.Object}}
	case o.Kind == object.KindConfigMap:
		return configMapTargets(n, o, fields, len(versions) == 2)
	case o.Controller != nil:
		// As members, both templates contribute their Services.
		both := &cluster.Workload{Object: o.Object, Template: o}
		if before != nil {
			both.Pods = []*object.Object{{Labels: before.Labels, Pod: &object.PodStatus{}}}
		}
		return n.Targets([]*cluster.Workload{both})
	}

	var reached []*cluster.Workload
	for _, v := range versions {
		reached = append(reached, reachedBy(n, v)...)
	}

	if o.Kind != object.KindService {
		return n.Targets(reached)
	}
	if len(reached) == 0 {
		return []kube.Target{{Object: o.Object, Services: []string{o.Name}}}
	}
	return n.Targets(reached, o.Name)
}

func reachedBy(n *cluster.Namespace, o *object.Object) (reached []*cluster.Workload) {
	switch o.Kind {
	case object.KindService:
		return n.Selected(o.Service.Selector)
	case object.KindIngress:
		for _, b := range o.Backends {
			if s := n.All(object.KindService)[b.Service]; s != nil {
				reached = append(reached, n.Selected(s.Service.Selector)...)
			}
		}
		return reached
	}

	for _, w := range n.Workloads() {
		if appliesTo(o, w) {
			reached = append(reached, w)
		}
	}
	return reached
}

func appliesTo(o *object.Object, w *cluster.Workload) bool {
	switch o.Kind {
	case object.KindAutoscaler:
		return *o.ScaleTarget == w.Object
	case object.KindClaim:
		return len(references(w, o)) > 0
	case object.KindNetworkPolicy:
		selector, err := metav1.LabelSelectorAsSelector(o.PodSelector)
		return err == nil && slices.ContainsFunc(w.Members(), func(m *object.Object) bool { return selector.Matches(labels.Set(m.Labels)) })
	}
	return o.Kind == object.KindQuota
}

func references(w *cluster.Workload, to *object.Object) (found []object.Reference) {
	for _, m := range w.Members() {
		if m.Spec == nil {
			continue
		}

		for _, r := range m.Spec.References {
			if r.Kind == to.Kind && r.Name == to.Name {
				found = append(found, r)
			}
		}
	}
	return found
}

func configMapTargets(n *cluster.Namespace, o *object.Object, fields []kube.FieldChange, isUpdate bool) []kube.Target {
	changed := map[string]bool{}
	for _, f := range fields {
		changed[f.Path] = true
	}

	var readers []*cluster.Workload
	seesChanges := map[kube.Object]bool{}
	for _, w := range n.Workloads() {
		for _, r := range references(w, o) {
			readsOtherKey := r.Key != "" && !changed["data."+r.Key] && !changed["binaryData."+r.Key]
			if isUpdate && readsOtherKey {
				continue
			}

			readers = append(readers, w)
			seesChanges[w.Object] = seesChanges[w.Object] || !r.AtStart
		}
	}

	found := n.Targets(readers)
	for i := range found {
		found[i].AtStart = !seesChanges[found[i].Object]
	}
	return found
}
