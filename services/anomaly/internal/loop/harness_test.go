package loop

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/collector/pdata/pcommon"
	"go.opentelemetry.io/collector/pdata/pmetric"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"
	"google.golang.org/grpc"

	"github.com/triflow/triflow/internal/testing/incrementstest"
	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp/metricdata/metricdatatest"
	"github.com/triflow/triflow/pkg/storage/format"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	"github.com/triflow/triflow/pkg/summary"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	"github.com/triflow/triflow/services/anomaly/internal/watermark"
)

// Tests give times as durations since begin.
var begin = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func millis(at time.Duration) int64 { return begin.Add(at).UnixMilli() }

// system runs a Server on a real metric store with a manual clock. It acts as the writers and as the reader.
type system struct {
	*Server
	t           *testing.T
	store       *metricstore.Store
	checkpoints checkpoints
	events      eventLog

	now time.Duration
	// lag is the time by which the telemetry is behind the clock, of which it has waited for backlog in Triflow.
	lag, backlog time.Duration
	judged       counter

	sequence uint64
	tenants  map[string]*client
}

// client holds the state of the writer and of the reader of one tenant.
type client struct {
	*system
	name        string
	accumulator summary.Accumulator
	series      map[summary.Key]*summary.Series

	request evidencev1.ReadAlertsRequest
	updates []received
}

type received struct {
	*alert.Update
	isLive           bool
	delay            time.Duration
	backfillSequence uint64
}

type checkpoints map[string][]byte

func (c checkpoints) LoopCheckpoint(tenant string) ([]byte, error) { return c[tenant], nil }

func (c checkpoints) SaveLoopCheckpoint(tenant string, state []byte) error {
	c[tenant] = state
	return nil
}

type counter struct {
	noop.Int64Counter
	total int64
}

func (c *counter) Add(_ context.Context, n int64, _ ...metric.AddOption) { c.total += n }

// eventLog implements EventsClient.
type eventLog struct {
	events []*evidencev1.KubernetesEvent
	err    error
	calls  int
}

func (l *eventLog) ListKubernetesEvents(
	_ context.Context, in *evidencev1.ListKubernetesEventsRequest, _ ...grpc.CallOption,
) (*evidencev1.ListKubernetesEventsResponse, error) {
	l.calls++

	out := &evidencev1.ListKubernetesEventsResponse{}

	for _, e := range l.events {
		if in.GetRange().GetStart() < e.GetTime() && e.GetTime() <= in.GetRange().GetEnd() {
			out.Events = append(out.Events, e)
		}
	}

	return out, l.err
}

// newSystem returns the client of the default tenant of a new system.
func newSystem(t *testing.T) *client {
	t.Parallel()

	s := &system{t: t, checkpoints: checkpoints{}, tenants: map[string]*client{}}

	store, err := metricstore.Open(metricstore.Options{
		Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler), Retention: 100 * 24 * time.Hour, MaxBytes: 1 << 30, MaxSeries: 1000,
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, store.Close()) })

	s.store = store
	s.start()

	return s.tenant(tenant.Default)
}

// start replaces the server without closing it, as a crash does.
func (s *system) start() {
	s.Server = NewServer(Deps{
		Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{}, Store: s.store, Checkpoints: s.checkpoints, Events: &s.events,
		Now: func() time.Time { return begin.Add(s.now) }, Watermarks: s.watermarks,
	})
	s.Server.judged = &s.judged
}

func (s *system) watermarks() watermark.Watermarks {
	w := watermark.Watermarks{Tenants: map[string]int64{}, Backlogs: map[handoffv1.Signal]time.Duration{handoffv1.Signal_SIGNAL_TRACES: s.backlog}}
	for name := range s.tenants {
		w.Tenants[name] = begin.Add(s.now-s.lag).UnixNano() - watermark.Grace
	}

	return w
}

func (s *system) tenant(name string) *client {
	if s.tenants[name] == nil {
		s.tenants[name] = &client{system: s, name: name, series: map[summary.Key]*summary.Series{}}
		s.tenants[name].request.Format = format.Current
	}

	return s.tenants[name]
}

func (c *client) context() context.Context {
	return metricstore.WithWriteTime(tenant.NewContext(c.t.Context(), c.name), begin.Add(c.now))
}

// run advances the clock to a time. In each window, it calls send with the end of that window, and then reads all updates.
func (c *client) run(until time.Duration, send func(at time.Duration)) {
	for c.now < until {
		c.now += eventtime.Step

		if send != nil {
			send(c.now)
		}

		c.follow()
	}
}

// follow reads and acknowledges the updates of all tenants.
func (s *system) follow() {
	for isDue := true; isDue; {
		out, err := s.ListLoops(s.t.Context(), &evidencev1.ListLoopsRequest{})
		require.NoError(s.t, err)

		isDue = false

		for _, l := range out.GetLoops() {
			if l.GetDue() {
				c := s.tenant(l.GetTenant())
				judged, updates := s.judged.total, c.read()
				c.acknowledge(updates)

				// A loop is also due while it waits for the rest of a backfill.
				isDue = isDue || len(updates) > 0 || s.judged.total > judged || l.GetJudged() != c.loopOf(c.name).status.Load().judged
			}
		}
	}
}

