package kube

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
)

// planReplacement plans the revert of a ConfigMap that has replaced another, as one with a hash in its name does. If
// the previous ConfigMap exists, the workload returns to it. Otherwise the new one gets the previous values.
func (a revertAction) planReplacement(ctx context.Context, r action.Request, owner causeOwner) (*remediationv1.Step, error) {
	e := r.Edit()
	previous := ref{kindConfigMap, e.GetObject().GetNamespace(), e.GetReplaces()}

	err := a.get(ctx, previous, new(valueObject))
	if apierrors.IsNotFound(err) {
		return a.planWithoutPrevious(ctx, r, owner, previous)
	}
	if err != nil {
		return nil, err
	}

	all, err := a.workloads(ctx, previous.Namespace)
	if err != nil {
		return nil, err
	}

	for _, w := range filter(all, owner.includes) {
		for _, other := range e.GetOtherEdits() {
			if refOf(other.GetObject()) == w.ref() && replacesName(other, previous.Name) {
				return a.planWorkload(ctx, withEdit(r, other), owner)
			}
		}
	}
	return nil, refused("no edit is known that made a workload of service %q read %s instead of %s", r.Cause.GetService(), refOf(e.GetObject()), previous.Name)
}

func (a revertAction) planWithoutPrevious(ctx context.Context, r action.Request, owner causeOwner, previous ref) (*remediationv1.Step, error) {
	step, err := revertObject(a).plan(ctx, r, owner)
	if err != nil {
		return nil, fmt.Errorf("%w; the previous %s no longer exists", err, previous)
	}

	step.Warnings = append(step.Warnings, fmt.Sprintf("The previous %s no longer exists, so its values are written to %s. "+
		"Applying the same manifests again restores the fault.", previous, r.Edit().GetObject().GetName()))

	return step, nil
}

// replacesName reports whether an edit has replaced a name in some field.
func replacesName(e *diagnosisv1.Change, name string) bool {
	return slices.ContainsFunc(e.GetFields(), func(f *diagnosisv1.FieldChange) bool { return f.GetBefore() == name })
}

// withEdit returns r with an edit of the pod template as the implicated one.
func withEdit(r action.Request, e *diagnosisv1.Change) action.Request {
	e = proto.CloneOf(e)
	e.Implicated = true
	e.Fields = slices.Concat(filter(e.GetFields(), isTemplateField), slices.DeleteFunc(slices.Clone(e.GetFields()), isTemplateField))

	r.Incident = proto.CloneOf(r.Incident)
	r.Incident.Changes = slices.Insert(r.Incident.GetChanges(), 0, e)

	r.Cause = proto.CloneOf(r.Cause)
	r.Cause.Object = e.GetObject()

	return r
}
