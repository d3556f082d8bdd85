package mcpapi

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/incidentreport"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

// describePlans returns the latest plans of an incident, unfinished ones first. It describes a
// failure instead of returning it, because the report is useful without the plans.
func (a API) describePlans(ctx context.Context, incidentID string) string {
	out, err := a.Remediation.ListRemediations(ctx, &remediationv1.ListRemediationsRequest{IncidentId: incidentID, PageSize: pageSize})
	if err != nil {
		return "The plans could not be read: " + quote(status.Convert(err).Message())
	}

	var unfinished, finished strings.Builder
	if reason := out.GetNoPlanReason(); reason != "" {
		fmt.Fprintln(&unfinished, "No current plan:", quote(reason))
	}

	for _, p := range out.GetRemediations() {
		if isUnfinished(p.GetState()) {
			writePlan(&unfinished, p)
		} else {
			fmt.Fprintln(&finished, formatPlanSummary(p))
		}
	}
	return cmp.Or(unfinished.String()+finished.String(), "No plans.")
}

func isUnfinished(state remediationv1.RemediationState) bool {
	switch state {
	case remediationv1.RemediationState_REMEDIATION_STATE_PLANNED, remediationv1.RemediationState_REMEDIATION_STATE_APPROVED,
		remediationv1.RemediationState_REMEDIATION_STATE_EXECUTING, remediationv1.RemediationState_REMEDIATION_STATE_VERIFYING,
		remediationv1.RemediationState_REMEDIATION_STATE_UNDOING:
		return true
	}
	return false
}

func formatPlanSummary(p *remediationv1.Remediation) string {
	return fmt.Sprintf("id=%s created=%s state=%s", p.GetId(), incidentreport.FormatTime(p.GetCreateTime()), incidentreport.EnumWord(p.GetState())) +
		field("title", p.GetTitle()) + field("reason", p.GetReason()) + field("decided_by", p.GetDecidedBy())
}

// writePlan writes a plan with its steps. It omits the plan hash, which only an approval needs.
func writePlan(b *strings.Builder, p *remediationv1.Remediation) {
	fmt.Fprintln(b, formatPlanSummary(p))

	if p.GetState() == remediationv1.RemediationState_REMEDIATION_STATE_PLANNED {
		if p.GetMode() == remediationv1.Mode_MODE_RECOMMEND {
			fmt.Fprintln(b, "  A recommendation, which Triflow does not execute.")
		} else {
			fmt.Fprintf(b, "  Awaiting approval by an operator in the web UI or the CLI until %s.\n", incidentreport.FormatTime(p.GetExpireTime()))
		}
	}

	for _, g := range p.GetGuards() {
		if !g.GetPassed() {
			fmt.Fprintf(b, "  Failed guard %s%s\n", g.GetName(), field("detail", g.GetDetail()))
		}
	}

	for n, s := range p.GetSteps() {
		fmt.Fprintf(b, "  Step %d: %s\n", n+1, formatStep(s))
	}
}

func formatStep(s *remediationv1.Step) string {
	var edits []string
	for _, f := range s.GetDiff() {
		edits = append(edits, formatEdit(f.GetPath(), f.GetBefore(), f.GetAfter()))
	}
	return fmt.Sprintf("%s undoable=%t", incidentreport.EnumWord(s.GetKind()), s.GetUndoable()) +
		field("effect", s.GetDryRun()) + field("diff", strings.Join(edits, "; ")) + field("warnings", strings.Join(s.GetWarnings(), " ")) +
		field("result", s.GetResult()) + field("error", s.GetError())
}
