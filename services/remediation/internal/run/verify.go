package run

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
	"github.com/triflow/triflow/services/remediation/internal/plan"
	"github.com/triflow/triflow/services/remediation/internal/store"
)

// verify checks the signals of the incident once.
func (e *execution) verify(ctx context.Context) error {
	_ = e.acquire(ctx) // verification changes nothing, so it continues without the leases
	progress := e.checkProgress(ctx, len(e.plan.GetSteps()))
	if errors.Is(progress, action.ErrTargetChanged) {
		return e.setState(plan.Inconclusive, progress.Error())
	}
	v := e.plan.GetVerification()
	overdue := e.Now().Sub(v.GetStartTime().AsTime()) - v.GetTimeout().AsDuration()
	out, err := e.Diagnosis.CheckRecovery(ctx, &diagnosisv1.CheckRecoveryRequest{
		IncidentId: e.plan.GetIncidentId(), StartTime: v.GetStartTime(), StableFor: v.GetStableFor(),
	})
	if err != nil {
		if status.Code(err) != codes.NotFound && (overdue < 0 || e.mayRetry()) {
			return err
		}
		return e.setState(plan.Inconclusive, "the signals are unavailable: "+status.Convert(err).Message())
	}
	if !slices.EqualFunc(v.GetSignals(), out.GetSignals(), func(a, b *diagnosisv1.RecoverySignal) bool { return proto.Equal(a, b) }) {
		if err := e.update(store.Event{}, func(p *remediationv1.Remediation) { p.Verification.Signals = out.GetSignals() }); err != nil {
			return err
		}
	}
	reason := strings.TrimSuffix(out.GetReason(), ".")
	if progress != nil {
		reason = fmt.Sprintf("%s (%v)", reason, progress)
	}
	switch {
	case out.GetRecovery() == diagnosisv1.Recovery_RECOVERY_RECOVERED && progress == nil:
		return e.conclude(ctx, plan.Recovered, reason)
	case out.GetRecovery() == diagnosisv1.Recovery_RECOVERY_NOT_RECOVERED && overdue >= 0:
		return e.conclude(ctx, plan.Undoing, reason)
	case overdue < v.GetStableFor().AsDuration(): // the signals may have just become normal
		return errWaiting
	case progress != nil && !errors.Is(progress, errWaiting) && e.mayRetry():
		return progress
	}
	return e.setState(plan.Inconclusive, reason)
}

// conclude reports the outcome before storing it, so that a crash cannot lose the report.
func (e *execution) conclude(ctx context.Context, state remediationv1.RemediationState, reason string) error {
	p := e.plan
	_, err := e.Diagnosis.ReportOutcome(ctx, &diagnosisv1.ReportOutcomeRequest{
		IncidentId: p.GetIncidentId(), RemediationId: p.GetId(), ServiceId: p.GetServiceId(), FaultType: p.GetFaultType(),
		Recovered: state == plan.Recovered, Title: p.GetTitle(),
	})
	if err != nil {
		if status.Code(err) != codes.InvalidArgument && e.mayRetry() {
			return err
		}
		e.Log.Warn("failed to report an outcome to diagnosis", "plan", p.GetId(), "error", err)
	}
	return e.setState(state, reason)
}
