package ondemand

import (
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/incident"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

// maxIdleTime is the time without telemetry after which a recovery is unknown: the default export interval of metrics, and
// the time to store them.
const maxIdleTime = 90 * time.Second

// CheckRecovery implements the RPC of that name for a valid request whose stable_for is set.
func (a *Analyzer) CheckRecovery(ctx context.Context, record *diagnosisv1.IncidentRecord, in *diagnosisv1.CheckRecoveryRequest) (*diagnosisv1.CheckRecoveryResponse, error) {
	name := tenant.FromContext(ctx)

	check, err := a.newCheck(name, record)
	if err != nil {
		return nil, status.Error(codes.Internal, err.Error())
	}

	if len(check.Group) == 0 {
		const reason = "No signal of the incident can be compared with a baseline."
		return &diagnosisv1.CheckRecoveryResponse{Recovery: diagnosisv1.Recovery_RECOVERY_UNKNOWN, Reason: reason}, nil
	}

	check.Since = in.GetStartTime().AsTime().UnixMilli()
	check.StableFor = in.GetStableFor().AsDuration()

	found := check.Run()
	out := report.RecoveryOf(found)

	if a.deps.Progress.IdleTime(name) > maxIdleTime {
		for _, s := range out.GetSignals() {
			s.Current = nil
			s.Recovery = diagnosisv1.Recovery_RECOVERY_UNKNOWN
		}

		const reason = "There is too little recent traffic or telemetry."

		return &diagnosisv1.CheckRecoveryResponse{Recovery: diagnosisv1.Recovery_RECOVERY_UNKNOWN, Reason: reason, Signals: out.GetSignals()}, nil
	}

	effectStart, effectEnd := in.GetEffectStartTime().AsTime().UnixMilli(), in.GetEffectEndTime().AsTime().UnixMilli()

	last, isUnrelated := check.Group.EndedOutside(effectStart, effectEnd)
	if found.State == incident.Recovered && effectEnd != 0 && isUnrelated {
		out.UnrelatedFallTime = timestamppb.New(time.UnixMilli(last))
	}

	return out, nil
}

// newCheck returns a check with the alerts of an incident and the firing alerts of the others.
func (a *Analyzer) newCheck(name string, record *diagnosisv1.IncidentRecord) (check incident.RecoveryCheck, err error) {
	check.Updated = record.GetGroup().GetUpdateTime()
	check.Now = max(check.Updated, a.deps.Progress.Judged(name))

	if check.Group, err = incident.DecodeGroup(record.GetGroup().GetAlerts()); err != nil {
		return check, err
	}

	check.Group = check.Group.WithoutOrigins(unaddressedOrigins(record.GetIncident()))

	others, err := a.deps.Store.Select(name, maxIncidents, func(e store.Entry) bool { return e.IsFiring && e.ID != record.GetIncident().GetId() })
	if err != nil {
		return check, fmt.Errorf("read the open incidents: %w", err)
	}

	for _, other := range others {
		alerts, err := incident.DecodeGroup(other.GetGroup().GetAlerts())
		if err != nil {
			return check, err
		}

		check.Others = slices.Concat(check.Others, alerts)
	}

	return check, nil
}

// unaddressedOrigins returns the origins of the faults that a fix of the cause need not end. A user may have named one of the other
// faults as the cause.
func unaddressedOrigins(i *diagnosisv1.Incident) []string {
	ids := slices.Clone(i.GetOtherOriginIds())

	if n := slices.Index(ids, i.GetFeedback().GetServiceId()); n >= 0 {
		ids[n] = report.FirstCause(i).GetServiceId()
	}

	return ids
}
