package diagnosis

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// harness runs a service with a manual clock and fakes its three peer services.
type harness struct {
	*testing.T
	dir   string
	cfg   Config
	now   time.Time
	clock time.Time // the wall clock, if it differs from the watermark in now
	s     *Service

	down        error // if set, returned by every peer
	anomalies   map[string]*anomalyv1.Anomaly
	graph       *assemblyv1.GetGraphResponse
	traces      []*assemblyv1.TraceSummary
	templates   []*logsv1.LogTemplate
	changed     []string          // IDs passed to OnChange
	unmonitored map[string]string // reasons by service ID
}

// newHarness returns a harness with the service graph front → shop → store.
func newHarness(t *testing.T) *harness {
	h := &harness{
		T: t, dir: t.TempDir(), cfg: settings.Defaults[Config](), now: time.Unix(1_800_000_000, 0).UTC(),
		anomalies: map[string]*anomalyv1.Anomaly{}, graph: &assemblyv1.GetGraphResponse{},
	}
	for _, name := range []string{"front", "shop", "store"} {
		h.graph.Services = append(h.graph.Services, &assemblyv1.Service{
			Id: name, Name: name, Kind: assemblyv1.NodeKind_NODE_KIND_SERVICE, Red: &assemblyv1.Red{Requests: 1000},
		})
	}
	for _, e := range [][2]string{{"front", "shop"}, {"shop", "store"}} {
		h.graph.Edges = append(h.graph.Edges, &assemblyv1.Edge{ClientId: e[0], ServerId: e[1], Red: &assemblyv1.Red{Requests: 1000}})
	}
	return h
}

// open starts or restarts the service.
func (h *harness) open() *Service {
	h.Helper()
	if h.s != nil {
		require.NoError(h, h.s.table.Close())
	}
	s, err := New(h.cfg, Deps{
		Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{}, Now: func() time.Time { return cmp.Or(h.clock, h.now) }, Dir: h.dir,
		Anomaly: h, Assembly: h, Logs: h,
		OnChange: func(_, _, id string) { h.changed = append(h.changed, id) },
	})
	require.NoError(h, err)
	if h.s == nil {
		h.Cleanup(func() {
			if h.s != nil {
				require.NoError(h, h.s.table.Close())
			}
		})
	}
	h.s = s
	return s
}

// advance moves the clock forward by d, polling every second and extending open anomalies.
func (h *harness) advance(d time.Duration) {
	h.Helper()
	for range int(d / time.Second) {
		h.tick()
		require.NoError(h, h.s.monitor.Poll(h.Context()))
	}
}

func (h *harness) tick() {
	h.now = h.now.Add(time.Second)
	for _, a := range h.anomalies {
		if a.GetEndTime() == nil {
			a.LastTime = timestamppb.New(a.GetLastTime().AsTime().Add(time.Second))
		}
	}
}

// openAnomaly opens an upward anomaly on the series "name service" or "name client>server".
func (h *harness) openAnomaly(series string, score, expected, value float64) *anomalyv1.Anomaly {
	name, subject, _ := strings.Cut(series, " ")
	labels := map[string]string{"service": entity.ServiceName(subject), "service_id": subject}
	service := subject
	if client, server, edge := strings.Cut(subject, ">"); edge {
		labels, service = map[string]string{"client": client, "server": server}, server
	}
	a := &anomalyv1.Anomaly{
		Id: fmt.Sprintf("%s %s", h.now.Format("150405"), series), Series: &anomalyv1.Series{Name: name, Labels: labels}, Service: entity.ServiceName(service), ServiceId: service,
		Direction: anomalyv1.Direction_DIRECTION_UP, Score: score, Value: value, Expected: expected, Confidence: 0.9,
		StartTime: timestamppb.New(h.now), LastTime: timestamppb.New(h.now), DetectTime: timestamppb.New(h.now),
		Peaks: []*anomalyv1.Peak{{Time: timestamppb.New(h.now), Score: score, Value: value, Expected: expected}},
	}
	h.anomalies[a.GetId()] = a
	return a
}

func (h *harness) endAnomalies() {
	for _, a := range h.anomalies {
		if a.GetEndTime() == nil {
			a.EndTime, a.EndDetectTime = a.GetLastTime(), a.GetLastTime()
		}
	}
}

// storeSlow opens the anomalies caused by a slow store.
func (h *harness) storeSlow() {
	h.openAnomaly("service.self_time.p90 store", 29, 0.005, 0.4)
	h.openAnomaly("service.latency.p90 store", 29, 0.005, 0.4)
	h.openAnomaly("edge.latency.p90 shop>store", 28, 0.006, 0.4)
	h.openAnomaly("service.latency.p90 shop", 20, 0.02, 0.42)
	h.openAnomaly("edge.latency.p90 front>shop", 20, 0.02, 0.42)
	h.openAnomaly("service.latency.p90 front", 18, 0.03, 0.43)
}

