// Package edit turns two versions of an object into an edit, with its field manager and its targets.
package edit

import (
	"bytes"
	"cmp"
	"encoding/json"
	"time"

	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/kube/objectdiff"
	"github.com/triflow/triflow/services/watcher/internal/cluster"
	"github.com/triflow/triflow/services/watcher/internal/object"
)

// maxDelay is the age above which an edit has the time of the API server, as after an outage. Otherwise
// it has the time of the observation, which is more precise.
const maxDelay = 10 * time.Second

// Find returns the edit from before to after, which are nil for a created and a deleted object. n is
// their namespace. It returns false if the desired state is unchanged or the edit has no target.
func Find(n *cluster.Namespace, before, after *object.Object, now time.Time) (kube.Edit, bool) {
	o := cmp.Or(after, before)
	e := kube.Edit{Time: now, Object: o.Object, Operation: kube.Updated}
	switch {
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
	if e.Operation == kube.Updated || o.Kind == object.KindConfigMap || o.Kind == object.KindNetworkPolicy || o.Kind == object.KindQuota {
		fields = diff(before, after)
	}
	if e.Operation == kube.Updated && len(fields) == 0 {
		return e, false
	}

	e.Fields = fields[:min(len(fields), kube.MaxFields)]
	e.Omitted = len(fields) - len(e.Fields)
	e.Targets = targets(n, before, after, fields)

	m, written := manager(before, after, e.Fields)
	e.Manager = m
	if !written.IsZero() && now.Sub(written) > maxDelay {
		e.Time = written
	}
	return e, len(e.Targets) > 0
}

func diff(before, after *object.Object) (fields []kube.FieldChange) {
	old, updated := desired(before), desired(after)
	for _, root := range []string{"binaryData", "data", "metadata", "spec"} {
		for _, f := range objectdiff.Diff(root, old[root], updated[root]) {
			// An empty map that gains or loses members is no change of its own.
			if f.Before+f.After == "{}" && (f.Path == root || hasMembers(f.Path, root, old, updated)) {
				continue
			}

			var wasRedacted, isRedacted bool
			f.Before, wasRedacted = object.Reveal(f.Before)
			f.After, isRedacted = object.Reveal(f.After)
			f.Redacted = wasRedacted || isRedacted
			fields = append(fields, f)
		}
	}
	return fields
}

func hasMembers(path, root string, versions ...map[string]map[string]any) bool {
	for _, v := range versions {
		for leaf := range objectdiff.Flatten(root, v[root]) {
			if rest, ok := cutField(leaf, path); ok && rest != "" {
				return true
			}
		}
	}
	return false
}

func desired(o *object.Object) (roots map[string]map[string]any) {
	if o != nil {
		_ = json.Unmarshal(o.Desired, &roots) // package object has encoded it
	}
	return roots
}
