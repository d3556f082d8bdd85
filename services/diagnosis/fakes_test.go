package diagnosis

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	"google.golang.org/grpc"

	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/membudget"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/storage/table"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/collect"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
	"github.com/triflow/triflow/services/diagnosis/internal/source"
)

var origin = time.Date(2023, 3, 1, 9, 0, 0, 0, time.UTC)

// at returns the event time of a minute of the test.
func at(minute float64) evidence.Time {
	return evidence.TimeOf(origin).Add(time.Duration(minute * float64(time.Minute)))
}

func minutes(from, to float64) evidence.Range { return evidence.Range{Start: at(from), End: at(to)} }

// fakeCollector generates the telemetry of two unconnected services of the default tenant.
type fakeCollector struct {
	written []evidence.Range
	// otherWritten is reported by each poll as new telemetry of the tenant "other".
	otherWritten []evidence.Range
	// slow has the time in which each service is slow, and slowAgain a later one.
	slow, slowAgain map[string]evidence.Range
	// addedSeconds, if set, replaces the default delay of a slow service.
	addedSeconds float64
	expired      evidence.Time
	err          error
	// collectErr fails only Collect, and collected counts its calls.
	collectErr error
	collected  int
	// emptySeries is the number of further series in a snapshot.
	emptySeries int
	// generated, if not nil, replaces the default system.
	generated *week
	// hasLedger adds the request ledger, in which each service is an entry.
	hasLedger bool
	// spanDelay is the age up to which a window lacks the spans of a service, so that it has only the calls to it.
	spanDelay time.Duration
	// lacksWatermark makes all of a range incomplete, as just after a restart.
	lacksWatermark bool
	// beforeCollect, if set, runs at the start of each call of Collect, and can fail it.
	beforeCollect func(context.Context, collect.Request) error
	// anomalies, if not nil, replaces the default ones.
	anomalies []*anomalyv1.Anomaly
}

func (f *fakeCollector) Forget(string) {}

func (f *fakeCollector) Extent(context.Context) (extent evidence.Range, err error) {
	for _, r := range f.written {
		extent = evidence.Range{Start: min(cmp.Or(extent.Start, r.Start), r.Start), End: max(extent.End, r.End)}
	}
	return extent, f.err
}

func (f *fakeCollector) Updates(ctx context.Context, cursor uint64) (map[string][]evidence.Range, uint64, error) {
	ranges := f.written[cursor:]
	extent, err := f.Extent(ctx)
	if cursor == 0 && len(ranges) > 0 {
		ranges = []evidence.Range{extent}
	}

	byTenant := map[string][]evidence.Range{tenant.Default: ranges}
	if f.otherWritten != nil {
		byTenant["other"] = f.otherWritten
	}

	return byTenant, uint64(len(f.written)), err
}

func (f *fakeCollector) Collect(ctx context.Context, req collect.Request) (*evidence.Snapshot, error) {
	if f.beforeCollect != nil {
		if err := f.beforeCollect(ctx, req); err != nil {
			return nil, err
		}
	}

	f.collected++

	s, err := f.snapshot(req, true)
	s.Series = append(s.Series, make([]evidence.Series, f.emptySeries)...)

	return s, err
}

func (f *fakeCollector) Ledger(_ context.Context, req collect.Request) (*evidence.Snapshot, error) {
	return f.snapshot(req, true)
}

func (f *fakeCollector) Series(_ context.Context, req collect.Request) (*evidence.Snapshot, error) {
	return f.snapshot(req, false)
}

