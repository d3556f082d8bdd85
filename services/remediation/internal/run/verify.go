package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/remediation/playbook"
	"github.com/triflow/triflow/pkg/security/auth"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
	"github.com/triflow/triflow/services/remediation/internal/plan"
	"github.com/triflow/triflow/services/remediation/internal/store"
)

// maxSettlingTime is how long after its timeout a verification waits for alerts that resolve only after a quiet time.
const maxSettlingTime = 15 * time.Minute

// verify checks the signals of the incident once.
func (e *execution) verify(ctx context.Context) error {
	_ = e.acquire(ctx) // verification changes nothing, so it continues without the leases
	propagation, progress := e.checkProgress(ctx, len(e.plan.GetSteps()))
	if errors.Is(progress, action.ErrTargetChanged) {
		return e.setState(plan.Inconclusive, progress.Error())
	}
	if failure, ok := errors.AsType[startError](progress); ok {
		return e.failStart(ctx, failure)
	}

	v := e.plan.GetVerification()
	if progress == nil && v.GetEffectTime() == nil {
		effect := timestamppb.New(e.Now().Add(propagation))
		return e.update(store.Event{}, func(p *remediationv1.Remediation) { p.Verification.EffectTime = effect })
	}

	overdue := e.Now().Sub(e.timeoutStart(progress)) - v.GetTimeout().AsDuration()
	out, err := e.checkRecovery(ctx, v.GetStartTime())
	if err == nil {
		err = e.setWorsened(out.GetWorsened() && e.hasSettled(progress), out.GetReason())
	}
	// If the signals have become unavailable, the latest result applies.
	if stored := e.Store.Get(e.plan.GetTenant(), e.plan.GetId()); stored.GetVerification().GetWorsened() && e.isUndoable() {
		return e.revert(ctx, stored.GetReason())
	}
	if err != nil {
		if status.Code(err) != codes.NotFound && (overdue < 0 || e.mayRetry()) {
			return err
		}
		return e.setState(plan.Inconclusive, "the signals are unavailable: "+status.Convert(err).Message())
	}

	reason := strings.TrimSuffix(out.GetReason(), ".")
	if progress != nil {
		reason = fmt.Sprintf("%s (%v)", reason, progress)
	}

	if len(out.GetSignals()) == 0 && progress == nil {
		if end, ok := e.endOfState(ctx); ok {
			return e.concludeState(ctx, end)
		}
	}

	hasRecovered := out.GetRecovery() == diagnosisv1.Recovery_RECOVERY_RECOVERED && progress == nil
	hasOnlyImproved := out.GetImproved() && overdue >= 0
	fellAtAnotherTime := out.GetUnrelatedFallTime() != nil

	switch {
	case hasRecovered && fellAtAnotherTime, hasOnlyImproved && fellAtAnotherTime:
		return e.withholdCredit(reason, out.GetUnrelatedFallTime().AsTime())
	case hasRecovered:
		return e.conclude(ctx, plan.Recovered, reason)
	case hasOnlyImproved:
		return e.setState(plan.Inconclusive, reason+"; nothing was undone")
	case out.GetRecovery() == diagnosisv1.Recovery_RECOVERY_NOT_RECOVERED && overdue >= 0:
		return e.revert(ctx, reason)
	case overdue < v.GetStableFor().AsDuration(): // the signals may have just become normal
		return errWaiting
	case out.GetSettling() && overdue < maxSettlingTime:
		return errWaiting
	case progress != nil && !errors.Is(progress, errWaiting) && e.mayRetry():
		return progress
	}
	return e.setState(plan.Inconclusive, reason)
}

// effectEnd returns the time by which the harm must have fallen if the plan was the reason.
func (e *execution) effectEnd() time.Time {
	return e.plan.GetVerification().GetEffectTime().AsTime().Add(action.SettleTime)
}

// withholdCredit ends a run after which the harm fell, but at a time that the plan does not
// explain. The change remains, and the outcome counts neither for nor against the playbook.
func (e *execution) withholdCredit(recovery string, fall time.Time) error {
	timing := fmt.Sprintf("the symptoms had ended %v before the first step", e.plan.GetStartTime().AsTime().Sub(fall).Round(time.Second))
	if applied := e.plan.GetVerification().GetStartTime().AsTime(); fall.After(applied) {
		timing = fmt.Sprintf("the symptoms continued for %v after the last step", fall.Sub(applied).Round(time.Second))
	}
	return e.setState(plan.Inconclusive, fmt.Sprintf("%s; %s, so the plan does not count as the fix", recovery, timing))
}

// concludeState ends the run for a bad state that was last seen at end.
func (e *execution) concludeState(ctx context.Context, end time.Time) error {
	const reason = "the bad state of the incident has ended"

	if end.After(e.effectEnd()) {
		return e.withholdCredit(reason, end)
	}
	return e.conclude(ctx, plan.Recovered, reason)
}

