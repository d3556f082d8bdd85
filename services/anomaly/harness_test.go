package anomaly

import (
	"cmp"
	"encoding/json"
	"fmt"
	"log/slog"
	"math"
	"net/url"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/common/model"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"
	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/internal/testing/clickhousetest"
	"github.com/triflow/triflow/internal/testing/incrementstest"
	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/eventtime/progress"
	"github.com/triflow/triflow/pkg/spanseries"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(stopsClickHouse{m}) }

// stopsClickHouse stops the test server before goroutines are checked.
type stopsClickHouse struct{ *testing.M }

func (m stopsClickHouse) Run() int {
	defer clickhousetest.Stop()
	return m.M.Run()
}

var begin = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// windowEnd returns the end of the nth window after begin. Tests measure time in windows.
func windowEnd(n int) time.Time { return begin.Add(time.Duration(n) * eventtime.Step) }

func windowOf(t *timestamppb.Timestamp) int { return int(t.AsTime().Sub(begin) / eventtime.Step) }

// harness runs a service with a manual clock and acts as ingestion, assembly and logs.
type harness struct {
	anomalyv1.AnomalyServiceServer
	series   anomalyv1.SeriesServiceServer
	evidence evidencev1.SeriesEvidenceServiceServer

	t     testing.TB
	s     *Service
	cfg   Config
	deps  Deps
	clock atomic.Int64 // since begin

	tenant      string // of the telemetry that is sent
	sequence    uint64
	spans, logs progress.Tracker
	backlog     *anomalyv1.ReportBacklogRequest
	templates   fakeLogs
	changes     atomic.Int64
}

func newHarness(t testing.TB, change func(*Config)) *harness {
	return newHarnessWithMeter(t, change, noop.Meter{})
}

func newHarnessWithMeter(t testing.TB, change func(*Config), meter metric.Meter) *harness {
	h := &harness{t: t, cfg: settings.Defaults[Config](), tenant: tenant.Default, backlog: &anomalyv1.ReportBacklogRequest{}}
	if change != nil {
		change(&h.cfg)
	}

	h.deps = Deps{
		Log: slog.New(slog.DiscardHandler), Meter: meter, Dir: t.TempDir(), Logs: &h.templates,
		Now:      func() time.Time { return begin.Add(time.Duration(h.clock.Load())) },
		OnChange: func(_, _ string) { h.changes.Add(1) },
	}
	h.open()
	t.Cleanup(func() {
		if h.s.Ready() == nil {
			require.NoError(t, h.s.close())
		}
	})
	return h
}

func (h *harness) open() {
	var err error
	h.s, err = New(h.cfg, h.deps)
	require.NoError(h.t, err)
	h.s.Register(h)
}

func (h *harness) RegisterService(_ *grpc.ServiceDesc, server any) {
	switch s := server.(type) {
	case anomalyv1.AnomalyServiceServer:
		h.AnomalyServiceServer = s
	case anomalyv1.SeriesServiceServer:
		h.series = s
	case evidencev1.SeriesEvidenceServiceServer:
		h.evidence = s
	}
}

// restart restarts all services after a pause.
func (h *harness) restart(pause time.Duration) {
	require.NoError(h.t, h.s.close())
	h.clock.Add(int64(pause))
	h.spans, h.logs = progress.Tracker{}, progress.Tracker{}
	h.backlog = &anomalyv1.ReportBacklogRequest{StartTime: timestamppb.New(h.deps.Now())}
	h.open()
}

// wait advances the clock, reports progress and evaluates. A backlog report takes two rounds.
func (h *harness) wait(d time.Duration) {
	h.clock.Add(int64(d))
	_, err := h.ReportBacklog(h.t.Context(), h.backlog)
	require.NoError(h.t, err)

	for range 2 {
		_, err = h.ReportProgress(h.t.Context(), h.spans.Report("assembly", handoffv1.Signal_SIGNAL_TRACES))
		require.NoError(h.t, err)
		_, err = h.ReportProgress(h.t.Context(), h.logs.Report("logs", handoffv1.Signal_SIGNAL_LOGS))
		require.NoError(h.t, err)
		h.s.monitor.ReportMetricProgress()
		require.NoError(h.t, h.s.evaluate(h.t.Context()))
	}
}

// live calls traffic at the end of each window in [from, to] and sends the result.
func (h *harness) live(from, to int, traffic func(window int) []load) {
	for n := from; n <= to; n++ {
		h.clock.Store(int64(windowEnd(n).Sub(begin)))
		h.send(traffic(n)...)
		h.wait(0)
	}
}

// replay sends the windows in [from, to] at once.
func (h *harness) replay(from, to int, traffic func(window int) []load) {
	var all []load
	for n := from; n <= to; n++ {
		all = append(all, traffic(n)...)
	}
	h.send(all...)
}

// load is the telemetry of one instance in one window: requests, calls if server is set, or log
// records if severity is set.
type load struct {
	window                              int
	service, instance, server, severity string
	template                            string  // defaults to t1
	ok, failed                          float64 // as received
	weight                              float64 // adjusted count; defaults to 1
}

