package change

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/kube"
)

// isRevertible reports whether the revert of the edit of some suspects ends their fault. A controller would write its value
// again, a migration outlasts its Job, and one revert does not cover several objects.
func isRevertible(suspects []assessment) bool {
	first := suspects[0]

	isOfOtherObject := func(s assessment) bool { return s.edit.Object != first.edit.Object }
	return first.edit.Controller == kube.Object{} && first.relation != migrating && !slices.ContainsFunc(suspects, isOfOtherObject)
}

// withCommand returns a step with the command that ends the fault of some suspects, if there is one.
func (a *analysis) withCommand(step knowledge.Step, suspects []assessment) knowledge.Step {
	e := suspects[0].edit

	if p := a.problem; p != nil && p.AwaitsRetry {
		return a.retryStep()
	}

	if a.recreationOf(e) != nil {
		return step
	}

	if e.Released && e.Source.Tool == kube.Helm && !a.mayHaveLaterRelease(e) && suspects[0].relation != migrating {
		step.Command = e.Source.RollbackCommand()
		return step
	}

	if !isRevertible(suspects) {
		return step
	}

	e = a.editToRevert(e)

	command, omitted := e.RevertCommand()
	if len(omitted) > 0 {
		format := "%s. Restore %s from your manifest, because Triflow does not report credentials or long values."

		switch {
		case command != nil:
			format = "%s. The command omits %s, because Triflow does not report credentials or long values. Restore the rest from your manifest."
		case e.ReplacesObject():
			format = "%s. Use your manifest: a command would lose %s, because Triflow does not report credentials or long values."
		}

		step.Text = fmt.Sprintf(format, strings.TrimSuffix(step.Text, "."), alternativesWith(omitted, "and", "fields"))
	}

	// New pods would start without the omitted values.
	if command != nil && len(omitted) == 0 {
		command = append(command, a.recoveryCommand(e)...)
	}

	step.Command = command.String()
	return step
}

// retryStep returns the step for a problem whose policy has been corrected.
func (a *analysis) retryStep() knowledge.Step {
	p := a.problem

	step := signalsStep(fmt.Sprintf("Restart %s. The policy that rejected its pods has been changed or removed, but its controller waits up to 16 minutes "+
		"before it tries again.", p.Workload.Target.Object))
	step.Command = a.restartCommand(p.Workload.Target.Object).String()

	return step
}

// editToRevert returns the edit that has made a workload use the new object of e, because the pods could not start without
// that object. It returns e if there is no such edit.
func (a *analysis) editToRevert(e *evidence.Edit) *evidence.Edit {
	isNew := e.Operation == kube.Created && !e.ReplacesObject() || e.Replaces != ""
	if !isNew || isWorkload(e.Object) || e.Replaces != "" && a.isDeleted(e.Replaces) {
		return e
	}

	return cmp.Or(a.editThatUses(e.Object, e.Entity), e)
}

// editThatUses returns the latest edit that has added a reference to an object to the pods of an entity, or nil.
func (a *analysis) editThatUses(o kube.Object, entity string) *evidence.Edit {
	isReference := func(f kube.FieldChange) bool {
		return f.After == o.Name && strings.HasSuffix(strings.ToLower(f.Path), "name") && !strings.HasSuffix(f.Path, "].name")
	}

	for i := range slices.Backward(a.snapshot.Edits) {
		if e := &a.snapshot.Edits[i]; e.Entity == entity && e.ChangesTemplate() && slices.ContainsFunc(e.Fields, isReference) {
			return e
		}
	}
	return nil
}

// problemSteps returns the steps that precede the advice for a problem that no edit explains.
func (a *analysis) problemSteps() []knowledge.Step {
	p := a.problem
	if p.AwaitsRetry {
		return []knowledge.Step{a.retryStep()}
	}

	// The watcher does not report the creation of an object that no workload uses yet.
	e := a.editThatUses(p.Object, p.Entity)
	if e == nil || e.Object == p.Object || p.Range.Start.Sub(e.At()).Abs() > evidence.Propagation {
		return nil
	}

	step := signalsStep(fmt.Sprintf("Revert the change of %s, which has made its pods use %s.", e.Object, p.Object))
	if step = a.withCommand(step, []assessment{{edit: e}}); step.Command == "" {
		return nil
	}
	return []knowledge.Step{step}
}

// isDeleted reports whether the deletion of a ConfigMap with a name was reported.
func (a *analysis) isDeleted(configMap string) bool {
	return slices.ContainsFunc(a.snapshot.Edits, func(e evidence.Edit) bool {
		return e.Operation == kube.Deleted && e.Object.Kind == "ConfigMap" && e.Object.Name == configMap
	})
}

// recoveryCommand returns what the pods of the cause need after the revert of e.
func (a *analysis) recoveryCommand(e *evidence.Edit) kube.Command {
	workload := e.Workload.Target.Object

	isReadAtStart := e.Object.Kind == "ConfigMap" && (e.AtStart || e.Started != 0 || a.problem != nil)
	if isReadAtStart || kube.IsAdmission(e.Object.Kind) {
		return a.restartCommand(workload)
	}
	return a.unblockCommand(workload)
}

// restartCommand restarts a workload, and the others whose pods the same policy rejects.
func (a *analysis) restartCommand(workload kube.Object) kube.Command {
	command := append(kube.RestartCommand(workload), a.unblockCommand(workload)...)
	if a.problem == nil {
		return command
	}

	restarted := []kube.Object{workload}
	isSamePolicy := func(o kube.Object) bool { return kube.IsAdmission(o.Kind) && slices.Contains(a.problem.Related, o) }

	for _, p := range a.snapshot.Problems {
		isSameProblem := p.Object == a.problem.Object || p.Ongoing && slices.ContainsFunc(p.Related, isSamePolicy)
		if p.Reason != a.problem.Reason || !isSameProblem {
			continue
		}

		for _, t := range p.Targets {
			if !slices.Contains(restarted, t.Object) {
				restarted = append(restarted, t.Object)
				command = append(command, kube.RestartCommand(t.Object)...)
			}
		}
	}
	return command
}

// unblockCommand deletes the failing pods of a StatefulSet, which replaces no pod until they are ready.
func (a *analysis) unblockCommand(workload kube.Object) kube.Command {
	if p := a.problem; p != nil && workload.Kind == "StatefulSet" && len(p.Targets) == 1 && p.Targets[0].Object == workload {
		return kube.DeletePodsCommand(workload, p.Pods)
	}
	return nil
}
