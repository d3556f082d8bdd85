package kube

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	jsonpatch "gopkg.in/evanphx/json-patch.v4"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	watched "github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/kube/objectdiff"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// creationTolerance is the time by which the report of a creation may differ from the creation time of its object.
const creationTolerance = time.Minute

// previous is the state that an object would have without an edit.
type previous struct {
	// manifest is nil if the object would not exist.
	manifest map[string]any
	// managers has the field managers of a deleted object, if they are known.
	managers []metav1.ManagedFieldsEntry
	// isReported is true if only telemetry has the values of manifest.
	isReported bool
}

// previousState returns the state that undoes an edit. current is nil if the object does not exist. The values come from
// the history of the API server if it still has the edit, and otherwise from the report, which lacks masked values.
func (c *cluster) previousState(ctx context.Context, at address, e *diagnosisv1.Change, current *liveObject) (previous, error) {
	operation, revert := watched.Operation(e.GetOperation()), e.GetRevert()

	switch {
	case operation != watched.Updated && !watched.IsReplaceable(at.Kind):
		return previous{}, refused("%s was %s, and plans neither create nor remove a %s", at.ref, operation, at.Kind)
	case current != nil && current.DeletionTimestamp != nil:
		return previous{}, refused("%s is being deleted", at.ref)
	case current != nil && operation != watched.Deleted && string(current.UID) != revert.GetUid():
		return previous{}, refused("%s was replaced after the edit", at.ref)
	}

	switch operation {
	case watched.Updated:
		return c.beforeUpdate(ctx, at, e, current)
	case watched.Deleted:
		if current != nil { // someone else has restored it
			return previous{manifest: current.manifest()}, nil
		}
		return c.beforeDeletion(ctx, at, revert)
	case watched.Created:
		if current != nil && current.CreationTimestamp.Sub(e.GetTime().AsTime()).Abs() > creationTolerance {
			return previous{}, refused("%s was not created at the time that the edit reports", at.ref)
		}
		if revert.GetResourceVersion() != "" {
			return c.beforeDeletion(ctx, at, revert)
		}
		return previous{}, nil
	}
	return previous{}, refused("the operation %q cannot be reverted", operation)
}

func (c *cluster) beforeDeletion(ctx context.Context, at address, revert *diagnosisv1.Revert) (previous, error) {
	if before, after, ok := c.findWrite(ctx, at, revert.GetResourceVersion()); ok && before != nil && after == nil {
		return previous{manifest: before.manifest(), managers: before.ManagedFields}, nil
	}

	switch {
	case len(revert.GetOmitted()) > 0:
		return previous{}, refuseMasked(at.ref, revert.GetOmitted()[0])
	case revert.GetManifest() == "":
		return previous{}, refused("the last state of %s is unknown: it was not reported, and the API server no longer has it", at.ref)
	}

	reported := new(liveObject)
	if err := json.Unmarshal([]byte(revert.GetManifest()), reported); err != nil || reported.ref() != at.ref {
		return previous{}, refused("the reported manifest does not describe %s", at.ref)
	}
	return previous{manifest: reported.manifest(), isReported: true}, nil
}

func refuseMasked(r ref, path string) error {
	return refused("the previous value of %s in %s is masked or too long, and the API server no longer has it", path, r)
}

func (c *cluster) beforeUpdate(ctx context.Context, at address, e *diagnosisv1.Change, current *liveObject) (previous, error) {
	if current == nil {
		return previous{}, refused("%s does not exist", at.ref)
	}

	if before, after, ok := c.findWrite(ctx, at, e.GetRevert().GetResourceVersion()); ok && isSameUpdate(e, before, after) {
		if before.state() == current.state() {
			return previous{manifest: current.manifest()}, nil
		}

		patch, _ := objectdiff.Patch(watched.Desired(at.Kind, after.manifest()), watched.Desired(at.Kind, before.manifest()), isNever)
		manifest, err := applyPatch(current, patch)

		return previous{manifest: manifest}, err
	}

	manifest, err := applyReport(current, e)
	if err == nil {
		err = confirmManager(e, current.ManagedFields)
	}
	return previous{manifest: manifest, isReported: true}, err
}

func isNever(string) bool { return false }

// isSameUpdate reports whether a write has changed all the fields of an edit. After a gap in its watch, the watcher reports
// several writes as one edit.
func isSameUpdate(e *diagnosisv1.Change, before, after *liveObject) bool {
	if before == nil || after == nil || before.UID != after.UID {
		return false
	}

	written := map[string]bool{}
	for _, f := range objectdiff.Diff("", before.manifest(), after.manifest()) {
		written[strings.TrimPrefix(f.Path, ".")] = true
	}
	return !slices.ContainsFunc(e.GetFields(), func(f *diagnosisv1.FieldChange) bool { return !written[f.GetPath()] })
}

