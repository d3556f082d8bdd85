// Package grade weighs the harm of an incident by the importance of its operations, and finds its team.
//
// Detection grades harm without rules, and a record keeps that severity for each operation. So rules never change what
// is detected or learned, and any list of rules can be applied to a past incident.
package grade

import (
	"cmp"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rules"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

// maxListed limits Incident.HarmedOperations. All operations are graded.
const maxListed = 100

// operation is a harmed operation with its weighted severity.
type operation struct {
	*diagnosisv1.HarmedOperation
	target   rules.Target
	measured diagnosisv1.Severity
	// importance was set for source, which is the target or the cause.
	importance rules.Setting
	source     rules.Target
}

// grader holds the state of grading one record.
type grader struct {
	record *diagnosisv1.IncidentRecord
	list   rules.List
	// causeID is empty if the incident has no cause.
	causeID string
	cause   rules.Target
	// operations is sorted by compareOperations.
	operations []operation
}

// Of returns IncidentRecord.Grade for a list of rules, or nil if the record has no operations. It does not modify
// the record.
func Of(record *diagnosisv1.IncidentRecord, list rules.List) *diagnosisv1.Incident {
	if len(record.GetOperations()) == 0 {
		return nil
	}
	return newGrader(record, list).result()
}

func newGrader(record *diagnosisv1.IncidentRecord, list rules.List) *grader {
	g := &grader{record: record, list: list}
	g.setCause()

	var worst diagnosisv1.Severity
	for _, op := range record.GetOperations() {
		worst = max(worst, op.GetSeverity())
	}

	// Operations can be worse together than each is alone, so the worst ones have the severity of the incident.
	for _, op := range record.GetOperations() {
		measured := record.GetIncident().GetSeverity()
		if op.GetSeverity() < worst {
			measured = min(measured, op.GetSeverity())
		}

		g.operations = append(g.operations, g.weigh(op, measured))
	}

	slices.SortStableFunc(g.operations, compareOperations)
	return g
}

// compareOperations orders operations by descending severity and importance. Among those that do not page, the measured
// harm comes first, so that a stray failure of an important operation does not represent the incident.
func compareOperations(a, b operation) int {
	if max(a.GetSeverity(), b.GetSeverity()) == diagnosisv1.Severity_SEVERITY_INFO && a.measured != b.measured {
		return cmp.Compare(b.measured, a.measured)
	}
	return cmp.Or(cmp.Compare(b.GetSeverity(), a.GetSeverity()), rules.CompareImportance(b.GetImportance(), a.GetImportance()))
}

// setCause selects the cause that a user stated, or else the first one.
func (g *grader) setCause() {
	i := g.record.GetIncident()
	diagnosed := report.FirstCause(i).GetServiceId()

	g.causeID = cmp.Or(i.GetFeedback().GetServiceId(), diagnosed)
	g.cause = g.targetOf(g.causeID, "")

	// A host or a shared database has the environment of the services that it affects.
	g.cause.Environment = cmp.Or(g.cause.Environment, i.GetEnvironment())
	if g.causeID == diagnosed {
		g.cause.KubernetesNamespace = cmp.Or(g.cause.KubernetesNamespace, report.FirstCause(i).GetObject().GetNamespace())
	}
}

func (g *grader) targetOf(id, route string) rules.Target {
	service := entity.ParseService(id)
	resource := g.record.GetResources()[id]

	return rules.Target{
		Environment: service.Environment, ServiceNamespace: service.Namespace, KubernetesNamespace: resource.GetNamespace(),
		Service: service.Name, Route: route, Criticality: resource.GetCriticality(),
	}
}

func (g *grader) causeImportance() rules.Setting {
	if g.causeID == "" {
		return rules.Setting{}
	}
	return g.list.Importance(g.cause)
}

func (g *grader) weigh(harmed *diagnosisv1.HarmedOperation, measured diagnosisv1.Severity) operation {
	target := g.targetOf(harmed.GetServiceId(), harmed.GetOperation())

	// A bad state of the cause is matched as the cause is.
	if harmed.GetServiceId() == g.causeID && target.Route == "" {
		target = g.cause
	}

	op := operation{HarmedOperation: proto.CloneOf(harmed), target: target, measured: measured, importance: g.list.Importance(target), source: target}

	// A backend can raise the importance of its callers' harm, but cannot lower it: a minor service may break checkout.
	// Only a rule for the caller overrides that.
	ofCause := g.causeImportance()
	isHigher := rules.CompareImportance(ofCause.Value, "") > 0 && rules.CompareImportance(ofCause.Value, op.importance.Value) > 0

	if isHigher && op.importance.Rule == 0 {
		op.importance = ofCause
		op.source = g.cause
	}

	op.Importance = op.importance.Value
	op.Severity = rules.Weigh(measured, op.GetImportance())
	return op
}

func (g *grader) result() *diagnosisv1.Incident {
	first := g.operations[0]
	out := &diagnosisv1.Incident{Severity: first.GetSeverity(), Importance: first.GetImportance(), ImportanceReason: g.importanceReason()}

	if team, owned := g.team(); team.Value != "" {
		out.Team = team.Value
		out.TeamReason = fmt.Sprintf("Rule %d assigns %s to %s.", team.Rule, nameOf(owned), team.Value)
	}

	out.OtherTeams = g.otherTeams(out.GetTeam())

	for n, op := range g.operations[:min(len(g.operations), maxListed)] {
		if n > 0 {
			op.Summary = ""
		}

		out.HarmedOperations = append(out.HarmedOperations, op.HarmedOperation)
	}
	return out
}

// team returns the team of the cause or else of the most important operations, and the target that has it.
func (g *grader) team() (rules.Setting, rules.Target) {
	var candidates []rules.Target

	for _, op := range g.operations {
		if compareOperations(op, g.operations[0]) == 0 {
			candidates = append(candidates, op.target)
		}
	}

	if g.causeID != "" {
		candidates = slices.Insert(candidates, 0, g.withRoute(g.causeID, g.cause))
	}

	for _, target := range candidates {
		if team := g.list.Team(target); team.Value != "" {
			return team, target
		}
	}
	return rules.Setting{}, rules.Target{}
}

// otherTeams returns Incident.OtherTeams.
func (g *grader) otherTeams(first string) (teams []string) {
	for _, id := range g.record.GetIncident().GetOtherOriginIds() {
		origin := g.targetOf(id, "")
		origin.Environment = cmp.Or(origin.Environment, g.cause.Environment)

		if team := g.list.Team(g.withRoute(id, origin)).Value; team != "" && team != first {
			teams = append(teams, team)
		}
	}

	return slices.Compact(slices.Sorted(slices.Values(teams)))
}

// withRoute returns the target of an entity with its first harmed route, because teams may share a service.
func (g *grader) withRoute(id string, target rules.Target) rules.Target {
	for _, op := range g.operations {
		if op.GetServiceId() == id && op.GetOperation() != "" {
			return op.target
		}
	}
	return target
}
