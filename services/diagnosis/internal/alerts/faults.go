package alerts

import (
	"cmp"
	"slices"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/diff"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

// selectFault returns the fault that affects a subject, or nil, and the other faults at that time. Among several, it prefers the
// fault with the route of the subject, then with its symptom, then with the subject as its cause, and then the nearest to a start.
func selectFault(found *diagnosisv1.DiagnoseResponse, s subject, start evidence.Time) (fault *diagnosisv1.Incident, others []*diagnosisv1.Incident) {
	var affecting []*diagnosisv1.Incident

	for _, i := range append([]*diagnosisv1.Incident{found.GetDiagnosis()}, found.GetConcurrent()...) {
		switch {
		case report.FirstCause(i) == nil:
		case s.isAffectedBy(i):
			affecting = append(affecting, i)
		default:
			others = append(others, i)
		}
	}

	if len(affecting) == 0 {
		return nil, others
	}

	slices.SortStableFunc(affecting, func(a, b *diagnosisv1.Incident) int {
		distance := func(i *diagnosisv1.Incident) int64 { return int64(i.GetStartTime().AsTime().Sub(start.UTC()).Abs()) }
		return cmp.Or(cmp.Compare(fitOf(b, s), fitOf(a, s)), cmp.Compare(distance(a), distance(b)))
	})

	return affecting[0], append(affecting[1:], others...)
}

func (s subject) isAffectedBy(fault *diagnosisv1.Incident) bool {
	return len(s.scope.Services) == 0 || slices.ContainsFunc(s.scope.Services, func(id string) bool { return involves(fault, id) })
}

// fitOf ranks the faults that affect a subject. Each criterion outweighs the following ones.
func fitOf(i *diagnosisv1.Incident, s subject) (fit int) {
	hasRoute := slices.ContainsFunc(i.GetHarmedOperations(), func(op *diagnosisv1.HarmedOperation) bool {
		return len(s.scope.Routes) > 0 && diff.IsRoute(op.GetOperation(), s.scope.Routes[0])
	})

	harm := i.GetImpact().GetHarm()
	isSlow := harm == "slow" || harm == "unfinished"
	hasSymptom := s.symptom != 0 && isSlow == (s.symptom == diff.ToneSlow)

	for _, isMet := range []bool{hasRoute, hasSymptom, report.FirstCause(i).GetServiceId() == s.id} {
		fit *= 2

		if isMet {
			fit++
		}
	}

	return fit
}

// involves reports whether an entity is the cause of a fault or is affected by it. i may be nil.
func involves(i *diagnosisv1.Incident, id string) bool {
	return i != nil && (report.FirstCause(i).GetServiceId() == id || slices.Contains(i.GetServiceIds(), id))
}

// routesOf returns the operations of a subject that a fault has harmed. fault may be nil.
func routesOf(fault *diagnosisv1.Incident, s subject) (routes []string) {
	for _, op := range fault.GetHarmedOperations() {
		if op.GetOperation() != "" && (len(s.scope.Services) == 0 || slices.Contains(s.scope.Services, op.GetServiceId())) {
			routes = append(routes, op.GetOperation())
		}
	}

	return routes
}

// separate removes the facts of the entities that only other faults involve, and adds a warning for each of those faults that
// had any, or that shares an entity with the selected fault. That fault may be nil.
func separate(d *diagnosisv1.Difference, fault *diagnosisv1.Incident, others []*diagnosisv1.Incident) {
	for _, other := range others {
		count := len(d.GetFacts())

		d.Facts = slices.DeleteFunc(d.GetFacts(), func(f *diagnosisv1.Fact) bool {
			id := cmp.Or(f.GetEntityIds()...)
			return involves(other, id) && !involves(fault, id)
		})

		if len(d.GetFacts()) < count || slices.ContainsFunc(other.GetServiceIds(), func(id string) bool { return involves(fault, id) }) {
			d.Warnings = append(d.Warnings, "The facts omit another fault at the same time: "+other.GetTitle())
		}
	}
}
