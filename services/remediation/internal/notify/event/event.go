// Package event derives notifications and alerts from successive snapshots of a tenant's incidents
// and plans. It performs no I/O.
package event

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/internal/truncate"
	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/remediation/playbook"
	"github.com/triflow/triflow/pkg/security/redact"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/plan"
)

// Type is the type of an Event.
type Type string

// Event types.
const (
	Opened           Type = "incident.opened"
	CauseChanged     Type = "incident.cause_changed"
	CohortFound      Type = "incident.cohort_found"
	RevertUndone     Type = "incident.revert_undone"
	Escalated        Type = "incident.escalated"
	Lowered          Type = "incident.lowered"
	Resolved         Type = "incident.resolved"
	ApprovalRequired Type = "plan.approval_required"
	PlanStarted      Type = "plan.started"
	PlanWorsened     Type = "plan.worsened"
	PlanFinished     Type = "plan.finished"
	Failing          Type = "triflow.failing"
	Recovered        Type = "triflow.recovered"
	Heartbeat        Type = "triflow.heartbeat"
	Test             Type = "test"
	// Located reports a new namespace or Scope. It is never sent, but may make a receiver select the incident.
	Located Type = "incident.located"
)

// maxTextBytes limits each string that may derive from telemetry.
const maxTextBytes = 500

// maxWarnings limits the size of a notification. A step can have a warning for each pod.
const maxWarnings = 5

// Event is a notification. Its JSON form is part of the public webhook format.
type Event struct {
	ID       string    `json:"id"`
	Type     Type      `json:"type"`
	Time     time.Time `json:"timestamp"`
	Incident Incident  `json:"incident,omitzero"`
	Plan     Plan      `json:"plan,omitzero"`
	// Condition is set in the events about Triflow itself.
	Condition Condition `json:"condition,omitzero"`
}

// Masked returns e with the credentials in its prose masked. It applies at delivery, because an earlier
// version may have queued e.
func (e Event) Masked() Event {
	in, cause := &e.Incident, &e.Incident.Cause
	texts := []*string{
		&e.Condition.Summary, &in.Title, &in.Impact, &in.Operation, &in.ReopenReason, &in.UndoneRevert, &in.History,
		&in.ImportanceReason,
		&cause.Explanation, &cause.ErrorText, &cause.OtherErrors, &cause.Cohort, &cause.Change, &cause.NextStep,
		&cause.Hotspot, &cause.Control, &cause.Frame, &cause.Candidates,
	}

	for _, p := range []*Plan{&e.Plan, &in.Fix} {
		texts = append(texts, &p.Title, &p.Reason)

		p.Warnings = slices.Clone(p.Warnings)
		for i := range p.Warnings {
			texts = append(texts, &p.Warnings[i])
		}
	}

	in.Facts = slices.Clone(in.Facts)
	for i := range in.Facts {
		texts = append(texts, &in.Facts[i])
	}

	for _, text := range texts {
		*text = redact.Message(*text)
	}
	return e
}

// Condition is a problem of Triflow itself, or its heartbeat.
type Condition struct {
	// Name is also the name of its alert.
	Name     string    `json:"name"`
	Severity string    `json:"severity"`
	Summary  string    `json:"summary"`
	Since    time.Time `json:"since"`
}

// Incident summarizes an incident.
type Incident struct {
	ID       string `json:"id"`
	Title    string `json:"title"`
	Severity string `json:"severity"`
	Verdict  string `json:"verdict"`
	Impact   string `json:"impact"`
	// Importance and Team are set by rules. ImportanceReason names the rule or the attribute.
	Importance       string `json:"importance,omitempty"`
	ImportanceReason string `json:"importanceReason,omitempty"`
	Team             string `json:"team,omitempty"`
	// Operations has the harmed operations. An incident that pages omits those whose own harm would not.
	Operations []Operation `json:"operations,omitempty"`
	// Operation is the worst affected operation, and FailureRatio the share of its requests that failed.
	Operation    string  `json:"operation,omitempty"`
	FailureRatio float64 `json:"failureRatio,omitempty"`
	Cause        Cause   `json:"cause,omitzero"`
	// Facts has the first three facts.
	Facts []string `json:"facts,omitempty"`
	// Fix is the latest fix that awaits approval, is running or has succeeded.
	Fix         Plan   `json:"fix,omitzero"`
	Environment string `json:"environment,omitempty"`
	Location
	// AffectedNamespaces has the sorted namespaces in the IDs of all services that were affected since
	// the incident opened.
	AffectedNamespaces []string `json:"affectedNamespaces,omitempty"`

	StartTime time.Time `json:"startTime"`
	EndTime   time.Time `json:"endTime,omitzero"`
	// Resolution is "automatic", "manual" or "withdrawn", or empty while the incident is open.
	Resolution     string `json:"resolution,omitempty"`
	ResolvedBy     string `json:"resolvedBy,omitempty"`
	AcknowledgedBy string `json:"acknowledgedBy,omitempty"`
	// Adopted is true if the incident ended without a recovery, because its level became the usual one.
	Adopted bool `json:"adopted,omitempty"`
	// Disposition is "a false alarm" or "a duplicate of ID" if a user resolved the incident as one.
	Disposition string `json:"disposition,omitempty"`
	// ReopenReason says why the incident has lost its disposition.
	ReopenReason string `json:"reopenReason,omitempty"`
	// UndoneRevert says which tool has undone a remediation, and how to fix the fault.
	UndoneRevert string `json:"undoneRevert,omitempty"`
	// History summarizes the earlier incidents with the same cause.
	History string `json:"history,omitempty"`
}