func (c *client) read() (updates []received) {
	out, err := c.ReadAlerts(c.context(), &c.request)
	require.NoError(c.t, err)

	for _, u := range out.GetUpdates() {
		decoded, err := alert.DecodeUpdate(u.GetData())
		require.NoError(c.t, err)

		updates = append(updates, received{
			Update: decoded, isLive: u.GetLive(), delay: time.Duration(u.GetDelay()) * time.Millisecond, backfillSequence: u.GetBackfillSequence(),
		})
	}

	return updates
}

func (c *client) acknowledge(updates []received) {
	for _, u := range updates {
		if u.backfillSequence != 0 {
			require.Equal(c.t, c.request.GetAfterBackfill()+1, u.backfillSequence)
			c.request.AfterBackfill++
		} else {
			require.Greater(c.t, u.Time, c.request.GetAfter())
			c.request.After = u.Time
		}

		c.updates = append(c.updates, u)
	}
}

// alerts returns the latest state of each alert, in the order in which they have fired.
func (c *client) alerts() (all []*alert.Alert) {
	for _, u := range c.updates {
		for _, a := range u.Alerts {
			if i := slices.IndexFunc(all, func(known *alert.Alert) bool { return known.ID == a.ID }); i >= 0 {
				all[i] = a
			} else {
				all = append(all, a)
			}
		}
	}

	return all
}

// onlyAlert returns the latest state of the only alert.
func (c *client) onlyAlert() *alert.Alert {
	c.t.Helper()

	all := c.alerts()
	require.Len(c.t, all, 1)

	return all[0]
}

// sendRequests stores the summary of 20 requests to a service in a window. If isFaulty is true, 10 of them fail.
func (c *client) sendRequests(service string, window time.Duration, isFaulty bool) {
	counts := []float64{20, 0}
	if isFaulty {
		counts = []float64{10, 10}
	}

	for i, outcome := range []summary.Outcome{summary.OK, summary.Failed} {
		key := summary.Key{Step: summary.Step{Service: service}, Role: summary.Request, Measure: summary.Charged, Outcome: outcome}
		if c.series[key] == nil {
			c.series[key] = summary.NewSeries(c.name, &key)
		}

		if counts[i] > 0 {
			c.accumulator.Observe(c.series[key], millis(window), uint64(10*time.Millisecond), counts[i], id.Trace{})
		}
	}

	c.flush(service, entity.Traces, window)
}

// flush stores the pending rows, and that a service has sent a signal in a window.
func (c *client) flush(service string, signal entity.Signal, window time.Duration) {
	resource := entity.Resource{Service: entity.Service{Name: service}}

	items := &anomalyv1.IncrementSeries{
		Name: entity.ItemsSeries, Labels: map[string]string{}, Increments: []*anomalyv1.Increment{{Time: millis(window), Count: 1}},
	}
	for pair := range slices.Chunk(resource.Labels(signal), 2) {
		items.Labels[pair[0]] = pair[1]
	}

	c.sequence++
	in := &anomalyv1.AddIncrementsRequest{Source: "writer", Sequence: c.sequence, Series: incrementstest.Encode([]*anomalyv1.IncrementSeries{items})}

	for _, b := range c.accumulator.Flush(c.sequence) {
		in.Summaries = append(in.Summaries, &anomalyv1.SummaryBlock{Partition: b.Partition, Window: b.Window, Data: b.Data})
	}

	require.NoError(c.t, c.store.WriteIncrements(c.context(), in))
	c.NoteStored(c.name, in)
}

// sendMetric stores one metric of a service.
func (c *client) sendMetric(service, name string, fill func(pmetric.Metric)) {
	all := pmetric.NewMetrics()

	resource := all.ResourceMetrics().AppendEmpty()
	resource.Resource().Attributes().PutStr("service.name", service)

	m := resource.ScopeMetrics().AppendEmpty().Metrics().AppendEmpty()
	m.SetName(name)
	fill(m)

	_, err := c.store.Write(c.context(), metricstore.Batch{Metrics: metricdatatest.FromPdata(all), Received: begin.Add(c.now)})
	require.NoError(c.t, err)
}

func (c *client) sendGauge(service, name string, at time.Duration, value float64) {
	c.sendMetric(service, name, func(m pmetric.Metric) {
		p := m.SetEmptyGauge().DataPoints().AppendEmpty()
		p.SetTimestamp(pcommon.NewTimestampFromTime(begin.Add(at)))
		p.SetDoubleValue(value)
	})
}

// sendTotals stores the cumulative histogram of the requests to a service, which take 10 ms. totals is indexed by status code.
func (c *client) sendTotals(service string, at time.Duration, totals map[int64]uint64) {
	c.sendMetric(service, "http.server.request.duration", func(m pmetric.Metric) {
		m.SetUnit("s")

		h := m.SetEmptyHistogram()
		h.SetAggregationTemporality(pmetric.AggregationTemporalityCumulative)

		for code, total := range totals {
			p := h.DataPoints().AppendEmpty()
			p.Attributes().PutInt("http.response.status_code", code)
			p.SetStartTimestamp(pcommon.NewTimestampFromTime(begin.Add(-24 * time.Hour)))
			p.SetTimestamp(pcommon.NewTimestampFromTime(begin.Add(at)))
			p.SetCount(total)
			p.SetSum(0.01 * float64(total))
			p.ExplicitBounds().FromRaw([]float64{0.1})
			p.BucketCounts().FromRaw([]uint64{total, 0})
		}
	})
}