func (f *fakeCollector) snapshot(req collect.Request, withHistory bool) (*evidence.Snapshot, error) {
	if f.generated != nil {
		isWritten := func(t evidence.Time) bool {
			return slices.ContainsFunc(f.written, func(r evidence.Range) bool { return r.Contains(t) })
		}

		return f.generated.snapshot(req, withHistory, isWritten), f.err
	}

	requested := append([]evidence.Range{{Start: req.Range.Start.Add(-15 * time.Minute), End: req.Range.End}}, req.Baselines...)
	s := &evidence.Snapshot{Range: req.Range, Complete: req.Range.End, Checkpoint: req.Checkpoint}
	if f.lacksWatermark {
		s.Complete = req.Range.Start
	}

	for n, service := range []string{"cart", "mail"} {
		s.Entities = append(s.Entities, evidence.Entity{ID: service, Kind: evidence.Service})
		series := evidence.Series{Entity: service, Source: evidence.Spans}
		for t := max(at(0), f.expired); t <= req.Range.End; t = t.Add(eventtime.Step) {
			contains := func(r evidence.Range) bool { return r.Contains(t) }
			if !slices.ContainsFunc(requested, contains) || !slices.ContainsFunc(f.written, contains) {
				continue
			}

			seconds := 0.02 + 0.001*rand.New(rand.NewPCG(uint64(n), uint64(t))).Float64()
			if contains(f.slow[service]) || contains(f.slowAgain[service]) {
				seconds += cmp.Or(f.addedSeconds, 0.5)
			}

			series.Times, series.Values, series.Counts = append(series.Times, t), append(series.Values, seconds), append(series.Counts, 100)
		}

		if f.hasLedger {
			s.Entries = append(s.Entries, entryOf(series, req.Range.End.Add(-f.spanDelay)))
			s.Series = append(s.Series, evidence.Series{Entity: service, Source: evidence.Spans, Signal: evidence.Items, Times: series.Times, Values: series.Counts})
		}

		for _, series.Signal = range []evidence.Signal{evidence.Latency, evidence.SelfTime} {
			s.Series = append(s.Series, series)
		}
	}

	s.AttributesSince = req.AttributesSince

	return s, cmp.Or(f.err, f.collectErr)
}

// entryOf returns an entry whose requests spend the given mean time in its own service. After exported, that service
// is a dependency without spans.
func entryOf(latency evidence.Series, exported evidence.Time) evidence.Entry {
	e := evidence.Entry{Entity: latency.Entity, Times: latency.Times, Requests: latency.Counts, Timed: latency.Counts}

	for i, seconds := range latency.Values {
		part := evidence.PartSelf
		if latency.Times[i] > exported {
			part = evidence.PartDependency
		}

		// The charges are sorted by part.
		if len(e.Charges) == 0 || e.Charges[0].Part != part {
			e.Charges = slices.Insert(e.Charges, 0, emptyCharge(latency.Entity, part, len(latency.Times)))
		}

		e.Charges[0].Calls[i] = latency.Counts[i]
		e.Charges[0].Seconds[i] = seconds * latency.Counts[i]
	}

	return e
}

func emptyCharge(service string, part evidence.Part, windows int) evidence.Charge {
	c := evidence.Charge{Owner: service, OwnerKind: evidence.Service, Part: part}
	for _, column := range c.Columns() {
		*column = make([]float64, windows)
	}

	return c
}

func (f *fakeCollector) ListAnomalies(context.Context, *anomalyv1.ListAnomaliesRequest, ...grpc.CallOption) (*anomalyv1.ListAnomaliesResponse, error) {
	if f.anomalies != nil {
		return &anomalyv1.ListAnomaliesResponse{Anomalies: f.anomalies}, f.err
	}

	series := &anomalyv1.Series{Name: "service.latency.p90"}
	return &anomalyv1.ListAnomaliesResponse{Anomalies: []*anomalyv1.Anomaly{
		{Id: "a1", ServiceId: "cart", Series: series}, {Id: "a2", ServiceId: "other", Series: series},
	}}, f.err
}

// harness runs a Service on a fake clock.
type harness struct {
	*Service
	fakeCollector
	t   *testing.T
	cfg Config
	dir string
	// shared, if set, holds the stored data.
	shared *table.Shared
	now    time.Time
	log    bytes.Buffer
	// memory has a limit of 1,000 bytes.
	memory *membudget.Budget
	// inputEnd is Deps.InputEnd.
	inputEnd chan struct{}

	clockMu sync.Mutex // guards now while the monitor runs concurrently
}

