package alerts

import (
	"cmp"
	"context"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

// maxFacts limits Alert.difference.
const maxFacts = 10

// analysis has the fields of diagnosisv1.Alert with the same names. Each may be empty.
type analysis struct {
	report, diagnosis *diagnosisv1.Incident
	reason            string
}

// analyze finds the fault behind an alert, with its facts and its cause.
func (d *Diagnoser) analyze(ctx context.Context, s subject, a *diagnosisv1.Alert, extent evidence.Range) (analysis, error) {
	until := min(evidence.TimeOf(settleTime(a)), extent.End)
	if s.isUnknown || until <= extent.Start {
		return analysis{reason: s.reason}, nil
	}

	period, err := d.Facts.FaultPeriod(ctx, s.scope, a.GetFocusTime().AsTime(), until.UTC())
	if err != nil {
		return analysis{}, err
	}

	// An entity whose telemetry has stopped is not found.
	faults, err := d.Analyzer.Diagnose(ctx, period, s.id)
	if err != nil && status.Code(err) != codes.NotFound {
		return analysis{}, err
	}

	identified := proto.CloneOf(a)
	identified.ServiceId = s.id

	fault := selectFault(faults, s, matchedCause(d.Store.View(tenant.FromContext(ctx)), identified))
	found := analysis{report: newReport(s, period, d.Facts.ForAlert(ctx, s.scope, period), fault), reason: s.reason}

	switch {
	case s.id == "":
	case fault != nil:
		found.diagnosis = report.Summary(proto.CloneOf(fault))
		found.diagnosis.View = nil
	case report.FirstCause(faults.GetDiagnosis()) != nil:
		found.reason = "The faults at that time do not affect this entity."
	default:
		found.reason = cmp.Or(found.report.GetTitle(), "No cause was found") + "."
	}

	return found, nil
}

// selectFault returns the fault that affects a subject, or nil. Among several, it prefers the fault with the given cause.
func selectFault(found *diagnosisv1.DiagnoseResponse, s subject, cause string) (fault *diagnosisv1.Incident) {
	for _, i := range append([]*diagnosisv1.Incident{found.GetDiagnosis()}, found.GetConcurrent()...) {
		own := report.FirstCause(i).GetServiceId()
		isAffected := func(id string) bool { return id == own || slices.Contains(i.GetServiceIds(), id) }
		affects := len(s.scope.Services) == 0 || slices.ContainsFunc(s.scope.Services, isAffected)

		if own != "" && affects && (fault == nil || own == cause) {
			fault = i
		}
	}

	return fault
}

// newReport returns Alert.report without its view. fault may be nil. The report has a title only if it has nothing to show.
func newReport(s subject, period evidence.Range, facts *diagnosisv1.Difference, fault *diagnosisv1.Incident) *diagnosisv1.Incident {
	r := &diagnosisv1.Incident{
		StartTime: timestamppb.New(period.Start.UTC()), LastTime: timestamppb.New(period.End.UTC()),
		ServiceIds: s.scope.Services, Environment: s.scope.Environment, Impact: &diagnosisv1.Impact{ServiceId: s.id},
		Difference: facts, Warnings: facts.GetWarnings(),
	}

	switch {
	case slices.ContainsFunc(facts.GetFacts(), (*diagnosisv1.Fact).GetNotable):
		r.Verdict = fault.GetVerdict()
		r.Causes = fault.GetCauses()
		r.Changes = fault.GetChanges()
	case facts.GetPeriod() == nil:
		r.Title = "The facts are unavailable"
		r.Warnings = []string{facts.GetSummary()}
	case len(facts.GetBaseline()) == 0:
		r.Title = "There is no earlier telemetry to compare with"
	case s.id != "":
		r.Title = "Nothing notable differs in " + entity.ServiceName(s.id)
	default:
		r.Title = "Nothing notable differs"
	}

	return r
}

// briefDifference returns Alert.difference for the facts of a report, which may be nil.
func briefDifference(d *diagnosisv1.Difference) *diagnosisv1.Difference {
	if d == nil {
		return nil
	}

	d = proto.CloneOf(d)
	kept := min(len(d.GetFacts()), maxFacts)

	d.OmittedFacts += int32(len(d.GetFacts()) - kept)
	d.Facts = d.GetFacts()[:kept]
	d.Flows = nil

	return d
}
