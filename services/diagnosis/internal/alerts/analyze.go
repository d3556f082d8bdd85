package alerts

import (
	"cmp"
	"context"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/diff"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/eventtime"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

const (
	// maxFacts limits Alert.difference.
	maxFacts = 10
	// minRecovery is the time without a fault after which a report says that it has ended. It is a guess.
	minRecovery = 30 * time.Second
)

// analysis has the fields of diagnosisv1.Alert with the same names. Each may be empty.
type analysis struct {
	report, diagnosis *diagnosisv1.Incident
	reason            string
}

// analyze finds the fault behind an alert, with its facts and its cause.
func (d *Diagnoser) analyze(ctx context.Context, s subject, a *diagnosisv1.Alert, extent evidence.Range) (analysis, error) {
	until := min(evidence.TimeOf(settleTime(a)), extent.End, evidence.TimeOf(d.Now().Add(-eventtime.TransitTime)))
	if s.isUnknown || until <= extent.Start {
		return analysis{reason: s.reason}, nil
	}

	period, err := d.Facts.FaultPeriod(ctx, s.scope, 0, a.GetFocusTime().AsTime(), until.UTC())
	if err != nil {
		return analysis{}, err
	}

	// An entity whose telemetry has stopped is not found.
	faults, err := d.Analyzer.Diagnose(ctx, period, s.id)
	if err != nil && status.Code(err) != codes.NotFound {
		return analysis{}, err
	}

	fault, others := selectFault(faults, s, period.Start)

	// A single fault is described by its main symptom. Of several, each has its own routes and period.
	if !slices.ContainsFunc(others, s.isAffectedBy) {
		s.symptom = 0
	} else {
		if len(s.scope.Routes) == 0 {
			s.scope.Routes = routesOf(fault, s)
		}

		if period, err = d.Facts.FaultPeriod(ctx, s.scope, s.symptom, a.GetFocusTime().AsTime(), until.UTC()); err != nil {
			return analysis{}, err
		}
	}

	facts := d.Facts.ForAlert(ctx, s.scope, period)
	separate(facts, fault, others)

	found := analysis{report: newReport(s, period, facts, fault), reason: s.reason}
	if until.Sub(period.End) >= minRecovery {
		found.report.EndTime = found.report.GetLastTime()
	}

	switch {
	case fault != nil:
		found.diagnosis = report.Summary(proto.CloneOf(fault))
		found.diagnosis.View = nil
		found.reason = ""
	case s.id == "":
	case len(others) > 0:
		found.reason = "The faults at that time do not affect this entity."
	default:
		found.reason = cmp.Or(found.report.GetTitle(), "No cause was found") + "."
	}

	return found, nil
}

// newReport returns Alert.report without its view. fault may be nil. The report has a title only if it has nothing to show.
func newReport(s subject, period evidence.Range, facts *diagnosisv1.Difference, fault *diagnosisv1.Incident) *diagnosisv1.Incident {
	r := &diagnosisv1.Incident{
		StartTime: timestamppb.New(period.Start.UTC()), LastTime: timestamppb.New(period.End.UTC()),
		ServiceIds: s.scope.Services, Environment: s.scope.Environment, Impact: &diagnosisv1.Impact{ServiceId: cmp.Or(s.id, fault.GetImpact().GetServiceId())},
		Difference: facts, Warnings: facts.GetWarnings(),
	}

	if s.symptom == diff.ToneSlow {
		r.Impact.Harm = "slow"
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
