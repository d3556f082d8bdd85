package kube

import (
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

	"github.com/triflow/triflow/services/remediation/internal/action"
)

// conflictWarning is needed because the API server makes every writer an owner, so the release is a
// separate request.
const conflictWarning = `If the step is interrupted, the next server-side apply may conflict with the field manager "` +
	fieldManager + `". Repeat that apply with --force-conflicts.`

func usesServerSideApply(object metav1.Object) bool {
	for _, e := range slices.Concat(fieldOwners(object, "f:spec"), fieldOwners(object, "f:data")) {
		if e.Operation == metav1.ManagedFieldsOperationApply {
			return true
		}
	}
	return false
}

// releaseFields gives up the ownership of the fields that Triflow has written, which would make the
// next server-side apply fail with a conflict. If deployer is set, it becomes the owner, so that its
// next apply removes the fields that are not in its manifest.
func (c *cluster) releaseFields(ctx context.Context, r ref, meta *metav1.ObjectMeta, deployer string) error {
	entries := filter(meta.ManagedFields, func(e metav1.ManagedFieldsEntry) bool { return e.Manager != fieldManager })
	if len(entries) == len(meta.ManagedFields) {
		return nil
	}
	if deployer != "" {
		object := &metav1.PartialObjectMetadata{ObjectMeta: *meta.DeepCopy()}
		if err := csaupgrade.UpgradeManagedFields(object, sets.New(fieldManager), deployer); err != nil {
			return fmt.Errorf("transfer fields to %s: %w", deployer, err)
		}

		entries = object.ManagedFields
	}
	if len(entries) == 0 {
		return nil // without any entry, the API server would stop tracking the managers
	}
	return c.patch(ctx, persist, r, meta.ResourceVersion, map[string]any{"/metadata/managedFields": entries}, nil)
}

// fieldOwners returns the managers of a field or of any field within it.
func fieldOwners(object metav1.Object, field ...string) []metav1.ManagedFieldsEntry {
	return filter(object.GetManagedFields(), func(e metav1.ManagedFieldsEntry) bool {
		entry, _ := runtime.DefaultUnstructuredConverter.ToUnstructured(&e) // e was decoded from JSON
		_, owns, _ := unstructured.NestedFieldNoCopy(entry, append([]string{"fieldsV1"}, field...)...)
		return owns
	})
}

// soleApplier returns the field manager of the pod spec if there is only one and it uses server-side
// apply. Otherwise it returns "".
func soleApplier(w *workload) string {
	owners := fieldOwners(w, "f:spec", "f:template", "f:spec")
	if len(owners) == 1 && owners[0].Operation == metav1.ManagedFieldsOperationApply {
		return owners[0].Manager
	}
	return ""
}

// changedDuringRun returns the error for a change by someone else after a step. It names the managers of
// field that have written since the plan started.
func changedDuringRun(call action.Call, r ref, object metav1.Object, field ...string) error {
	since := call.Plan.GetStartTime().AsTime().Truncate(time.Second)
	names := sets.New[string]()
	for _, e := range fieldOwners(object, field...) {
		if e.Manager != fieldManager && e.Time != nil && !e.Time.Time.Before(since) {
			names.Insert(e.Manager)
		}
	}

	if len(names) == 0 {
		return changed("another client modified %s during the run", r)
	}
	return changed("%s modified %s during the run", strings.Join(sets.List(names), " or "), r)
}
