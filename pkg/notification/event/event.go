// Package event defines the notifications about incidents and plans, and their text. It performs no I/O.
package event

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/internal/truncate"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/opinion"
	"github.com/triflow/triflow/pkg/remediation/playbook"
	"github.com/triflow/triflow/pkg/security/redact"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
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
	Spread           Type = "incident.spread"
	Lowered          Type = "incident.lowered"
	SecondOpinion    Type = "incident.second_opinion"
	Resolved         Type = "incident.resolved"
	ApprovalRequired Type = "plan.approval_required"
	PlanVoided       Type = "plan.voided"
	PlanStarted      Type = "plan.started"
	PlanWorsened     Type = "plan.worsened"
	PlanFinished     Type = "plan.finished"
	AlertDiagnosed   Type = "alert.diagnosed"
	Failing          Type = "triflow.failing"
	Recovered        Type = "triflow.recovered"
	Heartbeat        Type = "triflow.heartbeat"
	Test             Type = "test"
	// Located reports a new namespace or Scope. It is never sent, but may make a receiver select the incident.
	Located Type = "incident.located"
)

// maxTextBytes limits each string that may derive from telemetry.
const maxTextBytes = 500

// Event is a notification. Its JSON form is part of the public webhook format.
type Event struct {
	ID       string    `json:"id"`
	Type     Type      `json:"type"`
	Time     time.Time `json:"timestamp"`
	Incident Incident  `json:"incident,omitzero"`
	Plan     Plan      `json:"plan,omitzero"`
	// NewAlerts names the alerts that no earlier event has named.
	NewAlerts []string `json:"newAlerts,omitempty"`
	// Errors is as in diagnosisv1.IncidentMessage.
	Errors []string `json:"errors,omitempty"`
	// Delay is set if the event is late.
	Delay
	// CreateTime is the time from which the event could be delivered, if that precedes Time. It is
	// stored, but is not sent to webhooks.
	CreateTime time.Time `json:"createTime,omitzero"`
	// Opinion is set for the type SecondOpinion.
	Opinion Opinion `json:"secondOpinion,omitzero"`
	// Alert is set for the type AlertDiagnosed.
	Alert Alert `json:"alert,omitzero"`
	// Condition is set in the events about Triflow itself.
	Condition Condition `json:"condition,omitzero"`
}

// Masked returns e with the credentials and the personal data in its prose masked. It applies at delivery, because an earlier
// version may have queued e.
func (e Event) Masked() Event {
	in, cause := &e.Incident, &e.Incident.Cause
	texts := []*string{
		&e.Condition.Summary, &in.Title, &in.Impact, &in.Operation, &in.ReopenReason, &in.UndoneRevert, &in.History,
		&in.ImportanceReason,
		&cause.Explanation, &cause.ErrorText, &cause.OtherErrors, &cause.Cohort, &cause.Change, &cause.NextStep,
		&cause.Hotspot, &cause.Control, &cause.Frame, &cause.Candidates,
		&e.Plan.Title, &e.Plan.Reason, &in.Fix.Title, &in.Fix.Reason, &in.Refusal,
		&e.Opinion.Conclusion, &e.Opinion.WhatHappened, &e.Opinion.NextStep,
	}

	texts = append(texts, viewTexts(&in.View)...)
	texts = append(texts, &e.Alert.Impact, &e.Alert.Cause)
	texts = append(texts, viewTexts(&e.Alert.View)...)

	lists := []*[]string{&e.Alert.Facts, &e.NewAlerts, &e.Errors, &in.Alerts, &in.Facts, &e.Opinion.Facts, &e.Plan.Warnings, &in.Fix.Warnings}
	for _, list := range lists {
		*list = slices.Clone(*list)
		for i := range *list {
			texts = append(texts, &(*list)[i])
		}
	}

	for _, text := range texts {
		*text = redact.Message(*text)
	}
	return e
}

// Opinion is the answer of a language model. Its fields are as in diagnosisv1.ModelAnswer, whose text is already masked.
type Opinion struct {
	Model  string `json:"model"`
	Entity string `json:"entity,omitempty"`
	// Agreement is "same_entity", "other_entity" or empty. Conclusion states it with the entity.
	Agreement    string   `json:"agreement,omitempty"`
	Conclusion   string   `json:"conclusion"`
	WhatHappened string   `json:"whatHappened"`
	NextStep     string   `json:"nextStep,omitempty"`
	Facts        []string `json:"facts"`
}

