package remediationcmd

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/pkg/incidentreport"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

// FormatPlans returns a table with one row per plan, followed by the reason why there is no further plan.
func FormatPlans(r *remediationv1.ListRemediationsResponse) string {
	reason := cli.SingleLine(r.GetNoPlanReason())
	if len(r.GetRemediations()) == 0 {
		if reason == "" {
			return "No plans.\n"
		}
		return "No plans: " + reason + "\n"
	}

	t := cli.Table{{"PLAN", "CREATED", "STATE", "INCIDENT", "PLAYBOOK", "TITLE"}}
	for _, p := range r.GetRemediations() {
		t.Row(p.GetId(), incidentreport.FormatTime(p.GetCreateTime()), formatState(p), p.GetIncidentId(), p.GetPlaybook(), p.GetTitle())
	}
	if reason != "" {
		return t.Format("") + "No further plan: " + reason + "\n"
	}
	return t.Format("")
}

// formatState returns the state of a plan, such as "awaiting approval".
func formatState(p *remediationv1.Remediation) string {
	planned := p.GetState() == remediationv1.RemediationState_REMEDIATION_STATE_PLANNED
	switch {
	case planned && p.GetMode() == remediationv1.Mode_MODE_APPROVAL:
		return "awaiting approval"
	case planned && p.GetMode() == remediationv1.Mode_MODE_RECOMMEND:
		return "recommended"
	}
	return words(p.GetState())
}

// formatPlan returns a plan with its steps, guards, verification and audit trail.
func formatPlan(r *remediationv1.GetRemediationResponse) string {
	p := r.GetRemediation()
	sections := []string{cli.Section(p.GetTitle(), summary(p))}
	for n, s := range p.GetSteps() {
		sections = append(sections, cli.Section(fmt.Sprintf("Step %d: %s", n+1, words(s.GetKind())), step(s)))
	}
	var trail cli.Table
	for _, e := range r.GetAudit() {
		trail.Row(incidentreport.FormatTime(e.GetTime()), e.GetEvent(), e.GetActor(), e.GetDetail())
	}
	return cli.Join("\n", append(sections,
		cli.Section("Guards", guards(p)),
		cli.Section("Verification", verification(p.GetVerification())),
		cli.Section("Audit trail", trail))...)
}

// formatAudit returns a table with one row per entry.
func formatAudit(entries []*remediationv1.AuditEntry) string {
	if len(entries) == 0 {
		return "No audit entries.\n"
	}

	t := cli.Table{{"SEQUENCE", "TIME", "PLAN", "EVENT", "ACTOR", "DETAIL"}}
	for _, e := range entries {
		planID := cmp.Or(e.GetRemediationId(), "-")
		t.Row(strconv.FormatUint(e.GetSequence(), 10), incidentreport.FormatTime(e.GetTime()), planID, e.GetEvent(), e.GetActor(), e.GetDetail())
	}
	return t.Format("")
}

func summary(p *remediationv1.Remediation) (t cli.Table) {
	t.Field("ID:", p.GetId())
	t.Field("State:", formatState(p), p.GetReason())
	t.Field("Incident:", p.GetIncidentId())
	t.Field("Cause:", fmt.Sprintf("%s (%s)", cli.ServiceLabel(p.GetServiceId()), p.GetFaultType()))
	t.Field("Playbook:", p.GetPlaybook())
	t.Field("Decided by:", p.GetDecidedBy())
	if s := p.GetState(); s == remediationv1.RemediationState_REMEDIATION_STATE_PLANNED || s == remediationv1.RemediationState_REMEDIATION_STATE_APPROVED {
		t.Field("Expires:", incidentreport.FormatTime(p.GetExpireTime()))
	}
	t.Field("Plan hash:", p.GetPlanHash())
	return t
}

