// Package edit turns two versions of an object into an edit, with its origin and its targets. It remembers the
// edits that have yet to take effect.
package edit

import (
	"bytes"
	"cmp"
	"reflect"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/kube/objectdiff"
	"github.com/triflow/triflow/services/watcher/internal/cluster"
	"github.com/triflow/triflow/services/watcher/internal/object"
)

// maxDelay is the age above which an edit has the time of the API server, as after an outage. Otherwise
// it has the time of the observation, which is more precise.
const maxDelay = 10 * time.Second

// Find returns the edit from before to after, which are nil for a created and a deleted object. It returns false if
// the desired state is unchanged. The edit may have no target.
func Find(state *cluster.State, before, after *object.Object, now time.Time) (kube.Edit, bool) {
	o := cmp.Or(after, before)
	e := kube.Edit{Time: now, Object: o.Object, Operation: kube.Updated}
	switch {
	case o.Kind == object.KindPod:
		if !isChangedInPlace(before, after) {
			return e, false
		}
	case o.Desired == nil:
		return e, false
	case before == nil:
		e.Operation = kube.Created
	case after == nil && o.Controller != nil && o.Controller.Finished:
		return e, false
	case after == nil:
		e.Operation = kube.Deleted
	case before.Desired == nil, bytes.Equal(before.Desired, after.Desired):
		return e, false
	}

	var fields []kube.FieldChange
	if e.Operation == kube.Updated || isDescribedByFields(o.Kind) {
		fields = diff(before, after)
	}
	if e.Operation == kube.Updated && len(fields) == 0 {
		return e, false
	}

	e.Targets = targets(state, before, after, fields)
	if len(e.Targets) > 0 {
		fields = byLine(fields, before, after)
	}

	setFields(&e, fields)
	e.Revert = revertOf(e.Operation, before, after)

	if after != nil && (o.Controller != nil || o.Kind == object.KindConfigMap) {
		setDependencies(state, e.Targets, after)
	}
	if before == nil && o.Controller != nil {
		e.Targets[0].Joined = joinedService(state.Namespace(o.Namespace), e.Targets[0])
	}

	m, written := manager(before, after, e.Fields)
	e.Manager = m
	if !written.IsZero() && now.Sub(written) > maxDelay {
		e.Time = written
	}

	setOrigin(&e, state, before, after)
	return e, true
}

// isChangedInPlace reports whether the spec of a pod has changed, as by a resize.
func isChangedInPlace(before, after *object.Object) bool {
	return before != nil && after != nil && before.UID == after.UID && !reflect.DeepEqual(before.Spec.Containers, after.Spec.Containers)
}

// isDescribedByFields reports whether the creation or deletion of an object of a kind is reported with its fields.
func isDescribedByFields(kind string) bool {
	return kind == object.KindConfigMap || kind == object.KindNetworkPolicy || kind == object.KindQuota || kind == object.KindLimitRange
}

func setFields(e *kube.Edit, fields []kube.FieldChange) {
	e.Fields = fields[:min(len(fields), kube.MaxFields)]
	e.Omitted = len(fields) - len(e.Fields)
}

func diff(before, after *object.Object) (fields []kube.FieldChange) {
	old, updated := before.State(), after.State()

	for _, f := range objectdiff.Diff("", old, updated) {
		// An empty map that gains or loses members is no change of its own.
		isTopLevel := !strings.ContainsAny(strings.TrimPrefix(strings.TrimPrefix(f.Path, ".metadata"), "."), ".[")
		if f.Before+f.After == "{}" && (isTopLevel || hasMembers(f.Path, old, updated)) {
			continue
		}

		var wasRedacted, isRedacted bool
		f.Path = strings.TrimPrefix(f.Path, ".")
		f.Before, wasRedacted = object.Reveal(f.Before)
		f.After, isRedacted = object.Reveal(f.After)
		f.Redacted = wasRedacted || isRedacted
		fields = append(fields, f)
	}
	return fields
}

func hasMembers(path string, versions ...map[string]any) bool {
	for _, v := range versions {
		for leaf := range objectdiff.Flatten("", v) {
			if rest, ok := cutField(leaf, path); ok && rest != "" {
				return true
			}
		}
	}
	return false
}

// byLine replaces the change of each file in a ConfigMap by the changes of its lines.
func byLine(fields []kube.FieldChange, before, after *object.Object) (refined []kube.FieldChange) {
	for _, f := range fields {
		if lines := object.LineChanges(before, after, f.Path); len(lines) > 0 {
			refined = append(refined, lines...)
		} else {
			refined = append(refined, f)
		}
	}
	return refined
}
