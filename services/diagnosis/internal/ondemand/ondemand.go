// Package ondemand answers the questions of users and plans from the stored incidents and the facts.
package ondemand

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/cause"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/explain"
	"github.com/triflow/triflow/services/diagnosis/internal/facts"
	"github.com/triflow/triflow/services/diagnosis/internal/history"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

// maxIncidents limits the stored incidents that one request reads. The latest are used.
const maxIncidents = 200

// Explainer is implemented by explain.Explainer.
type Explainer interface {
	ExplainRange(ctx context.Context, r evidence.Range, services []string, m cause.Model) (*explain.Result, error)
	Scene(context.Context, evidence.Range) (*evidence.Snapshot, error)
}

// Progress is implemented by follow.Follower.
type Progress interface {
	Judged(tenant string) int64
	IdleTime(tenant string) time.Duration
}

// Deps holds the dependencies of an Analyzer.
type Deps struct {
	Series    evidencev1.SeriesEvidenceServiceClient
	Traces    evidencev1.TraceEvidenceServiceClient
	Explainer Explainer
	Progress  Progress
	Store     *store.Store
	Knowledge *knowledge.Base
}

// Analyzer is safe for concurrent use. Its methods are scoped to the tenant of their context.
type Analyzer struct{ deps Deps }

// New returns an Analyzer.
func New(deps Deps) *Analyzer { return &Analyzer{deps: deps} }

// Extent returns the range from the first to the latest stored telemetry. It is zero if there is none.
func (a *Analyzer) Extent(ctx context.Context) (extent evidence.Range, err error) {
	out, err := a.deps.Series.ListUpdates(ctx, &evidencev1.ListUpdatesRequest{})
	if err != nil {
		return extent, fmt.Errorf("list updates: %w", err)
	}

	for _, u := range out.GetUpdates() {
		start := evidence.Time(u.GetRange().GetStart())

		extent.Start = min(cmp.Or(extent.Start, start), start)
		extent.End = max(extent.End, evidence.Time(u.GetRange().GetEnd()))
	}

	return extent, nil
}

// Diagnose returns the most severe stored incident that affects a service in a range, or else ranks the facts of that range.
// service may be empty. The error is NOT_FOUND if the service has no telemetry.
func (a *Analyzer) Diagnose(ctx context.Context, r evidence.Range, service string) (*diagnosisv1.DiagnoseResponse, error) {
	incidents, err := a.incidentsIn(ctx, r)
	if err != nil {
		return nil, err
	}

	if out := report.SelectDiagnosis(incidents, r, service); out != nil {
		return out, nil
	}

	found, err := a.explain(ctx, r, service)
	if err != nil {
		return nil, err
	}

	isService := func(id string) bool { return entity.MatchService(service, id) }

	if service != "" && !slices.ContainsFunc(found.Scene.Entities, func(e evidence.Entity) bool { return isService(e.ID) }) {
		return nil, status.Errorf(codes.NotFound, "service %q: no telemetry in or before the time range", service)
	}

	out := responseOf(found)

	if c := report.FirstCause(out.GetDiagnosis()); c != nil && !isService(c.GetServiceId()) && !slices.ContainsFunc(c.GetAffectedServiceIds(), isService) {
		out.Diagnosis.Title = fmt.Sprintf("No effect on %s was found. Elsewhere: %s", entity.ServiceName(service), out.GetDiagnosis().GetTitle())
	}

	return out, nil
}

// Entities returns the entities that have telemetry in a range, or that others call in it.
func (a *Analyzer) Entities(ctx context.Context, r evidence.Range) ([]evidence.Entity, error) {
	scene, err := a.deps.Explainer.Scene(ctx, r)
	if err != nil {
		return nil, err
	}

	return scene.Entities, nil
}

func (a *Analyzer) explain(ctx context.Context, r evidence.Range, service string) (*explain.Result, error) {
	model := a.deps.Store.View(tenant.FromContext(ctx)).Model(a.deps.Knowledge)

	found, err := a.deps.Explainer.ExplainRange(ctx, r, facts.ListOf(service), model)
	if err != nil {
		return nil, status.Convert(err).Err()
	}

	// The comparison may have shortened the range.
	found.Diagnosis.Window.Fault = r

	return found, nil
}

func responseOf(found *explain.Result) *diagnosisv1.DiagnoseResponse {
	out := &diagnosisv1.DiagnoseResponse{Diagnosis: report.Diagnosis(found.Scene, found.Diagnosis)}

	if d := found.Diagnosis; len(d.Causes) == 0 && len(d.Window.Baseline) == 0 {
		out.Diagnosis.Title = incidentreport.NoBaselineTitle
	}

	return out
}

// recordsIn returns the stored incidents that overlap a range, latest first.
func (a *Analyzer) recordsIn(ctx context.Context, r evidence.Range) ([]*diagnosisv1.IncidentRecord, error) {
	records, err := a.deps.Store.Select(tenant.FromContext(ctx), maxIncidents, func(e store.Entry) bool { return e.Fault.Overlaps(r) })
	if err != nil {
		return nil, status.Error(codes.Internal, err.Error())
	}

	return records, nil
}

// incidentsIn is like recordsIn, but returns the incidents as users see them.
func (a *Analyzer) incidentsIn(ctx context.Context, r evidence.Range) (incidents []*diagnosisv1.Incident, err error) {
	records, err := a.recordsIn(ctx, r)
	precedents := a.deps.Store.View(tenant.FromContext(ctx)).Precedents()

	for _, record := range records {
		i := report.Public(record)
		history.Apply(i, record, precedents) // an earlier correction lowers the verdict

		incidents = append(incidents, i)
	}

	return incidents, err
}
