// Package evidenceapi implements the SeriesEvidenceService. It reads the metric store, so results
// do not depend on arrival order or restarts.
package evidenceapi

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/prometheus/common/model"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/storage/metricstore"
	"github.com/triflow/triflow/pkg/tenant"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	"github.com/triflow/triflow/services/anomaly/internal/anomalystore"
)

type server struct {
	evidencev1.UnimplementedSeriesEvidenceServiceServer
	store     *metricstore.Store
	anomalies *anomalystore.Store
}

// New returns a SeriesEvidenceService.
func New(store *metricstore.Store, anomalies *anomalystore.Store) evidencev1.SeriesEvidenceServiceServer {
	return &server{store: store, anomalies: anomalies}
}

func (srv *server) ReadSeries(ctx context.Context, in *evidencev1.ReadSeriesRequest) (*evidencev1.ReadSeriesResponse, error) {
	r := reader{server: srv, in: in, out: &evidencev1.ReadSeriesResponse{}}
	if err := r.readMetrics(ctx); err != nil {
		return nil, toStatus(err)
	}
	return r.out, nil
}

func (srv *server) ListMetrics(ctx context.Context, _ *evidencev1.ListMetricsRequest) (*evidencev1.ListMetricsResponse, error) {
	out := &evidencev1.ListMetricsResponse{}
	for _, d := range srv.store.Descriptors(ctx) {
		distribution := d.Type == model.MetricTypeHistogram || d.Type == model.MetricTypeSummary
		out.Metrics = append(out.Metrics, &evidencev1.Metric{
			Name: d.Name, Unit: d.Unit, Distribution: distribution, AttributeKeys: slices.Collect(maps.Keys(d.Labels)),
		})
	}
	return out, nil
}

func (srv *server) ListUpdates(ctx context.Context, in *evidencev1.ListUpdatesRequest) (*evidencev1.ListUpdatesResponse, error) {
	caller := tenant.FromContext(ctx)
	out := &evidencev1.ListUpdatesResponse{}
	var byTenant map[string]metricstore.UpdateLogs
	byTenant, out.Revision = srv.store.Updates()
	if !in.GetAllTenants() {
		byTenant = map[string]metricstore.UpdateLogs{caller: byTenant[caller]}
	}

	for name, logs := range byTenant {
		for source, log := range logs {
			for _, e := range log {
				if e.Revision > in.GetAfterRevision() {
					out.Updates = append(out.Updates, &evidencev1.Update{
						Tenant: name, Source: source, Range: &evidencev1.Range{Start: e.Start, End: e.End}, Revision: e.Revision,
					})
				}
			}
		}
	}
	return out, nil
}

func toStatus(err error) error {
	switch {
	case errors.Is(err, metricstore.ErrTooManyValues):
		return status.Error(codes.ResourceExhausted, err.Error()+"; narrow the time range")
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return status.FromContextError(err).Err()
	}
	return status.Error(codes.Unavailable, err.Error())
}