func newHarness(t *testing.T, slow map[string]evidence.Range, knowledgeFiles ...string) *harness {
	h := &harness{t: t, cfg: Config{maxIncidents: 10, KnowledgeFiles: knowledgeFiles}, dir: t.TempDir(), now: origin.AddDate(1, 0, 0)}
	h.slow = slow
	h.memory = membudget.New(1000)
	h.open()
	t.Cleanup(func() { require.NoError(t, h.store.Close()) })
	return h
}

func (h *harness) readClock() time.Time {
	h.clockMu.Lock()
	defer h.clockMu.Unlock()

	return h.now
}

// advanceClock also publishes the earlier changes of the fakes to a waiting monitor, which reads the clock first.
func (h *harness) advanceClock(d time.Duration) {
	h.clockMu.Lock()
	defer h.clockMu.Unlock()

	h.now = h.now.Add(d)
}

// emptyStore answers each call with an empty response.
type emptyStore struct{ grpc.ClientConnInterface }

func (emptyStore) Invoke(context.Context, string, any, any, ...grpc.CallOption) error { return nil }

func (h *harness) open() {
	var err error
	h.Service, err = newService(h.cfg, Deps{
		Log: slog.New(slog.NewTextHandler(&h.log, nil)), Meter: noop.Meter{}, Now: h.readClock, Dir: h.dir, Anomaly: h,
		Memory: h.memory, Shared: h.shared, InputEnd: h.inputEnd, Stores: NewStores(emptyStore{}, emptyStore{}, emptyStore{}),
	}, func(*knowledge.Base) source.Collector { return h })
	require.NoError(h.t, err)
}

// crash restarts the service without a final checkpoint.
func (h *harness) crash() {
	require.NoError(h.t, h.store.Close())
	h.open()
}

func (h *harness) run(d time.Duration) {
	for end := h.now.Add(d); h.now.Before(end); h.now = h.now.Add(time.Second) {
		for h.monitor.Step(h.t.Context()) {
		}
	}
}

// send writes a range and lets the service analyze it.
func (h *harness) send(from, to float64) {
	h.written = append(h.written, minutes(from, to))
	h.run(5 * time.Second)
}

func (h *harness) list() *diagnosisv1.ListIncidentsResponse {
	out, err := h.server.ListIncidents(h.t.Context(), &diagnosisv1.ListIncidentsRequest{})
	require.NoError(h.t, err)
	return out
}

func (h *harness) latest() *diagnosisv1.Incident {
	all := h.list().GetIncidents()
	require.NotEmpty(h.t, all, h.log.String())
	out, err := h.server.GetIncident(h.t.Context(), &diagnosisv1.GetIncidentRequest{Id: all[0].GetId()})
	require.NoError(h.t, err)
	return out.GetIncident()
}

// expect checks the cause, minutes and state of each incident, latest first.
func (h *harness) expect(want ...string) {
	h.t.Helper()
	var got []string
	for _, i := range h.list().GetIncidents() {
		fault := report.Fault(i)
		got = append(got, fmt.Sprintf("%s %.0f-%.0f %s", report.FirstCause(i).GetService(), fault.Start.Sub(at(0)).Minutes(), fault.End.Sub(at(0)).Minutes(),
			strings.TrimPrefix(i.GetState().String(), "INCIDENT_STATE_")))
	}
	require.Equal(h.t, want, got, h.log.String())
}

func (h *harness) expectStates(cart, mail string) {
	h.t.Helper()
	out, err := h.server.ListServiceStates(h.t.Context(), &diagnosisv1.ListServiceStatesRequest{})
	require.NoError(h.t, err)
	var got []string
	for _, s := range out.GetStates() {
		p := s.GetPosterior()
		require.InDelta(h.t, 1, p.GetHealthy()+p.GetDegraded()+p.GetFailing()+p.GetUnknown(), 1e-9)

		got = append(got, strings.TrimPrefix(s.GetState().String(), "HEALTH_STATE_"))
	}
	require.Equal(h.t, []string{cart, mail}, got)
}
