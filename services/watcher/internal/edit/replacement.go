package edit

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/services/watcher/internal/cluster"
	"github.com/triflow/triflow/services/watcher/internal/object"
)

const (
	// applyTime is the time within which a tool creates a ConfigMap, edits its reader and prunes its predecessor. The
	// watcher may see these in any order.
	applyTime = time.Minute
	// maxReplacements limits the replacements that wait, and the deleted objects that are kept for them.
	maxReplacements = 256
)

// replacement is the edit of a workload that makes it read another ConfigMap, as for a name with a hash.
type replacement struct {
	of       kube.Edit
	old, new kube.Object
}

type deletion struct {
	*object.Object
	time time.Time
}

// replacements compares the ConfigMaps that replace each other, and knows the objects that were deleted recently.
type replacements struct {
	waiting []replacement
	deleted []deletion
}

// observe takes note of the edit from before to after.
func (r *replacements) observe(e kube.Edit, before, after *object.Object) {
	if e.Operation == kube.Deleted {
		r.deleted = append(r.deleted, deletion{Object: before, time: e.Time})
		r.deleted = r.deleted[max(0, len(r.deleted)-maxReplacements):]
	}

	if e.Operation != kube.Updated || before.Controller == nil || before.Spec == nil || after.Spec == nil {
		return
	}

	var pairs [][2]string
	for _, old := range before.Spec.References {
		for _, next := range after.Spec.References {
			isReplaced := old.Kind == object.KindConfigMap && next.Path == old.Path && next.Name != old.Name
			if pair := [2]string{old.Name, next.Name}; isReplaced && !slices.Contains(pairs, pair) {
				pairs = append(pairs, pair)
			}
		}
	}

	id := func(name string) kube.Object {
		return kube.Object{Kind: object.KindConfigMap, Namespace: e.Object.Namespace, Name: name}
	}

	for _, pair := range pairs {
		// References in a list move if another is inserted.
		isStillRead := slices.Contains(after.Spec.Referenced(object.KindConfigMap), pair[0])
		if !isStillRead && len(r.waiting) < maxReplacements {
			r.waiting = append(r.waiting, replacement{of: e, old: id(pair[0]), new: id(pair[1])})
		}
	}
}

// take returns an edit for each replacement whose ConfigMaps are both known by now.
func (r *replacements) take(state *cluster.State, now time.Time) (edits []kube.Edit) {
	var waiting []replacement

	for _, next := range r.waiting {
		before, after := r.find(state, next.old), state.Get(next.new)
		if before == nil || after == nil {
			if now.Sub(next.of.Time) < applyTime {
				waiting = append(waiting, next)
			}
			continue
		}

		e := next.of
		e.Object = after.Object
		e.Replaces = before.Name
		e.UndoneRevert = time.Time{}
		e.Revert = revertOf(kube.Updated, before, after)
		if e.Revert != nil {
			e.Revert.ResourceVersion = "" // the history of the new ConfigMap does not have the previous values
		}

		e.Source.Path = withDefinition(state, after.Source).Path
		setFields(&e, byLine(diff(before, after), before, after))

		e.Targets = slices.Clone(e.Targets)
		for i := range e.Targets {
			e.Targets[i].AtStart = true
		}

		if len(e.Fields) > 0 {
			edits = append(edits, e)
		}
	}

	r.waiting = waiting
	r.deleted = slices.DeleteFunc(r.deleted, func(d deletion) bool { return now.Sub(d.time) > applyTime })
	return edits
}

// find returns a ConfigMap that exists or was deleted recently, or nil.
func (r *replacements) find(state *cluster.State, id kube.Object) *object.Object {
	return cmp.Or(r.lastDeleted(id), state.Get(id))
}

// lastDeleted returns an object that was deleted recently, or nil.
func (r *replacements) lastDeleted(id kube.Object) *object.Object {
	for _, d := range slices.Backward(r.deleted) {
		if d.Object.Object == id {
			return d.Object
		}
	}
	return nil
}

// compareWithPredecessor gives the creation of an object the fields in which it differs from the deleted object with its name.
func compareWithPredecessor(e *kube.Edit, deleted, created *object.Object) {
	e.Revert = nil
	if !bytes.Equal(deleted.Desired, created.Desired) {
		e.Revert = revertOf(kube.Created, deleted, created)
	}

	// A Job that is created again runs again, whatever its fields are.
	if e.Revert == nil || created.Kind == object.KindJob {
		return
	}

	isAllocated := func(f kube.FieldChange) bool {
		return strings.HasPrefix(f.Path, "spec.clusterIP") && f.Before != "None" && f.After != "None"
	}
	setFields(e, byLine(slices.DeleteFunc(diff(deleted, created), isAllocated), deleted, created))
}