// applyReport returns the manifest of o with the reported patch and the reported lines of its files.
func applyReport(o *liveObject, e *diagnosisv1.Change) (map[string]any, error) {
	var patch []objectdiff.Operation

	if text := e.GetRevert().GetPatch(); text != "" {
		if err := json.Unmarshal([]byte(text), &patch); err != nil {
			return nil, refused("the reported patch of %s is invalid: %v", o.ref(), err)
		}
	}

	for _, path := range e.GetRevert().GetOmitted() {
		file, err := revertLines(o, e, path)
		if err != nil {
			return nil, err
		}

		patch = append(patch, objectdiff.Operation{Op: "replace", Path: "/data/" + strings.TrimPrefix(path, dataPath), Value: file})
	}

	if len(patch) == 0 {
		return nil, refused("the previous values of %s are unknown: they were not reported, and the API server no longer has them", o.ref())
	}
	return applyPatch(o, patch)
}

// applyPatch returns the patched manifest of o. An Operation has no source path, so a patch cannot copy a credential to a field
// that is not masked.
func applyPatch(o *liveObject, operations []objectdiff.Operation) (manifest map[string]any, err error) {
	data, dataErr := json.Marshal(o.manifest())
	encoded, encodeErr := json.Marshal(withMetadataMaps(operations, o))
	patch, decodeErr := jsonpatch.DecodePatch(encoded)

	if err := errors.Join(dataErr, encodeErr, decodeErr); err != nil {
		return nil, refused("the patch of %s is invalid: %v", o.ref(), err)
	}

	// The errors of a patch can quote values.
	if data, err = patch.Apply(data); err != nil {
		return nil, refused("%s does not have the values that the edit has written; it may have been changed again", o.ref())
	}

	patched := new(liveObject)
	if err := json.Unmarshal(data, patched); err != nil || patched.ref() != o.ref() {
		return nil, refused("the patch of %s changes its identity", o.ref())
	}
	return patched.manifest(), nil
}

// confirmManager checks that the manager of an edit is among some owners, if the edit has replaced a value and both are known.
// The manager of a replacement is the manager of the workload.
func confirmManager(e *diagnosisv1.Change, owners []metav1.ManagedFieldsEntry) error {
	// The fields of a renamed list item are reported as new, but keep their managers.
	hasWritten := slices.ContainsFunc(e.GetFields(), func(f *diagnosisv1.FieldChange) bool { return f.GetBefore() != "" && f.GetAfter() != "" })
	if !hasWritten || e.GetManager() == "" || e.GetReplaces() != "" || len(owners) == 0 {
		return nil
	}

	if slices.ContainsFunc(owners, func(owner metav1.ManagedFieldsEntry) bool { return owner.Manager == e.GetManager() }) {
		return nil
	}
	return refused("the edit of %s reports the field manager %q, which has not written its fields", refOf(e.GetObject()), e.GetManager())
}

// revertLines returns the file at a path of a ConfigMap without the changes of lines in an edit. It fails unless the file has
// the reported lines.
func revertLines(o *liveObject, e *diagnosisv1.Change, path string) (string, error) {
	changes := filter(e.GetFields(), func(f *diagnosisv1.FieldChange) bool { return f.GetPath() == path })

	mayBeIncomplete := len(changes) == 0 || len(e.GetFields()) >= watched.MaxFields
	if mayBeIncomplete || slices.ContainsFunc(changes, func(f *diagnosisv1.FieldChange) bool { return f.GetRedacted() || f.GetLine() <= 0 }) {
		return "", refuseMasked(o.ref(), path)
	}

	slices.SortFunc(changes, func(a, b *diagnosisv1.FieldChange) int { return cmp.Compare(a.GetLine(), b.GetLine()) })

	var (
		file     = text(o.raw, "data", strings.TrimPrefix(path, dataPath))
		reverted strings.Builder
		end      int
	)

	for _, f := range changes {
		offset, found := findLines(file, int(f.GetLine()), f.GetAfter())
		if !found || offset < end {
			return "", refused("line %d of %s in %s does not have the text that the edit reports; it may have been changed again", f.GetLine(), path, o.ref())
		}

		reverted.WriteString(file[end:offset])
		reverted.WriteString(f.GetBefore())

		end = offset + len(f.GetAfter())
	}

	reverted.WriteString(file[end:])
	return reverted.String(), nil
}

// findLines returns the offset of a line of a file, and whether the whole lines from there on begin with text. An
// empty text matches only an empty file.
func findLines(file string, line int, text string) (offset int, found bool) {
	if text == "" {
		return 0, file == ""
	}

	rest := file
	for range line - 1 {
		if _, rest, found = strings.Cut(rest, "\n"); !found {
			return 0, false
		}
	}

	return len(file) - len(rest), rest == text || strings.HasSuffix(text, "\n") && strings.HasPrefix(rest, text)
}
