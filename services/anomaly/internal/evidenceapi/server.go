// Package evidenceapi implements the SeriesEvidenceService. It reads the metric store, so results
// do not depend on arrival order or restarts.
package evidenceapi

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/prometheus/common/model"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	"github.com/triflow/triflow/pkg/tenant"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	"github.com/triflow/triflow/services/anomaly/internal/anomalystore"
	"github.com/triflow/triflow/services/anomaly/internal/monitor"
)

// RecordFunc records a report of stored traces.
type RecordFunc func(context.Context, *evidencev1.ReportStoredTracesRequest) error

type server struct {
	evidencev1.UnimplementedSeriesEvidenceServiceServer
	store     *metricstore.Store
	monitor   *monitor.Monitor
	anomalies *anomalystore.Store
	record    RecordFunc
}

// New returns a SeriesEvidenceService.
func New(store *metricstore.Store, m *monitor.Monitor, anomalies *anomalystore.Store, record RecordFunc) evidencev1.SeriesEvidenceServiceServer {
	return &server{store: store, monitor: m, anomalies: anomalies, record: record}
}

// reader holds the state of one call to ReadSeries.
type reader struct {
	*server
	in  *evidencev1.ReadSeriesRequest
	out *evidencev1.ReadSeriesResponse
	// Points in (start, end] are returned, and earlier ones if history is set.
	start, end int64
	history    bool
	// preferred has the services of the request.
	preferred map[string]bool
}

func (srv *server) ReadSeries(ctx context.Context, in *evidencev1.ReadSeriesRequest) (*evidencev1.ReadSeriesResponse, error) {
	if in.GetOmitConstant() && in.GetHistory() {
		return nil, rpc.InvalidArgument("omit_constant", "must not be set with history")
	}

	r := reader{
		server: srv, in: in, out: &evidencev1.ReadSeriesResponse{},
		start: in.GetRange().GetStart(), end: in.GetRange().GetEnd(), history: in.GetHistory(), preferred: setOf(in.GetServices()),
	}

	var err error
	switch in.GetSource() {
	case evidencev1.Source_SOURCE_SPANS:
		err = r.readSpans(ctx)
	case evidencev1.Source_SOURCE_LOGS:
		err = r.readLogs(ctx)
	case evidencev1.Source_SOURCE_METRICS:
		err = r.readMetrics(ctx)
	default:
		return nil, rpc.InvalidArgument("source", fmt.Sprintf("must be spans, metrics or logs, got %v", in.GetSource()))
	}
	if err != nil {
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
	// The watermark is read first, so that the updates include all data before it.
	out := &evidencev1.ListUpdatesResponse{Watermark: srv.monitor.Watermarks()[caller] / int64(time.Millisecond)}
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

func (srv *server) ReportStoredTraces(ctx context.Context, in *evidencev1.ReportStoredTracesRequest) (*evidencev1.ReportStoredTracesResponse, error) {
	if err := srv.record(ctx, in); err != nil {
		return nil, toStatus(err)
	}
	return &evidencev1.ReportStoredTracesResponse{}, nil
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

func setOf(ids []string) map[string]bool {
	set := make(map[string]bool, len(ids))

	for _, id := range ids {
		if id != "" {
			set[id] = true
		}
	}
	return set
}