// Location is the place of an incident in Kubernetes. Unknown fields are empty.
type Location struct {
	Namespace string `json:"namespace,omitempty"`
	Cluster   string `json:"cluster,omitempty"`
}

// Withdrawn is the resolution of an incident that a later analysis removed.
const Withdrawn = "withdrawn"

// Fault identifies a cause.
type Fault struct {
	Service   string `json:"service"`
	ServiceID string `json:"serviceId"`
	FaultType string `json:"faultType"`
}

// Cause is the cause that a user stated, or else the most probable one.
type Cause struct {
	Fault
	Explanation string  `json:"explanation"`
	Confidence  float64 `json:"confidence"`
	Tied        bool    `json:"tied,omitempty"`
	ErrorText   string  `json:"errorText,omitempty"`
	// Hotspot describes the statement, route, job or span with most of the harm, or the source of added load.
	Hotspot string `json:"hotspot,omitempty"`
	// Control states which calls still work.
	Control string `json:"control,omitempty"`
	// Frame is the application code in which the error arose.
	Frame string `json:"frame,omitempty"`
	// OtherErrors has the patterns of further frequent errors, separated by semicolons.
	OtherErrors string `json:"otherErrors,omitempty"`
	// Cohort describes the requests to which the harm is confined.
	Cohort string `json:"cohort,omitempty"`
	// Change describes the implicated change.
	Change string `json:"change,omitempty"`
	// Candidates has the fields that the evidence does not distinguish, separated by semicolons.
	Candidates string `json:"candidates,omitempty"`
	NextStep   string `json:"nextStep,omitempty"`
}

// Plan summarizes a plan. It omits step parameters, which may contain internal addresses.
type Plan struct {
	ID         string    `json:"id"`
	Title      string    `json:"title"`
	State      string    `json:"state"`
	Reason     string    `json:"reason,omitempty"`
	Hash       string    `json:"planHash"`
	ExpireTime time.Time `json:"expireTime"`
	// Warnings has the first maxWarnings warnings of the steps.
	Warnings []string `json:"warnings,omitempty"`
}

// IsPending reports whether p has not been approved yet.
func (p Plan) IsPending() bool { return p.State == plan.Name(plan.Planned) }

// IsApplied reports whether all steps of a fix have run and none was undone.
func (p Plan) IsApplied() bool {
	return p.State == plan.Name(plan.Verifying) || p.State == plan.Name(plan.Recovered)
}

// IsSuccessful reports whether p has ended as intended.
func (p Plan) IsSuccessful() bool {
	return p.State == plan.Name(plan.Recovered) || p.State == plan.Name(plan.Completed)
}

// SeverityRank returns 1 for "info", 2 for "warning", 3 for "critical" and 0 for any other string.
func SeverityRank(severity string) int {
	return slices.Index([]string{"info", "warning", "critical"}, severity) + 1
}