func (l load) series() (out []*anomalyv1.IncrementSeries) {
	add := func(name string, count float64, labels map[string]string) *anomalyv1.Increment {
		inc := &anomalyv1.Increment{Time: windowEnd(l.window).UnixMilli(), Count: count}
		if count > 0 {
			out = append(out, &anomalyv1.IncrementSeries{Name: name, Labels: labels, Increments: []*anomalyv1.Increment{inc}})
		}
		return inc
	}
	if l.severity != "" {
		add("triflow_log_records_total", l.ok, map[string]string{spanseries.Service: l.service, "template_id": cmp.Or(l.template, "t1"), "severity": l.severity})
		return out
	}

	w := cmp.Or(l.weight, 1)
	add(spanseries.RequestVariance, (l.ok+l.failed)*w*(w-1), map[string]string{spanseries.Service: l.service})

	for i, count := range []float64{l.ok * w, l.failed * w} {
		name, labels := spanseries.InstanceRequests, map[string]string{spanseries.Service: l.service}
		if l.server != "" {
			name, labels = spanseries.EdgeClient, map[string]string{spanseries.Client: l.service, spanseries.Server: l.server}
		}
		if i == 1 {
			labels[spanseries.Failed] = spanseries.True
		}

		add(name, count, labels).Distribution = &anomalyv1.Distribution{Sum: count * math.Exp2(-5), BucketIndexes: []int32{-5 << spanseries.Schema}, BucketCounts: []float64{count}}
	}
	return out
}

func (h *harness) send(loads ...load) {
	if len(loads) == 0 {
		return
	}
	h.sequence++
	in := &anomalyv1.AddIncrementsRequest{Source: "test", Sequence: h.sequence}
	for _, l := range loads {
		tracker, batch := &h.spans, progress.NewBatch(h.tenant, h.deps.Now())
		if l.severity != "" {
			tracker = &h.logs
		}
		batch.Sender(l.service, l.instance).Observe(uint64(windowEnd(l.window).UnixNano()))
		tracker.Accept(batch)
		tracker.Release(batch)

		in.Series = append(in.Series, incrementstest.Encode(l.series())...)
	}

	_, err := h.series.AddIncrements(tenant.NewContext(h.t.Context(), h.tenant), in)
	require.NoError(h.t, err)
}

// failing returns traffic of which half fails in the windows [from, to].
func failing(service string, from, to int) func(window int) []load {
	return func(n int) []load {
		l := load{window: n, service: service, ok: float64(200 + n%7)}
		if from <= n && n <= to {
			l.ok, l.failed = l.ok-100, 100
		}
		return []load{l}
	}
}

func healthy(service string) func(window int) []load { return failing(service, 1, 0) }

func (h *harness) list(in *anomalyv1.ListAnomaliesRequest) *anomalyv1.ListAnomaliesResponse {
	out, err := h.ListAnomalies(tenant.NewContext(h.t.Context(), h.tenant), in)
	require.NoError(h.t, err)
	return out
}

// anomalies returns all anomalies as "service series start-end", sorted.
func (h *harness) anomalies() (out []string) {
	for _, a := range h.list(&anomalyv1.ListAnomaliesRequest{}).GetAnomalies() {
		text := fmt.Sprintf("%s %s %d-", a.GetServiceId(), a.GetSeries().GetName(), windowOf(a.GetStartTime()))
		if a.GetEndTime() != nil {
			text += fmt.Sprint(windowOf(a.GetEndTime()))
		}
		if a.GetKind() == anomalyv1.AnomalyKind_ANOMALY_KIND_ABSENCE {
			text += " absent"
		}

		out = append(out, text)
	}
	slices.Sort(out)
	return out
}

func (h *harness) unevaluated() map[string]uint64 { return h.ledger().GetUnevaluated() }

func (h *harness) ledger() *anomalyv1.GetLedgerResponse {
	got, err := h.series.GetLedger(tenant.NewContext(h.t.Context(), h.tenant), &anomalyv1.GetLedgerRequest{})
	require.NoError(h.t, err)
	return got
}

// prometheus calls an endpoint of the Prometheus API, decodes its data and returns its warnings.
func (h *harness) prometheus(endpoint string, parameters url.Values, data any) (warnings []string) {
	in := &anomalyv1.QueryPrometheusRequest{Endpoint: endpoint, Parameters: parameters.Encode()}
	out, err := h.series.QueryPrometheus(tenant.NewContext(h.t.Context(), h.tenant), in)
	require.NoError(h.t, err, parameters)
	require.NoError(h.t, json.Unmarshal(out.GetData(), data), parameters)
	return out.GetWarnings()
}

// promQL evaluates an instant query that returns a vector or a matrix.
func (h *harness) promQL(query string, at time.Time) (matrix model.Matrix, warnings []string) {
	var data struct {
		ResultType model.ValueType
		Result     json.RawMessage
	}
	warnings = h.prometheus("query", url.Values{"query": {query}, "time": {at.Format(time.RFC3339Nano)}}, &data)
	if data.ResultType == model.ValMatrix {
		require.NoError(h.t, json.Unmarshal(data.Result, &matrix))
		return matrix, warnings
	}
	var vector model.Vector
	require.NoError(h.t, json.Unmarshal(data.Result, &vector))

	for _, s := range vector {
		stream := &model.SampleStream{Metric: s.Metric}
		if s.Histogram != nil {
			stream.Histograms = []model.SampleHistogramPair{{Timestamp: s.Timestamp, Histogram: s.Histogram}}
		} else {
			stream.Values = []model.SamplePair{{Timestamp: s.Timestamp, Value: s.Value}}
		}

		matrix = append(matrix, stream)
	}
	return matrix, warnings
}

// valuesOf returns the values of the only series of a result.
func (h *harness) valuesOf(matrix model.Matrix) (values []float64) {
	require.Len(h.t, matrix, 1)

	for _, p := range matrix[0].Values {
		values = append(values, float64(p.Value))
	}
	return values
}
