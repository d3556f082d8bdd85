// Package deployer recognizes the deployment tool or the operator that manages a Kubernetes object.
package deployer

import (
	"cmp"
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/triflow/triflow/pkg/kube"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

// Deployer is a deployment tool or operator that writes a workload from a source of its own.
type Deployer struct {
	// Name is empty for an object without a deployer.
	Name   string
	source string
	// deploy is the command that applies the source, and rollback the one that restores its previous
	// version. Either may be empty.
	deploy, rollback string
}

// Of returns the deployer of w, or the zero value.
func Of(w metav1.Object) Deployer {
	if owner := metav1.GetControllerOf(w); owner != nil {
		return Deployer{Name: owner.Kind + " " + owner.Name, source: "resource"}
	}

	var managers []string
	for _, e := range w.GetManagedFields() {
		managers = append(managers, e.Manager)
	}

	s := kube.SourceOf(w.GetLabels(), w.GetAnnotations(), managers)
	d := Deployer{Name: string(s.Tool), source: "repository", deploy: s.DeployCommand(), rollback: s.RollbackCommand()}
	if s.Tool == kube.Helm {
		d.source = "release"
	}
	return d
}

// Describe adds the deployer, if there is one, to a step that changes the spec of target. Its warning is
// the first, because notifications omit later ones.
func (d Deployer) Describe(step *remediationv1.Step, target fmt.Stringer) {
	if d.Name == "" {
		return
	}

	step.ManagedBy = d.Name
	warning := fmt.Sprintf("%s is managed by %s, which may revert this change.", target, d.Name)
	switch step.GetKind() {
	case remediationv1.ActionKind_ACTION_KIND_ROLLBACK:
		warning += fmt.Sprintf(" The %s and its ConfigMaps and Secrets remain at the faulty version. Prefer to revert the %[1]s", d.source)
		step.PreferredCommand = cmp.Or(d.rollback, d.deploy)
	case remediationv1.ActionKind_ACTION_KIND_REVERT:
		warning += fmt.Sprintf(" If the edit came from the %s, it remains there. Prefer to revert the %[1]s in that case", d.source)
		step.PreferredCommand = cmp.Or(d.rollback, d.deploy)
	case remediationv1.ActionKind_ACTION_KIND_SCALE:
		warning += fmt.Sprintf(" The %s keeps the previous replica count. Prefer to change it there", d.source)
		step.PreferredCommand = d.deploy
	default:
		warning += fmt.Sprintf(" The restart adds an annotation that is not in the %s", d.source)
	}
	if step.PreferredCommand != "" {
		warning += fmt.Sprintf(", using %q", step.PreferredCommand)
	}

	step.Warnings = slices.Insert(step.Warnings, 0, warning+".")
}