func step(s *remediationv1.Step) (t cli.Table) {
	var parameters []string
	for _, name := range slices.Sorted(maps.Keys(s.GetParameters())) {
		parameters = append(parameters, name+"="+s.GetParameters()[name])
	}

	target, undoLabel := s.GetTarget(), "No undo:"
	if s.GetUndoable() {
		undoLabel = "Undo:"
	}
	t.Field("Dry run:", s.GetDryRun())
	t.Field("Refused:", s.GetDryRunError())
	t.Field("Target:", cli.Join(" ", target.GetKind(), cli.Join("/", target.GetNamespace(), target.GetName())))
	t.Field("Managed by:", s.GetManagedBy())
	t.Field("Parameters:", parameters...)
	t.Field("Diff:", diff(s.GetDiff())...)
	t.Field("Blast radius:", blastRadius(s.GetBlastRadius())...)
	t.Field(undoLabel, s.GetUndo())
	t.Field("Warnings:", s.GetWarnings()...)
	t.Field("State:", words(s.GetState()), s.GetResult())
	t.Field("Error:", s.GetError())
	return t
}

func diff(changes []*remediationv1.FieldChange) (lines []string) {
	// A table would replace line breaks and tabs, and so could hide a difference.
	exact := func(value string) string {
		if value != cli.SingleLine(strings.TrimSpace(value)) {
			return strconv.Quote(value)
		}
		return value
	}
	for _, c := range changes {
		path := c.GetPath()
		if c.GetBefore() == c.GetAfter() {
			path += " (a hidden part changes)"
		}

		lines = append(lines, path, prefixed("- ", exact(c.GetBefore())), prefixed("+ ", exact(c.GetAfter())))
	}
	return lines
}

func blastRadius(b *remediationv1.BlastRadius) []string {
	if b == nil {
		return nil
	}

	replicas, traffic := "unknown", "unknown"
	if b.GetAffectedReplicas() > 0 || b.GetTotalReplicas() > 0 {
		replicas = fmt.Sprintf("%d affected", b.GetAffectedReplicas())
	}
	if b.GetTotalReplicas() > 0 {
		replicas += fmt.Sprintf(" (now %d of %d ready, at least %d during the step)", b.GetReadyReplicas(), b.GetTotalReplicas(), b.GetMinReadyReplicas())
	}
	if b.TrafficShare != nil {
		traffic = fmt.Sprintf("%.3g%%", 100*b.GetTrafficShare())
	}
	return []string{"replicas: " + replicas, "share of traffic: " + traffic}
}

func guards(p *remediationv1.Remediation) (t cli.Table) {
	for _, g := range p.GetGuards() {
		result := "FAILED"
		switch {
		case g.GetPassed():
			result = "passed"
		case slices.Contains(p.GetOverriddenGuards(), g.GetName()):
			result = "overridden"
		case g.GetOverridable():
			result = "FAILED (overridable)"
		}
		t.Row(result, cli.Join(": ", g.GetName(), g.GetDetail()))
	}
	return t
}

func verification(v *remediationv1.Verification) (t cli.Table) {
	t.Field("Check:", v.GetDescription())

	for _, s := range v.GetSignals() {
		name := s.GetTitle()
		if max(s.GetBaseline(), s.GetDuring(), s.GetCurrent()) <= 1 {
			name += " ratio" // a percentage, if the signal is dimensionless
		}

		format := func(value float64) string { return cli.FormatMeasurement(name, s.GetUnit(), value) }
		text := fmt.Sprintf("%s: baseline %s, incident %s", s.GetTitle(), format(s.GetBaseline()), format(s.GetDuring()))
		if s.Current != nil {
			text += ", latest " + format(s.GetCurrent())
		}
		t.Field("Signal:", cli.Join(", ", text, words(s.GetRecovery())))
	}
	return t
}

// words returns an enum value as lower-case words, or "" if it is unspecified.
func words(value protoreflect.Enum) string {
	return strings.ReplaceAll(incidentreport.EnumWord(value), "_", " ")
}

// prefixed returns prefix followed by s, or "" if s is empty.
func prefixed(prefix, s string) string {
	if s == "" {
		return ""
	}
	return prefix + s
}
