package api

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

const (
	defaultStableFor, maxStableFor = 30 * time.Second, time.Hour
	// maxRemediations limits the remediations that an incident records. The oldest are deleted first.
	maxRemediations = 50
)

func (srv *server) CheckRecovery(ctx context.Context, in *diagnosisv1.CheckRecoveryRequest) (out *diagnosisv1.CheckRecoveryResponse, err error) {
	var violations rpc.Violations
	violations.Check("start_time", checkTime(in.GetStartTime()))
	violations.Check("effect_start_time", checkTime(in.GetEffectStartTime()))
	violations.Check("effect_end_time", checkTime(in.GetEffectEndTime()))
	if (in.GetEffectStartTime() == nil) != (in.GetEffectEndTime() == nil) {
		violations.Add("effect_end_time", "must be set together with effect_start_time")
	}

	stableFor := cmp.Or(in.GetStableFor().AsDuration(), defaultStableFor)
	if stableFor < 0 || stableFor > maxStableFor {
		violations.Add("stable_for", fmt.Sprintf("must be between 0s and %v, got %v", maxStableFor, stableFor))
	}
	if err := violations.Err(); err != nil {
		return nil, err
	}

	name := tenant.FromContext(ctx)
	record, err := srv.Store.Get(name, in.GetIncidentId())
	if err != nil {
		return nil, incidentError(in.GetIncidentId(), err)
	}

	in = proto.CloneOf(in)
	in.StableFor = durationpb.New(stableFor)

	return srv.Analyzer.CheckRecovery(ctx, record, in)
}

func (srv *server) ReportAction(ctx context.Context, in *diagnosisv1.ReportActionRequest) (*diagnosisv1.ReportActionResponse, error) {
	remediation := &diagnosisv1.IncidentRecord_Remediation{Id: in.GetRemediationId()}
	if err := srv.putRemediation(ctx, in.GetIncidentId(), remediation, "Remediation started: "+in.GetTitle()); err != nil {
		return nil, err
	}
	return new(diagnosisv1.ReportActionResponse), nil
}

func (srv *server) ReportOutcome(ctx context.Context, in *diagnosisv1.ReportOutcomeRequest) (*diagnosisv1.ReportOutcomeResponse, error) {
	result := "Remediation did not help: "
	if in.GetRecovered() {
		result = incidentreport.RecoveryPrefix
	}

	remediation := &diagnosisv1.IncidentRecord_Remediation{Id: in.GetRemediationId(), Outcome: in}
	if err := srv.putRemediation(ctx, in.GetIncidentId(), remediation, result+in.GetTitle()); err != nil {
		return nil, err
	}
	return new(diagnosisv1.ReportOutcomeResponse), nil
}

// putRemediation adds a remediation, or its first outcome, to an incident and its timeline.
func (srv *server) putRemediation(ctx context.Context, incidentID string, next *diagnosisv1.IncidentRecord_Remediation, event string) error {
	if next.GetId() == "" {
		return rpc.InvalidArgument("remediation_id", "is required")
	}

	return srv.edit(ctx, incidentID, func(r *diagnosisv1.IncidentRecord) error {
		all := r.GetRemediations()
		i := remediationIndex(all, next.GetId())
		switch {
		case i < 0:
			r.Remediations = append(all[max(0, len(all)+1-maxRemediations):], next)
		case all[i].GetOutcome() == nil && next.GetOutcome() != nil:
			all[i] = next
		default:
			return errUnchanged
		}

		report.AddRemediationEvent(r.GetIncident(), srv.Now(), event)
		return nil
	})
}

// remediationIndex returns the index of the remediation with the given ID, or -1.
func remediationIndex(all []*diagnosisv1.IncidentRecord_Remediation, id string) int {
	for i, r := range all {
		if r.GetId() == id {
			return i
		}
	}
	return -1
}
