package planner

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/remediation/playbook"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
)

const (
	// onsetTolerance is how long after the estimated start of an incident the change that caused it may appear.
	onsetTolerance = 20 * time.Second
	// drainTime is how long a replaced process may still serve requests.
	drainTime = 30 * time.Second
)

// request returns the input of a dry run, without its parameters.
func (pl *Planner) request(incident *diagnosisv1.Incident) action.Request {
	return action.Request{Incident: incident, Cause: playbook.CauseOf(incident), Signals: incidentSignals{pl.deps.Diagnosis, incident.GetId()}}
}

// incidentSignals implements action.Signals.
type incidentSignals struct {
	diagnosis  Diagnosis
	incidentID string
}

func (s incidentSignals) Contradict(ctx context.Context, since time.Time) bool {
	ctx, cancel := context.WithTimeout(ctx, optionalTimeout)
	defer cancel()

	out, err := s.diagnosis.CheckRecovery(ctx, &diagnosisv1.CheckRecoveryRequest{IncidentId: s.incidentID, StartTime: timestamppb.New(since)})
	return err == nil && len(out.GetSignals()) > 0 && out.GetRecovery() != diagnosisv1.Recovery_RECOVERY_NOT_RECOVERED
}

// checkWebhookEvidence returns action.ErrAwaitingEvidence if p calls a webhook, the service at fault was changed
// during the incident, and no harm has followed that change. Kubernetes actions read such changes from the cluster.
func checkWebhookEvidence(ctx context.Context, p *remediationv1.Remediation, r action.Request) error {
	first, last := latestChange(r.Incident, p.GetServiceId())
	isDuringIncident := first.After(r.Incident.GetStartTime().AsTime().Add(onsetTolerance))
	if !hasStep(p, remediationv1.ActionKind_ACTION_KIND_WEBHOOK) || !isDuringIncident {
		return nil
	}

	if effective := last.Add(drainTime); !r.HasHarmSince(ctx, effective) {
		return fmt.Errorf("%w: %s was changed during the incident, at %s, and only symptoms after %s would show that the fault remains",
			action.ErrAwaitingEvidence, p.GetService(), first.UTC().Format(time.RFC3339), effective.Add(action.SymptomDelay).UTC().Format(time.RFC3339))
	}
	return nil
}

// precedesChange reports whether p calls a webhook, and its service was changed after p had been created.
func precedesChange(p *remediationv1.Remediation, incident *diagnosisv1.Incident) bool {
	first, _ := latestChange(incident, p.GetServiceId())
	return hasStep(p, remediationv1.ActionKind_ACTION_KIND_WEBHOOK) && first.After(p.GetCreateTime().AsTime())
}

// latestChange returns the times at which the latest deploy or configuration change of a service reached its
// first and its last instance. Both are zero if the incident lists none.
func latestChange(incident *diagnosisv1.Incident, serviceID string) (first, last time.Time) {
	var previous *diagnosisv1.Change
	for _, c := range incident.GetChanges() {
		if c.GetServiceId() != serviceID || !isDeliberate(c.GetKind()) {
			continue
		}

		last = c.GetTime().AsTime()
		if continuesRollout := c.GetVersion() != "" && c.GetVersion() == previous.GetVersion(); !continuesRollout {
			first = last
		}

		previous = c
	}
	return first, last
}

// isDeliberate excludes the changes that a fault or an autoscaler can cause.
func isDeliberate(kind diagnosisv1.ChangeKind) bool {
	return kind == diagnosisv1.ChangeKind_CHANGE_KIND_DEPLOY || kind == diagnosisv1.ChangeKind_CHANGE_KIND_CONFIG || kind == diagnosisv1.ChangeKind_CHANGE_KIND_FLAG
}
