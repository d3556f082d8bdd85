package planner

import (
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/internal/changelist"
	"github.com/triflow/triflow/pkg/remediation/playbook"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/action"
	"github.com/triflow/triflow/services/remediation/internal/plan"
)

const (
	// maxVersions is the largest page of entities.
	maxVersions = 1000
	// editTolerance is the time by which the watcher's report of an edit may differ from the write. It is a guess.
	editTolerance = 2 * time.Second
)

// request returns the input of a dry run, without its parameters.
func (pl *Planner) request(tenant string, incident *diagnosisv1.Incident) action.Request {
	r := action.Request{Incident: incident, Cause: playbook.CauseOf(incident), Signals: incidentSignals{pl.deps.Diagnosis, incident.GetId()}}

	for _, p := range pl.incidentPlans(tenant, incident.GetId()) {
		if updated := p.GetUpdateTime().AsTime(); p.GetState() == plan.Void && updated.After(r.LastVoid) {
			r.LastVoid = updated
		}
	}

	if e := r.Edit(); e != nil && e.GetManager() == "" {
		r.IsOwnEdit = slices.ContainsFunc(pl.deps.Store.Plans(tenant), func(p *remediationv1.Remediation) bool { return hasMade(p, e) })
	}

	return r
}

// hasMade reports whether p was changing the object of an edit at the time of the edit. Kubernetes records no manager for a
// deletion or for the removal of fields, so the manager does not show every edit of a plan.
func hasMade(p *remediationv1.Remediation, e *diagnosisv1.Change) bool {
	edited := e.GetTime().AsTime()

	hasStarted := p.GetStartTime() != nil && !edited.Before(p.GetStartTime().AsTime().Add(-editTolerance))
	hasEnded := plan.IsFinal(p.GetState()) && edited.After(p.GetUpdateTime().AsTime().Add(editTolerance))

	if !hasStarted || hasEnded {
		return false
	}

	for _, s := range p.GetSteps() {
		t, o := s.GetTarget(), e.GetObject()
		if t.GetKind() == o.GetKind() && t.GetNamespace() == o.GetNamespace() && t.GetName() == o.GetName() {
			return true
		}
	}
	return false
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
// during the incident, and no harm has followed that change.
func (pl *Planner) checkWebhookEvidence(ctx context.Context, p *remediationv1.Remediation, r action.Request) error {
	c, err := pl.latestChange(ctx, p, r.Incident)
	if err != nil {
		return err
	}

	if !c.isDuringIncident || r.HasHarmSince(ctx, c.effective) {
		return nil
	}

	return fmt.Errorf("%w: %s was changed during the incident, at %s, and only symptoms after %s would show that the fault remains",
		action.ErrAwaitingEvidence, p.GetService(), c.start.UTC().Format(time.RFC3339), c.effective.Add(action.SymptomDelay).UTC().Format(time.RFC3339))
}

// checkWebhookTarget returns action.ErrTargetChanged if p calls a webhook, and its service was changed after the
// latest symptom on which p can be based.
func (pl *Planner) checkWebhookTarget(ctx context.Context, p *remediationv1.Remediation, incident *diagnosisv1.Incident) error {
	c, err := pl.latestChange(ctx, p, incident)
	if err != nil {
		return err
	}

	// A change becomes known some seconds after its time.
	created := p.GetCreateTime().AsTime()
	isNewer := c.start.After(created) || c.isDuringIncident && c.effective.After(created)
	if isNewer {
		return fmt.Errorf("%w: %s was changed at %s", action.ErrTargetChanged, p.GetService(), c.start.UTC().Format(time.RFC3339))
	}
	return nil
}

// serviceChange is a deploy or a configuration change of a service.
type serviceChange struct {
	// start is when the change reached its first instance, and effective when no instance has the previous state.
	start, effective time.Time
	isDuringIncident bool
}

// latestChange returns the latest change of the service of p. It is the zero value if there is none, or if p calls
// no webhook: Kubernetes actions read changes from the cluster.
func (pl *Planner) latestChange(ctx context.Context, p *remediationv1.Remediation, incident *diagnosisv1.Incident) (serviceChange, error) {
	if !hasStep(p, remediationv1.ActionKind_ACTION_KIND_WEBHOOK) {
		return serviceChange{}, nil
	}

	changes, err := pl.changesOf(ctx, p.GetServiceId(), incident)
	if err != nil {
		return serviceChange{}, err
	}

	var (
		latest   serviceChange
		starts   []time.Time
		previous *diagnosisv1.Change
	)

	for _, c := range slices.Backward(changes) {
		at := c.GetTime().AsTime()
		if !isDeliberate(c.GetKind()) || at.After(pl.deps.Now().Add(action.MaxTriggerDelay)) {
			continue
		}

		if continuesRollout := c.GetVersion() != "" && c.GetVersion() == previous.GetVersion(); !continuesRollout {
			latest.start = at
			starts = append(starts, at)
		}

		latest.effective = at.Add(action.SettleTime)
		previous = c
	}

	latest.isDuringIncident = latest.start.After(action.ChangeCutoff(incident.GetStartTime().AsTime(), starts))
	return latest, nil
}

// changesOf returns the changes of a service, latest first. The incident alone does not suffice, because it lists
// none after its last symptom, and therefore no fix.
func (pl *Planner) changesOf(ctx context.Context, serviceID string, incident *diagnosisv1.Incident) ([]*diagnosisv1.Change, error) {
	reported, err := pl.deps.Diagnosis.ListChanges(ctx, &diagnosisv1.ListChangesRequest{Service: serviceID})
	if err != nil {
		return nil, fmt.Errorf("list the changes of %s: %w", serviceID, err)
	}

	versions, err := pl.deps.Graph.ListEntities(ctx, &assemblyv1.ListEntitiesRequest{
		Kind: assemblyv1.EntityKind_ENTITY_KIND_VERSION, Service: serviceID, PageSize: maxVersions,
	})
	if err != nil {
		return nil, fmt.Errorf("list the versions of %s: %w", serviceID, err)
	}
	return changelist.Merge(serviceID, reported.GetChanges(), []*diagnosisv1.Incident{incident}, versions.GetEntities()), nil
}

// isDeliberate excludes the changes that a fault or an autoscaler can cause.
func isDeliberate(kind diagnosisv1.ChangeKind) bool {
	return kind == diagnosisv1.ChangeKind_CHANGE_KIND_DEPLOY || kind == diagnosisv1.ChangeKind_CHANGE_KIND_CONFIG || kind == diagnosisv1.ChangeKind_CHANGE_KIND_FLAG
}
