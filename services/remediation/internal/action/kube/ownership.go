package kube

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/util/csaupgrade"
	"sigs.k8s.io/structured-merge-diff/v6/fieldpath"

	watched "github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/kube/objectdiff"
	"github.com/triflow/triflow/services/remediation/internal/action"
)

// conflictWarning is needed because the API server makes every writer an owner, so the release is a
// separate request.
const conflictWarning = `If the step is interrupted, the next server-side apply may conflict with the field manager "` +
	watched.RemediationManager + `". Repeat that apply with --force-conflicts.`

func usesServerSideApply(object metav1.Object) bool {
	for _, e := range slices.Concat(fieldOwners(object, "f:spec"), fieldOwners(object, "f:data")) {
		if e.Operation == metav1.ManagedFieldsOperationApply {
			return true
		}
	}
	return false
}

// releaseFields gives up the ownership of the fields that Triflow has written, which would make the
// next server-side apply fail with a conflict.
//
// An apply does not remove a field without an owner. Within a list item, such a field can make the apply
// invalid, as a value does beside a new valueFrom, so these fields go to the manager of their surroundings.
// The others, such as labels and the keys of a ConfigMap, go to deployer if it is set.
func (c *cluster) releaseFields(ctx context.Context, at address, meta *metav1.ObjectMeta, deployer string) error {
	if !slices.ContainsFunc(meta.ManagedFields, isOwnEntry) {
		return nil
	}

	object := &metav1.PartialObjectMetadata{ObjectMeta: *meta.DeepCopy()}
	if err := transferListFields(object.ManagedFields); err != nil {
		return fmt.Errorf("transfer the fields of %s: %w", at.ref, err)
	}
	if deployer != "" {
		if err := csaupgrade.UpgradeManagedFields(object, sets.New(watched.RemediationManager), deployer); err != nil {
			return fmt.Errorf("transfer fields to %s: %w", deployer, err)
		}
	}

	entries := slices.DeleteFunc(object.ManagedFields, isOwnEntry)
	if len(entries) == 0 {
		return nil // without any entry, the API server would stop tracking the managers
	}
	return c.setManagers(ctx, at, meta.ResourceVersion, entries)
}

func (c *cluster) setManagers(ctx context.Context, at address, resourceVersion string, entries []metav1.ManagedFieldsEntry) error {
	return c.sendPatch(ctx, persist, at, resourceVersion, []objectdiff.Operation{{Op: "add", Path: "/metadata/managedFields", Value: entries}}, nil)
}

func isOwnEntry(e metav1.ManagedFieldsEntry) bool { return e.Manager == watched.RemediationManager }

// fieldSet is a decoded entry of managedFields.
type fieldSet struct {
	entry  *metav1.ManagedFieldsEntry
	fields *fieldpath.Set
}

func (s fieldSet) isApplier() bool { return s.entry.Operation == metav1.ManagedFieldsOperationApply }

// hasFieldsIn reports whether the set has a field below path.
func (s fieldSet) hasFieldsIn(path fieldpath.Path) bool {
	fields := s.fields
	for _, element := range path {
		fields = fields.WithPrefix(element)
	}
	return !fields.Empty()
}

// transferListFields moves each field that Triflow owns within a list item to the result of nextOwner.
func transferListFields(entries []metav1.ManagedFieldsEntry) error {
	var own, others []fieldSet
	for i, e := range entries {
		if e.Subresource != "" || e.FieldsV1 == nil {
			continue
		}

		s := fieldSet{&entries[i], fieldpath.NewSet()}
		if err := s.fields.FromJSON(e.FieldsV1.GetRawReader()); err != nil {
			return err
		}
		if isOwnEntry(e) {
			own = append(own, s)
		} else {
			others = append(others, s)
		}
	}

	slices.SortStableFunc(others, func(a, b fieldSet) int { return cmp.Compare(b.fields.Size(), a.fields.Size()) })

	// The transfers are collected first, so that one does not determine the next.
	transfers := map[fieldSet]*fieldpath.Set{}
	for _, s := range others {
		transfers[s] = fieldpath.NewSet()
	}

	for _, s := range own {
		for path := range s.fields.All() {
			isInList := slices.ContainsFunc(path, func(e fieldpath.PathElement) bool { return e.Key != nil })
			if owner, ok := nextOwner(others, path); ok && isInList {
				transfers[owner].Insert(path.Copy())
			}
		}
	}

	for owner, fields := range transfers {
		if err := owner.store(owner.fields.Union(fields)); err != nil {
			return err
		}

		for i := range own {
			own[i].fields = own[i].fields.Difference(fields)
		}
	}

	for _, s := range own {
		if err := s.store(s.fields); err != nil {
			return err
		}
	}
	return nil
}

// store replaces the fields of the entry.
func (s fieldSet) store(fields *fieldpath.Set) error {
	data, err := fields.ToJSON()
	s.entry.FieldsV1.SetRawBytes(data)
	return err
}

// nextOwner returns the manager of the closest object that encloses a field. candidates is sorted by descending
// size, so the first has deployed the workload. Another client that has only overwritten a field of that object,
// as "kubectl set env" does, is not its manager.
func nextOwner(candidates []fieldSet, path fieldpath.Path) (fieldSet, bool) {
	for n := len(path) - 1; n > 0; n-- {
		parent := path[:n]
		for i, s := range candidates {
			isCreator := s.fields.Has(parent)
			isDeployer := i == 0 || s.isApplier()
			if isCreator || isDeployer && s.hasFieldsIn(parent) {
				return s, true
			}
		}
	}
	return fieldSet{}, false
}

// fieldOwners returns the managers of a field or of any field within it.
func fieldOwners(object metav1.Object, field ...string) []metav1.ManagedFieldsEntry {
	return filter(object.GetManagedFields(), func(e metav1.ManagedFieldsEntry) bool {
		entry, _ := runtime.DefaultUnstructuredConverter.ToUnstructured(&e) // e was decoded from JSON
		_, owns, _ := unstructured.NestedFieldNoCopy(entry, append([]string{"fieldsV1"}, field...)...)
		return owns
	})
}

// templateDeployer returns the last writer of the pod spec if it uses server-side apply, or else "".
func templateDeployer(w *workload) string {
	owners := fieldOwners(w, "f:spec", "f:template", "f:spec")
	for _, e := range owners {
		isLast := e.Time != nil && e.Time.Time.Equal(lastWrite(owners))
		if isLast && e.Operation == metav1.ManagedFieldsOperationApply {
			return e.Manager
		}
	}
	return ""
}

// changedDuringRun returns the error for a change by someone else after a step. It names the managers of
// field that have written since the plan started.
func changedDuringRun(call action.Call, r ref, object metav1.Object, field ...string) error {
	since := call.Plan.GetStartTime().AsTime().Truncate(time.Second)
	names := sets.New[string]()
	for _, e := range fieldOwners(object, field...) {
		if e.Manager != watched.RemediationManager && e.Subresource != "status" && e.Time != nil && !e.Time.Time.Before(since) {
			names.Insert(e.Manager)
		}
	}

	if len(names) == 0 {
		return changed("another client modified %s during the run", r)
	}
	return changed("%s modified %s during the run", strings.Join(sets.List(names), " or "), r)
}