// incidents returns all incidents with their details, newest first.
func (h *harness) incidents() (out []*diagnosisv1.Incident) {
	h.Helper()
	v := h.s.server
	list, err := v.ListIncidents(h.Context(), &diagnosisv1.ListIncidentsRequest{})
	require.NoError(h, err)
	for _, row := range list.GetIncidents() {
		one, err := v.GetIncident(h.Context(), &diagnosisv1.GetIncidentRequest{Id: row.GetId()})
		require.NoError(h, err)
		out = append(out, one.GetIncident())
	}
	return out
}

func (h *harness) ListAnomalies(ctx context.Context, in *anomalyv1.ListAnomaliesRequest, _ ...grpc.CallOption) (*anomalyv1.ListAnomaliesResponse, error) {
	if tenant.FromContext(ctx) != tenant.Default {
		return nil, h.down
	}
	out := &anomalyv1.ListAnomaliesResponse{}
	for _, a := range h.anomalies {
		if a.GetEndTime() == nil || !a.GetEndTime().AsTime().Before(in.GetStartTime().AsTime()) {
			out.Anomalies = append(out.Anomalies, proto.CloneOf(a))
		}
	}
	return out, h.down
}

// ListWatermarks also lists a tenant that has no anomalies.
func (h *harness) ListWatermarks(context.Context, *anomalyv1.ListWatermarksRequest, ...grpc.CallOption) (*anomalyv1.ListWatermarksResponse, error) {
	at := timestamppb.New(h.now)
	return &anomalyv1.ListWatermarksResponse{Watermarks: []*anomalyv1.Watermark{{Tenant: tenant.Default, Time: at}, {Tenant: "other", Time: at}}}, nil
}

func (h *harness) ListCoverage(context.Context, *anomalyv1.ListCoverageRequest, ...grpc.CallOption) (*anomalyv1.ListCoverageResponse, error) {
	if h.down != nil {
		return nil, h.down
	}
	out := &anomalyv1.ListCoverageResponse{}
	for _, n := range h.graph.GetServices() {
		out.Services = append(out.Services, &anomalyv1.Coverage{ServiceId: n.GetId(), UnmonitoredReason: h.unmonitored[n.GetId()]})
	}
	return out, nil
}

// QuerySeries returns a point every 5 s for each service and edge.
func (h *harness) QuerySeries(_ context.Context, in *anomalyv1.QuerySeriesRequest, _ ...grpc.CallOption) (*anomalyv1.QuerySeriesResponse, error) {
	out := &anomalyv1.QuerySeriesResponse{}
	add := func(labels map[string]string) {
		row := &anomalyv1.SeriesPoints{Series: &anomalyv1.Series{Name: in.GetName(), Labels: labels}}
		for at := in.GetStartTime().AsTime(); at.Before(in.GetEndTime().AsTime()); at = at.Add(5 * time.Second) {
			row.Times = append(row.Times, timestamppb.New(at))
		}
		out.Series = append(out.Series, row)
	}
	for _, n := range h.graph.GetServices() {
		if strings.HasPrefix(in.GetName(), "service.") {
			add(map[string]string{"service": n.GetId()})
		}
	}
	for _, e := range h.graph.GetEdges() {
		if strings.HasPrefix(in.GetName(), "edge.") {
			add(map[string]string{"client": e.GetClientId(), "server": e.GetServerId()})
		}
	}
	return out, h.down
}

func (h *harness) GetGraph(context.Context, *assemblyv1.GetGraphRequest, ...grpc.CallOption) (*assemblyv1.GetGraphResponse, error) {
	if h.down != nil {
		return nil, h.down
	}
	return proto.CloneOf(h.graph), nil
}

func (h *harness) SearchTraces(_ context.Context, in *assemblyv1.SearchTracesRequest, _ ...grpc.CallOption) (*assemblyv1.SearchTracesResponse, error) {
	out := &assemblyv1.SearchTracesResponse{}
	for _, t := range h.traces {
		if slices.Contains(t.GetServices(), entity.ServiceName(in.GetService())) && t.GetDuration().AsDuration() >= in.GetMinDuration().AsDuration() &&
			(in.GetStatus() == 0 || t.GetErrorCount() > 0) {
			out.Traces = append(out.Traces, proto.CloneOf(t))
		}
	}
	return out, h.down
}

func (h *harness) ListTemplates(_ context.Context, in *logsv1.ListTemplatesRequest, _ ...grpc.CallOption) (*logsv1.ListTemplatesResponse, error) {
	out := &logsv1.ListTemplatesResponse{}
	for _, t := range h.templates {
		if entity.MatchService(in.GetService(), t.GetService()) {
			out.Templates = append(out.Templates, t)
		}
	}
	return out, h.down
}

func trace(id string, took time.Duration, services ...string) *assemblyv1.TraceSummary {
	return &assemblyv1.TraceSummary{
		TraceId: strings.Repeat(id, 32), RootService: services[0], RootOperation: "GET /", Duration: durationpb.New(took), Services: services,
	}
}