func summarizeAnswer(a *diagnosisv1.ModelAnswer) Opinion {
	out := Opinion{
		Model: a.GetModel(), Entity: a.GetEntity(), Agreement: incidentreport.EnumWord(a.GetAgreement()), Conclusion: opinion.Conclusion(a),
		WhatHappened: a.GetWhatHappened(), NextStep: a.GetNextStep(),
	}

	for _, f := range a.GetFacts() {
		out.Facts = append(out.Facts, Clip(f.GetText()))
	}

	return out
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
	// OtherServices names the entities with symptoms that the cause does not explain, and OtherTeams their further teams.
	OtherServices []string `json:"otherServices,omitempty"`
	OtherTeams    []string `json:"otherTeams,omitempty"`
	// Operations has the harmed operations. An incident that pages omits those whose own harm would not.
	Operations []Operation `json:"operations,omitempty"`
	// Operation is the worst affected operation, and FailureRatio the share of its requests that failed.
	Operation    string  `json:"operation,omitempty"`
	FailureRatio float64 `json:"failureRatio,omitempty"`
	Cause        Cause   `json:"cause,omitzero"`
	// Alerts names the firing alerts that have been announced.
	Alerts []string `json:"alerts,omitempty"`
	// Facts has the first three facts.
	Facts []string `json:"facts,omitempty"`
	// Fix is the latest fix that awaits approval, is running or has succeeded.
	Fix Plan `json:"fix,omitzero"`
	// Refusal says why the dry run has refused the latest plan. It is empty if there is a fix.
	Refusal     string `json:"refusal,omitempty"`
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

	View View `json:"view,omitzero"`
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
	// Command is a line for a shell that carries out NextStep. Its values come from telemetry.
	Command string `json:"command,omitempty"`
}

// Plan summarizes a plan. It omits step parameters, which may contain internal addresses.
type Plan struct {
	ID         string    `json:"id"`
	Title      string    `json:"title"`
	State      string    `json:"state"`
	Reason     string    `json:"reason,omitempty"`
	Hash       string    `json:"planHash"`
	ExpireTime time.Time `json:"expireTime"`
	// Undone is true if all steps that had been applied were undone.
	Undone bool `json:"undone,omitempty"`
	// Warnings has the first maxWarnings warnings of the steps.
	Warnings []string `json:"warnings,omitempty"`
}

// IsPending reports whether p has not been approved yet.
func (p Plan) IsPending() bool { return p.State == "planned" }

// IsApplied reports whether all steps of a fix have run and none was undone.
func (p Plan) IsApplied() bool {
	return p.State == "verifying" || p.State == "recovered"
}

// IsSuccessful reports whether p has ended as intended.
func (p Plan) IsSuccessful() bool {
	return p.State == "recovered" || p.State == "completed"
}

// SeverityRank returns 1 for "info", 2 for "warning", 3 for "critical" and 0 for any other string.
func SeverityRank(severity string) int {
	return slices.Index([]string{"info", "warning", "critical"}, severity) + 1
}

