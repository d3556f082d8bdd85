package source

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/recovery"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/analysis"
	"github.com/triflow/triflow/services/diagnosis/internal/history"
	"github.com/triflow/triflow/services/diagnosis/internal/lifecycle"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

// maxConcurrent limits the stored incidents that a diagnosis lists.
const maxConcurrent = 200

// Analyzer implements api.Analyzer and alerts.Analyzer with snapshots.
type Analyzer struct {
	*Source
	Now      func() time.Time
	IdleTime func(tenant string) time.Duration
}

// Diagnose implements api.Analyzer.
func (a Analyzer) Diagnose(ctx context.Context, r evidence.Range, service string) (out *diagnosisv1.DiagnoseResponse, err error) {
	if out, err := a.diagnoseFromIncidents(ctx, r, service); out != nil || err != nil {
		return out, err
	}

	err = a.AdHoc(ctx, r, service, func(input analysis.Input) (err error) {
		out, err = input.Diagnose(r, service)
		return err
	})
	if errors.Is(err, analysis.ErrUnknownService) {
		return nil, status.Error(codes.NotFound, err.Error())
	}
	return out, err
}

// Survey implements alerts.Analyzer.
func (a Analyzer) Survey(ctx context.Context, r evidence.Range) (entities []evidence.Entity, found *diagnosisv1.DiagnoseResponse, err error) {
	err = a.AdHoc(ctx, r, "", func(in analysis.Input) (err error) {
		entities = in.Snapshot.Entities
		found, err = in.Diagnose(r, "")

		return err
	})

	return entities, found, err
}

// CheckRecovery implements api.Analyzer.
func (a Analyzer) CheckRecovery(ctx context.Context, record *diagnosisv1.IncidentRecord, in *diagnosisv1.CheckRecoveryRequest) (out *diagnosisv1.CheckRecoveryResponse, err error) {
	name, stableFor := tenant.FromContext(ctx), in.GetStableFor().AsDuration()

	shared := sharedEntities(record.GetIncident(), a.deps.Store.View(name))
	check := recovery.Input{
		Window: lifecycle.Known(record).Window, Subjects: ownSubjects(record, shared), Shared: shared,
		Cause: report.FirstCause(record.GetIncident()).GetServiceId(),
		Since: evidence.TimeOf(in.GetStartTime().AsTime()), StableFor: stableFor, Idle: a.IdleTime(name),
	}
	if in.GetEffectStartTime() != nil {
		check.Effect = evidence.Range{Start: evidence.TimeOf(in.GetEffectStartTime().AsTime()), End: evidence.TimeOf(in.GetEffectEndTime().AsTime())}
	}

	err = a.Latest(ctx, record, stableFor, a.Now(), func(s *evidence.Snapshot) error {
		if s.Partial {
			return status.Error(codes.Unavailable, "traces or logs are unavailable")
		}

		check.Snapshot = s
		out = report.Recovery(recovery.Check(check))
		return nil
	})
	return out, err
}

// ExportRange implements api.Analyzer.
func (a Analyzer) ExportRange(ctx context.Context, r evidence.Range) (bundle []byte, err error) {
	err = a.AdHoc(ctx, r, "", func(input analysis.Input) (err error) {
		// The bundle must have the facts that its incidents are ranked by.
		if _, err := input.Report(); err != nil {
			return err
		}

		bundle, err = input.Masked().Encode()

		return err
	})

	return bundle, err
}

// ExportIncident implements api.Analyzer.
func (Analyzer) ExportIncident(record *diagnosisv1.IncidentRecord, stored []byte) ([]byte, error) {
	id := record.GetIncident().GetId()

	in, err := analysis.Decode(stored)
	if err != nil {
		return nil, fmt.Errorf("stored bundle of incident %s is corrupt; export its time range instead: %w", id, err)
	}

	i := record.GetIncident()

	difference, err := proto.Marshal(i.GetDifference())
	if err != nil {
		return nil, fmt.Errorf("encode the facts of incident %s: %w", id, err)
	}

	in.Subject = &analysis.Subject{ID: id, Start: report.Fault(i).Start, Cause: report.FirstCause(i).GetServiceId(), Difference: difference}

	return in.Masked().Encode()
}

// diagnoseFromIncidents returns the diagnosis of the most severe open incident that covers a service
// and a range, with the other incidents of the range as concurrent faults. It returns nil if there is
// no such incident.
func (a Analyzer) diagnoseFromIncidents(ctx context.Context, r evidence.Range, service string) (*diagnosisv1.DiagnoseResponse, error) {
	if service == "" {
		return nil, nil
	}

	records, err := a.deps.Store.Select(tenant.FromContext(ctx), maxConcurrent, func(e store.Entry) bool {
		return e.Cause != "" && e.Window.Fault.Overlaps(r)
	})
	if err != nil {
		return nil, status.Error(codes.Internal, err.Error())
	}

	var incidents []*diagnosisv1.Incident
	var answer *diagnosisv1.Incident
	precedents := a.deps.Store.View(tenant.FromContext(ctx)).Precedents()

	for _, record := range records {
		i := report.Public(record)
		history.Apply(i, record, precedents) // an earlier correction lowers the verdict
		incidents = append(incidents, i)

		isMostSevere := answer == nil || i.GetSeverity() > answer.GetSeverity()
		if isMostSevere && covers(i, r, service) {
			answer = i
		}
	}
	if answer == nil {
		return nil, nil
	}

	return report.WithConcurrent(answer, incidents), nil
}

// covers reports whether an incident that overlaps r is open and affects a service. A range that starts
// before the incident must include its latest symptom, because it may concern an earlier problem.
func covers(i *diagnosisv1.Incident, r evidence.Range, service string) bool {
	fault := report.Fault(i)
	isEarlier := r.Start < fault.Start && r.End < fault.End
	if isEarlier || !report.IsOpen(i) {
		return false
	}
	return slices.ContainsFunc(i.GetServiceIds(), func(id string) bool { return entity.MatchService(service, id) })
}

// sharedEntities returns the entities that ongoing faults of other entities affect during an incident.
func sharedEntities(incident *diagnosisv1.Incident, view store.View) (shared []string) {
	cause, start := report.FirstCause(incident).GetServiceId(), report.Fault(incident).Start
	for _, e := range view.Entries {
		if e.Ongoing && e.Window.Fault.End > start && e.Cause != cause {
			shared = append(shared, e.Services...)
		}
	}
	return shared
}

// ownSubjects returns the signals of an incident, without those of shared callers.
func ownSubjects(record *diagnosisv1.IncidentRecord, shared []string) (subjects []recovery.Subject) {
	cause := report.FirstCause(record.GetIncident()).GetServiceId()
	for _, s := range record.GetSignals() {
		involvesCause := s.GetEntity() == cause || s.GetPeer() == cause || s.GetHarm() != ""
		if cause == "" || involvesCause || !slices.Contains(shared, s.GetEntity()) {
			subjects = append(subjects, recovery.Subject{
				Kind: fact.Symptom(s.GetKind()), Entity: s.GetEntity(), Peer: s.GetPeer(), Harm: harm.Kind(s.GetHarm()), Operation: s.GetOperation(),
			})
		}
	}
	return subjects
}
