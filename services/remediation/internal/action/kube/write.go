package kube

import (
	"context"
	"encoding/json"
	"path"
	"slices"
	"strings"

	"github.com/aymanbagabas/go-udiff"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/triflow/triflow/pkg/kube/objectdiff"
	"github.com/triflow/triflow/pkg/security/redact"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/action/kube/seal"
	"github.com/triflow/triflow/services/remediation/internal/action/kube/stepdiff"
)

// objectWrite leads from one state of an object to another. Unless it is an update, it removes the object if that exists, and then
// creates it if there is a manifest.
type objectWrite struct {
	Patch []objectdiff.Operation `json:",omitempty"`
	// Files has the changes to the files of a ConfigMap by key. Their other lines can be long, and can have credentials.
	Files    map[string][]udiff.Edit `json:",omitempty"`
	Manifest map[string]any          `json:",omitempty"`
	// Managers replace the field manager of a created object.
	Managers []metav1.ManagedFieldsEntry `json:",omitempty"`

	hasCredentials bool
}

func (w objectWrite) isUpdate() bool { return len(w.Patch)+len(w.Files) > 0 }

// patchWrite returns the write that updates a manifest in place.
func patchWrite(from, to map[string]any) objectWrite {
	w := objectWrite{Files: map[string][]udiff.Edit{}}
	operations, _ := objectdiff.Patch(from, to, isNever)

	for _, o := range operations {
		key, isData := strings.CutPrefix(o.Path, "/data/")
		old, file := text(from, "data", key), text(to, "data", key)

		switch {
		case o.Op == "test": // the resource version makes it redundant
		case isData && stepdiff.IsFile(old) && stepdiff.IsFile(file):
			w.Files[key] = udiff.Lines(old, file)

			masked := redact.Value(key, file)
			w.hasCredentials = w.hasCredentials || slices.ContainsFunc(w.Files[key], func(e udiff.Edit) bool { return !strings.Contains(masked, e.New) })
		default:
			w.Patch = append(w.Patch, o)
		}
	}

	if len(w.Patch) > 0 {
		others := filter(stepdiff.Manifests(from, to), func(c *remediationv1.FieldChange) bool {
			return w.Files[strings.TrimPrefix(c.GetPath(), dataPath)] == nil
		})
		w.hasCredentials = w.hasCredentials || isAnyRedacted(others)
	}
	return w
}

// operations returns the patch of an update of o.
func (w objectWrite) operations(o *liveObject) ([]objectdiff.Operation, error) {
	operations := withMetadataMaps(w.Patch, o)

	for key, edits := range w.Files {
		file, err := udiff.Apply(text(o.raw, "data", key), edits)
		if err != nil {
			return nil, changed("the file %s of %s was modified: %v", key, o.ref(), err)
		}

		operations = append(operations, objectdiff.Operation{Op: "replace", Path: "/data/" + key, Value: file})
	}
	return operations, nil
}

// withMetadataMaps returns a copy of a patch that adds labels and annotations to those of o. The API server omits an
// empty map, and a deployment tool may have created the map since the patch was made.
func withMetadataMaps(patch []objectdiff.Operation, o *liveObject) (adapted []objectdiff.Operation) {
	existing := map[string]bool{"/metadata/labels": len(o.Labels) > 0, "/metadata/annotations": len(o.Annotations) > 0}

	for _, operation := range patch {
		parent := path.Dir(operation.Path)
		hasParent, isMember := existing[parent]
		members, isMap := operation.Value.(map[string]any)

		switch {
		case operation.Op == "add" && isMember && !hasParent:
			adapted = append(adapted, objectdiff.Operation{Op: "add", Path: parent, Value: map[string]any{}}, operation)
			existing[parent] = true
		case operation.Op == "add" && isMap && existing[operation.Path]:
			additions, _ := objectdiff.Patch(nil, members, isNever)

			for _, addition := range additions {
				addition.Path = operation.Path + addition.Path
				adapted = append(adapted, addition)
			}
		default:
			adapted = append(adapted, operation)
		}
	}

	return adapted
}

// replacingWrite returns the write that replaces any object with the one of a manifest, or removes it if manifest is nil.
func replacingWrite(manifest map[string]any, managers []metav1.ManagedFieldsEntry) objectWrite {
	return objectWrite{Manifest: manifest, Managers: managers, hasCredentials: isAnyRedacted(stepdiff.Manifests(nil, manifest))}
}

func isAnyRedacted(changes []*remediationv1.FieldChange) bool {
	return slices.ContainsFunc(changes, (*remediationv1.FieldChange).GetRedacted)
}

// write makes w on current, which is nil if the object does not exist. It returns the resulting object, or nil.
func (c *cluster) write(ctx context.Context, mode writeMode, at address, current *liveObject, w objectWrite) (*liveObject, error) {
	if w.isUpdate() {
		operations, err := w.operations(current)
		if err != nil {
			return nil, err
		}

		isResize := at.Kind == kindPod && slices.ContainsFunc(w.Patch, func(o objectdiff.Operation) bool { return strings.Contains(o.Path, "/resources") })
		if isResize {
			at.subresource = "resize"
		}

		result := new(liveObject)
		return result, c.sendPatch(ctx, mode, at, current.ResourceVersion, operations, result)
	}

	if current != nil && current.DeletionTimestamp == nil {
		if err := c.remove(ctx, mode, at, current); err != nil {
			return nil, err
		}
	}

	if w.Manifest == nil {
		return nil, nil
	}

	result, err := c.create(ctx, mode, at, w.Manifest)

	// A dry run has not removed the current object. The API server validates a manifest before it finds the conflict.
	if mode == dryRun && current != nil && apierrors.IsAlreadyExists(err) {
		return &liveObject{Kind: at.Kind, ObjectMeta: metav1.ObjectMeta{Namespace: at.Namespace, Name: at.Name}, raw: w.Manifest}, nil
	}
	return result, err
}

// seal returns w for a snapshot, encrypted if it has credentials.
func (c *cluster) seal(w objectWrite) (seal.Value, error) {
	data, err := json.Marshal(w)
	if err != nil || !w.hasCredentials {
		return seal.Value{Plain: data}, err
	}
	return c.key.Encrypt(data), nil
}

// unseal returns action.ErrTargetChanged if another process has encrypted the value.
func (c *cluster) unseal(v seal.Value) (w objectWrite, err error) {
	data, err := c.key.Open(v)
	if err != nil {
		return w, changed("the step writes credentials, which Triflow does not keep across a restart")
	}

	if err := json.Unmarshal(data, &w); err != nil {
		return w, refused("invalid snapshot: %v", err)
	}
	return w, nil
}
