package facts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/triflow/triflow/pkg/diff"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/kube"
	"github.com/triflow/triflow/pkg/security/redact"
	"github.com/triflow/triflow/pkg/summary"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

// maxChanges limits the changes of one comparison. The latest are kept.
const maxChanges = 500

// readChanges reads what users and Kubernetes have reported. A repeated report counts once, at its first time.
func (in *reading) readChanges(ctx context.Context) error {
	r := summary.Range{Start: max(0, in.Period.Start-diff.ChangeLookback.Milliseconds()), End: in.Period.End}

	reported, storeErr := in.Store.ChangesIn(in.tenant, r)
	events, logsErr := in.Logs.ListKubernetesEvents(ctx, &evidencev1.ListKubernetesEventsRequest{Range: &evidencev1.Range{Start: r.Start, End: r.End}})
	all := kubernetesChanges(events)

	for _, c := range reported {
		text := "A change of " + entity.ServiceName(c.GetServiceId()) + " was reported"
		if c.GetVersion() != "" {
			text += ", to version " + c.GetVersion()
		}
		if c.GetDescription() != "" {
			text += ": " + c.GetDescription()
		}

		all = append(all, diff.Change{Time: c.GetTime().AsTime().UnixMilli(), Subjects: []diff.Subject{{Name: c.GetServiceId()}}, Text: text})
	}

	slices.SortStableFunc(all, func(a, b diff.Change) int { return cmp.Compare(a.Time, b.Time) })

	seen := map[string]bool{}

	for _, c := range all[max(0, len(all)-maxChanges):] {
		if key := fmt.Sprint(c.Subjects, c.Text); !seen[key] {
			seen[key] = true
			c.Text = redact.Message(c.Text)
			in.Changes = append(in.Changes, c)
		}
	}

	if events.GetTruncated() || len(all) > maxChanges {
		in.warn("There are too many changes and Kubernetes events to list all of them.")
	}

	return errors.Join(storeErr, logsErr)
}

// kubernetesChanges skips invalid reports, which the logs service has already removed.
func kubernetesChanges(in *evidencev1.ListKubernetesEventsResponse) (all []diff.Change) {
	for _, report := range in.GetEdits() {
		if e, err := kube.ParseEdit(report.GetData()); err == nil {
			redact.Edit(&e)
			all = append(all, diff.Change{Time: e.Time.UnixMilli(), Subjects: subjectsOf(e.Targets), Text: e.String()})
		}
	}

	for _, report := range in.GetProblems() {
		if p, err := kube.ParseProblem(report.GetData()); err == nil && !p.Resolved {
			text := fmt.Sprintf("Kubernetes has a problem with %s: %s", p.Object, p.Message)
			all = append(all, diff.Change{Time: p.Time.UnixMilli(), Subjects: subjectsOf(p.Targets), Text: text, IsProblem: true})
		}
	}

	for _, e := range in.GetEvents() {
		if e.GetWarning() {
			subjects := []diff.Subject{{Name: e.GetName(), Namespace: e.GetNamespace()}, {Name: entity.WorkloadName(e.GetName()), Namespace: e.GetNamespace()}}

			all = append(all, diff.Change{
				Time: e.GetTime(), Subjects: subjects, IsProblem: true,
				Text: fmt.Sprintf("Kubernetes reports %s for %s %s: %s", e.GetReason(), e.GetKind(), e.GetName(), e.GetMessage()),
			})
		}
	}

	return all
}

// subjectsOf keeps the namespace of each target, because an object such as a webhook affects only some of the workloads with one name.
func subjectsOf(targets []kube.Target) (subjects []diff.Subject) {
	for _, t := range targets {
		for _, name := range append([]string{t.Name}, t.Services...) {
			subjects = append(subjects, diff.Subject{Name: name, Namespace: t.Namespace})
		}
	}

	return subjects
}