// endOfState returns the end of an incident that consists of a bad state, such as a stuck rollout, if the
// state has been absent for long enough. Such an incident has no baseline, and therefore no signals.
func (e *execution) endOfState(ctx context.Context) (end time.Time, ok bool) {
	out, err := e.Diagnosis.GetIncident(ctx, &diagnosisv1.GetIncidentRequest{Id: e.plan.GetIncidentId()})
	incident := out.GetIncident()
	if err != nil || incident.GetState() != diagnosisv1.IncidentState_INCIDENT_STATE_RESOLVED || incident.GetManualResolution() != nil {
		return time.Time{}, false
	}

	// Harm also ends when the traffic does, so its end alone is no recovery.
	harmedRequests := incident.GetImpact().GetFailedRequests() > 0 || incident.GetImpact().GetSlowedRequests() > 0
	if harmedRequests && playbook.CauseOf(incident).GetProblem() == "" {
		return time.Time{}, false
	}

	v := e.plan.GetVerification()
	end = incident.GetEndTime().AsTime()
	absentFor := min(e.Now().Sub(end), e.Now().Sub(v.GetStartTime().AsTime()))
	return end, absentFor >= v.GetStableFor().AsDuration()
}

// hasSettled reports whether worse signals can be attributed to the result of the plan. A step that
// leaves no replica ready causes an outage until its rollout has finished.
func (e *execution) hasSettled(progress error) bool {
	if e.interruptsService() {
		return progress == nil && e.Now().Sub(e.timeoutStart(progress)) >= action.SettleTime
	}
	return e.Now().Sub(e.plan.GetVerification().GetStartTime().AsTime()) >= action.SettleTime
}

// interruptsService reports whether a step of the plan leaves no replica ready.
func (e *execution) interruptsService() bool {
	for _, s := range e.plan.GetSteps() {
		radius := s.GetBlastRadius()
		if radius.GetTotalReplicas() > 0 && radius.GetMinReadyReplicas() == 0 {
			return true
		}
	}
	return false
}

// setWorsened stores a change of Verification.Worsened, from which a notification follows.
func (e *execution) setWorsened(worsened bool, reason string) error {
	if worsened == e.plan.GetVerification().GetWorsened() {
		return nil
	}
	var event store.Event
	if worsened {
		event = store.Event{Name: "worsened", Detail: strings.TrimSuffix(reason, ".")}
	}
	return e.update(event, func(p *remediationv1.Remediation) {
		p.Verification.Worsened = worsened
		p.Reason = event.Detail
	})
}

func (e *execution) isUndoable() bool {
	return slices.ContainsFunc(e.plan.GetSteps(), (*remediationv1.Step).GetUndoable)
}

// revert starts the undo of a change that did not help.
func (e *execution) revert(ctx context.Context, reason string) error {
	if kept, err := e.keepChange(ctx, reason); kept || err != nil {
		return err
	}
	return e.conclude(ctx, plan.Undoing, reason)
}

// keepChange ends the run without an undo if a user has resolved the incident. It returns an error
// while an undo could not start, so that a delayed undo is based on current signals.
func (e *execution) keepChange(ctx context.Context, reason string) (kept bool, err error) {
	out, err := e.Diagnosis.GetIncident(ctx, &diagnosisv1.GetIncidentRequest{Id: e.plan.GetIncidentId()})
	if err != nil && e.mayRetry() {
		return false, err
	}
	if manual := out.GetIncident().GetManualResolution(); manual != nil {
		actor := cmp.Or(manual.GetActor(), "a user")
		return true, e.setState(plan.Inconclusive, fmt.Sprintf("%s; %s resolved the incident, so nothing was undone", reason, auth.ShortName(actor)))
	}
	if !e.isUndoable() {
		return false, nil
	}
	return false, e.checkMayChange(ctx)
}

// timeoutStart returns the time from which the verification timeout counts. It moves whenever a
// rollout reaches a new state, so that a slow rollout is not undone but a stuck or flapping one is.
func (e *execution) timeoutStart(progress error) time.Time {
	state := fmt.Sprint(progress)
	finished := progress == nil && e.rolloutStates != nil
	isRolloutState := finished || errors.Is(progress, errWaiting)
	if isRolloutState && !e.rolloutStates[state] && len(e.rolloutStates) < maxRolloutStates {
		if e.rolloutStates == nil {
			e.rolloutStates = map[string]bool{}
		}

		e.rolloutStates[state] = true
		e.progressTime = e.Now()
	}

	if start := e.plan.GetVerification().GetStartTime().AsTime(); start.After(e.progressTime) {
		return start
	}
	return e.progressTime
}

// checkRecovery checks the signals since a given time and stores their values in the plan.
func (e *execution) checkRecovery(ctx context.Context, since *timestamppb.Timestamp) (*diagnosisv1.CheckRecoveryResponse, error) {
	v := e.plan.GetVerification()
	in := &diagnosisv1.CheckRecoveryRequest{IncidentId: e.plan.GetIncidentId(), StartTime: since, StableFor: v.GetStableFor()}
	if v.GetEffectTime() != nil {
		in.EffectStartTime = e.plan.GetStartTime()
		in.EffectEndTime = timestamppb.New(e.effectEnd())
	}

	out, err := e.Diagnosis.CheckRecovery(ctx, in)
	if err != nil {
		return out, err
	}

	unchanged := slices.EqualFunc(v.GetSignals(), out.GetSignals(), func(a, b *diagnosisv1.RecoverySignal) bool { return proto.Equal(a, b) })
	if unchanged {
		return out, nil
	}
	return out, e.update(store.Event{}, func(p *remediationv1.Remediation) { p.Verification.Signals = out.GetSignals() })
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