func summarizeIncident(in *diagnosisv1.Incident) Incident {
	out := Incident{
		ID: in.GetId(), Title: clip(in.GetTitle()), Impact: clip(in.GetImpact().GetSummary()),
		Severity: enumWord(in.GetSeverity(), "SEVERITY_"), Verdict: enumWord(in.GetVerdict(), "VERDICT_"),
		Operation: clip(in.GetImpact().GetOperation()), FailureRatio: in.GetImpact().GetFailureRatio(),
		Environment: clip(in.GetEnvironment()),
		Location:    Location{Namespace: clip(in.GetNamespace()), Cluster: clip(in.GetCluster())},
		StartTime:   in.GetStartTime().AsTime(), AcknowledgedBy: clip(in.GetAcknowledgement().GetActor()),
		Disposition: incidentreport.DispositionPhrase(in.GetDisposition()), History: clip(in.GetHistory().GetSummary()),
		Adopted:      in.GetAdopted(),
		ReopenReason: clip(in.GetReopenReason()),
		UndoneRevert: clip(incidentreport.DescribeUndoneRevert(in)),
		Importance:   in.GetImportance(), ImportanceReason: clip(in.GetImportanceReason()), Team: clip(in.GetTeam()),
		Operations: summarizeOperations(in),
	}

	for _, text := range incidentreport.FirstFacts(in.GetDifference(), incidentreport.MessageFacts) {
		out.Facts = append(out.Facts, clip(text))
	}

	if op := incidentreport.OutrankingOperation(in); op != nil {
		out.Operation = clip(op.GetOperation())
		out.Impact = clip(op.GetSummary())
		out.FailureRatio = 0
	}
	if in.GetFeedback() != nil {
		out.Verdict = "confirmed"
	}
	if c := playbook.CauseOf(in); c != nil {
		out.Cause = summarizeCause(in, c)
	}
	if in.GetState() == diagnosisv1.IncidentState_INCIDENT_STATE_RESOLVED {
		out.EndTime, out.Resolution = in.GetEndTime().AsTime(), "automatic"
		if manual := cmp.Or(in.GetManualResolution(), in.GetDisposition().GetAction()); manual != nil {
			out.Resolution, out.ResolvedBy = "manual", clip(manual.GetActor())
		}
	}
	return out
}

func summarizeCause(in *diagnosisv1.Incident, c *diagnosisv1.Cause) Cause {
	out := Cause{
		Fault: faultOf(c), Explanation: clip(c.GetExplanation()), Confidence: c.GetConfidence(), Tied: c.GetTied(),
		ErrorText: clip(c.GetErrorText()), Cohort: clip(c.GetCohort().GetStatement()), Change: clip(implicatedChange(in, c)),
		OtherErrors: clip(strings.Join(incidentreport.OtherErrors(in), "; ")),
		Hotspot:     clip(c.GetHotspot().GetDescription()), Frame: clip(c.GetFrame()),
		Candidates: clip(strings.Join(incidentreport.Candidates(c), "; ")),
	}

	for _, w := range c.GetWitnesses() {
		if w.GetKind() == diagnosisv1.WitnessKind_WITNESS_KIND_CONTROL && out.Control == "" {
			out.Control = clip(w.GetStatement())
		}
	}

	if steps := c.GetNextSteps(); len(steps) > 0 {
		out.NextStep = clip(steps[0])
	}
	return out
}

func (i Incident) isOpen() bool { return i.Resolution == "" }

func faultOf(c *diagnosisv1.Cause) Fault {
	return Fault{Service: clip(c.GetService()), ServiceID: clip(c.GetServiceId()), FaultType: clip(c.GetFaultType())}
}

func summarizePlan(p *remediationv1.Remediation) Plan {
	out := Plan{
		ID: p.GetId(), Title: clipMessage(p.GetTitle()), State: enumWord(p.GetState(), "REMEDIATION_STATE_"),
		Reason: clipMessage(p.GetReason()), Hash: p.GetPlanHash(), ExpireTime: p.GetExpireTime().AsTime(),
	}
	for _, step := range p.GetSteps() {
		for _, warning := range step.GetWarnings() {
			if len(out.Warnings) < maxWarnings {
				out.Warnings = append(out.Warnings, clipMessage(warning))
			}
		}
	}
	return out
}

// summarizeFix returns Incident.Fix, given the plans of the incident, oldest first. It omits those that had started
// when a remediation was undone, if undoTime is set.
func summarizeFix(plans []*remediationv1.Remediation, undoTime time.Time) Plan {
	for _, p := range slices.Backward(plans) {
		if p.GetVerification() == nil { // it only collects evidence
			continue
		}
		if p.GetStartTime() != nil && p.GetStartTime().AsTime().Before(undoTime) {
			continue
		}

		switch p.GetState() {
		case plan.Planned:
			if p.GetMode() == remediationv1.Mode_MODE_APPROVAL {
				return summarizePlan(p)
			}
		case plan.Approved, plan.Executing, plan.Verifying, plan.Recovered:
			return summarizePlan(p)
		default:
		}
	}
	return Plan{}
}

func clip(s string) string {
	const ellipsis = "..."

	if len(s) > maxTextBytes {
		return truncate.Valid(s, maxTextBytes-len(ellipsis)) + ellipsis
	}
	return truncate.Valid(s, maxTextBytes)
}

// clipMessage masks the text of a stored plan first, because a part of a credential may not be recognized.
func clipMessage(s string) string { return clip(redact.Message(s)) }

func enumWord(value fmt.Stringer, prefix string) string {
	return strings.ToLower(strings.TrimPrefix(value.String(), prefix))
}
