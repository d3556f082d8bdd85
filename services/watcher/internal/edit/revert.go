package edit

import (
	"cmp"
	"encoding/json"

	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/kube/objectdiff"
	"github.com/triflow/triflow/services/watcher/internal/object"
)

// revertOf returns the write that leads from after back to before. For a created object, before is the deleted one that it
// replaces, or nil. It returns nil if the API version of the object is unknown.
func revertOf(operation kube.Operation, before, after *object.Object) *kube.Revert {
	r := &kube.Revert{APIVersion: cmp.Or(after, before).APIVersion}
	if r.APIVersion == "" {
		return nil
	}

	if after != nil {
		r.UID = after.UID
	}

	switch {
	case operation == kube.Updated:
		r.ResourceVersion = after.ResourceVersion
		setPatch(r, before, after)
	case before != nil:
		r.ResourceVersion = before.ResourceVersion
		r.Manifest = before.Manifest
		r.Omitted = before.Omitted
	}
	return r
}

// setPatch leaves r without a patch and without omitted paths if either would exceed its limit.
func setPatch(r *kube.Revert, before, after *object.Object) {
	operations, omitted := objectdiff.Patch(after.State(), before.State(), object.IsRedacted)

	var patch json.RawMessage
	if objectdiff.Writes(operations) {
		patch, _ = json.Marshal(operations) // decoded JSON can always be encoded
	}

	if len(patch) <= kube.MaxRevertBytes && len(omitted) <= kube.MaxFields {
		r.Patch = patch
		r.Omitted = omitted
	}
}