// Summarize returns the part of an incident that notifications have.
func Summarize(in *diagnosisv1.Incident) Incident {
	out := Incident{
		ID: in.GetId(), Title: Clip(in.GetTitle()), Impact: Clip(in.GetImpact().GetSummary()),
		Severity: incidentreport.EnumWord(in.GetSeverity()), Verdict: incidentreport.EnumWord(in.GetVerdict()),
		Operation: Clip(in.GetImpact().GetOperation()), FailureRatio: in.GetImpact().GetFailureRatio(),
		Environment: Clip(in.GetEnvironment()),
		Location:    Location{Namespace: Clip(in.GetNamespace()), Cluster: Clip(in.GetCluster())},
		StartTime:   in.GetStartTime().AsTime(), AcknowledgedBy: Clip(in.GetAcknowledgement().GetActor()),
		Disposition: incidentreport.DispositionPhrase(in.GetDisposition()), History: Clip(in.GetHistory().GetSummary()),
		Adopted:      in.GetAdopted(),
		ReopenReason: Clip(in.GetReopenReason()),
		UndoneRevert: Clip(incidentreport.DescribeUndoneRevert(in)),
		Importance:   in.GetImportance(), ImportanceReason: Clip(in.GetImportanceReason()), Team: Clip(in.GetTeam()),
		Operations: summarizeOperations(in), Alerts: announcedAlerts(in), View: summarizeView(in),
	}

	for _, id := range in.GetOtherOriginIds() {
		out.OtherServices = append(out.OtherServices, Clip(entity.ServiceName(id)))
	}

	for _, team := range in.GetOtherTeams() {
		out.OtherTeams = append(out.OtherTeams, Clip(team))
	}

	facts := in.GetDifference().GetFacts()
	for _, f := range facts[:min(len(facts), incidentreport.MessageFacts)] {
		out.Facts = append(out.Facts, Clip(f.GetText()))
	}

	if op := incidentreport.OutrankingOperation(in); op != nil {
		out.Operation = Clip(op.GetOperation())
		out.Impact = Clip(op.GetSummary())
		out.FailureRatio = 0
	}
	if in.GetFeedback() != nil {
		out.Verdict = "confirmed"
	}
	if c := playbook.CauseOf(in); c != nil {
		out.Cause = summarizeCause(in, c)
		out.Cause.Command = out.View.Command
	}
	if in.GetState() == diagnosisv1.IncidentState_INCIDENT_STATE_RESOLVED {
		out.EndTime, out.Resolution = in.GetEndTime().AsTime(), "automatic"
		if manual := cmp.Or(in.GetManualResolution(), in.GetDisposition().GetAction()); manual != nil {
			out.Resolution, out.ResolvedBy = "manual", Clip(manual.GetActor())
		}
	}
	return out
}

func summarizeCause(in *diagnosisv1.Incident, c *diagnosisv1.Cause) Cause {
	out := Cause{
		Fault: faultOf(c), Explanation: Clip(c.GetExplanation()), Confidence: c.GetConfidence(), Tied: c.GetTied(),
		ErrorText: Clip(c.GetErrorText()), Cohort: Clip(c.GetCohort().GetStatement()), Change: Clip(implicatedChange(in, c)),
		OtherErrors: Clip(strings.Join(incidentreport.OtherErrors(in), "; ")),
		Hotspot:     Clip(c.GetHotspot().GetDescription()), Frame: Clip(c.GetFrame()),
		Candidates: Clip(strings.Join(incidentreport.Candidates(c), "; ")),
	}

	for _, w := range c.GetWitnesses() {
		if w.GetKind() == diagnosisv1.WitnessKind_WITNESS_KIND_CONTROL && out.Control == "" {
			out.Control = Clip(w.GetStatement())
		}
	}

	if steps := c.GetNextSteps(); len(steps) > 0 {
		out.NextStep = Clip(steps[0])
	}
	return out
}

// IsOpen reports whether i has no resolution.
func (i Incident) IsOpen() bool { return i.Resolution == "" }

func faultOf(c *diagnosisv1.Cause) Fault {
	return Fault{Service: Clip(c.GetService()), ServiceID: Clip(c.GetServiceId()), FaultType: Clip(c.GetFaultType())}
}

// Clip limits a text that may derive from telemetry.
func Clip(s string) string {
	const ellipsis = "..."

	if len(s) > maxTextBytes {
		return truncate.Valid(s, maxTextBytes-len(ellipsis)) + ellipsis
	}
	return truncate.Valid(s, maxTextBytes)
}

// ForMessage returns the event for a message of an incident, without an ID and a time.
func ForMessage(m *diagnosisv1.IncidentMessage, in Incident) Event {
	e := Event{Type: Type("incident." + incidentreport.EnumWord(m.GetKind())), Incident: in, NewAlerts: m.GetAlerts(), Errors: m.GetErrors()}
	e.Incident.Title = Clip(m.GetTitle())
	e.DelaySeconds = m.GetDelay().GetSeconds()

	if m.GetCreateTime() != nil {
		e.CreateTime = m.GetCreateTime().AsTime()
	}
	if m.GetAnswer() != nil && e.Type == SecondOpinion {
		e.Opinion = summarizeAnswer(m.GetAnswer())
	}

	if e.Type != RevertUndone {
		e.Incident.Severity = incidentreport.EnumWord(m.GetSeverity())
	}

	return e
}

func announcedAlerts(in *diagnosisv1.Incident) []string {
	var announced []*diagnosisv1.IncidentAlert

	for _, a := range in.GetAlerts() {
		if a.GetAnnounced() && a.GetResolveTime() == nil {
			announced = append(announced, a)
		}
	}

	return incidentreport.AlertNames(announced)
}
