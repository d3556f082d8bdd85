package diagnosis

import (
	"bytes"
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
	"google.golang.org/grpc"

	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/cause"
	"github.com/triflow/triflow/pkg/cause/change"
	"github.com/triflow/triflow/pkg/cause/evidence"
	causeexplain "github.com/triflow/triflow/pkg/cause/explain"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/detect"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/identity"
	"github.com/triflow/triflow/pkg/incident"
	"github.com/triflow/triflow/pkg/storage/table"
	"github.com/triflow/triflow/pkg/summary"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/explain"
	"github.com/triflow/triflow/services/diagnosis/internal/query"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

var origin = time.Date(2023, 3, 1, 9, 0, 0, 0, time.UTC)

// at returns the event time of a minute of the test.
func at(minute float64) evidence.Time {
	return evidence.TimeOf(origin).Add(time.Duration(minute * float64(time.Minute)))
}

func minutes(from, to float64) evidence.Range { return evidence.Range{Start: at(from), End: at(to)} }

const (
	// maxLiveAge is the age up to which a window is live.
	maxLiveAge = 90 * time.Second

	requestsPerWindow   = 100
	usualSeconds        = 0.02
	defaultAddedSeconds = 0.5
)

var services = []string{"cart", "mail"}

// fakeStores runs the alert loop on the requests of two unconnected services of the default tenant, and explains its alerts
// with one charge for each.
type fakeStores struct {
	evidencev1.AlertEvidenceServiceClient
	evidencev1.SeriesEvidenceServiceClient

	// slow has the time in which each service is slow.
	slow map[string]evidence.Range
	// addedSeconds, if set, replaces defaultAddedSeconds.
	addedSeconds float64
	// err fails the calls of the anomaly service, and rangeErr those of ExplainRange, which rangeCalls counts.
	err, rangeErr error
	rangeCalls    int
	// anomalies, if not nil, replaces the default ones.
	anomalies []*anomalyv1.Anomaly

	loop    alert.Loop
	updates []*evidencev1.ReadAlertsResponse_Update
	// alerts has the latest version of each alert, and acknowledged is the time of the latest update that has been applied.
	alerts       []*alert.Alert
	acknowledged int64
}

// write judges the windows of a range at a wall-clock time.
func (f *fakeStores) write(t *testing.T, r evidence.Range, now time.Time) {
	for end := r.Start.Add(eventtime.Step); end <= r.End; end = end.Add(eventtime.Step) {
		u := f.loop.Step(f.window(end))
		if u == nil {
			continue
		}

		data, err := u.Encode()
		require.NoError(t, err)

		f.updates = append(f.updates, &evidencev1.ReadAlertsResponse_Update{Time: u.Time, Data: data, Live: now.Sub(end.UTC()) < maxLiveAge})

		for _, a := range u.Alerts {
			f.alerts = append(slices.DeleteFunc(f.alerts, func(old *alert.Alert) bool { return old.ID == a.ID }), a)
		}
	}
}

func (f *fakeStores) window(end evidence.Time) *detect.Window {
	w := &detect.Window{End: int64(end)}

	for _, service := range services {
		seconds := usualSeconds
		if f.slow[service].Contains(end) {
			seconds += cmp.Or(f.addedSeconds, defaultAddedSeconds)
		}

		key := &summary.Key{Step: summary.Step{Service: service}, Charge: summary.Charge{Owner: service}, Role: summary.Request, Measure: summary.Charged}

		s := &summary.Sample{Key: key, Window: w.End, Count: requestsPerWindow, Seconds: requestsPerWindow * seconds}
		s.Histogram.Scale = summary.Scale
		s.Histogram.Add(uint64(seconds*float64(time.Second)), requestsPerWindow)

		w.Samples = append(w.Samples, s)
		w.Senders = append(w.Senders, identity.Sender{Resource: entity.Resource{Service: entity.Service{Name: service}}, Signal: entity.Traces})
	}

	return w
}

func (f *fakeStores) unread() []*evidencev1.ReadAlertsResponse_Update {
	return slices.DeleteFunc(slices.Clone(f.updates), func(u *evidencev1.ReadAlertsResponse_Update) bool { return u.GetTime() <= f.acknowledged })
}

func (f *fakeStores) position() *evidencev1.LoopPosition {
	return &evidencev1.LoopPosition{Tenant: tenant.Default, Judged: f.loop.Time, Stored: f.loop.Time, Due: len(f.unread()) > 0}
}

func (f *fakeStores) ListLoops(context.Context, *evidencev1.ListLoopsRequest, ...grpc.CallOption) (*evidencev1.ListLoopsResponse, error) {
	return &evidencev1.ListLoopsResponse{Loops: []*evidencev1.LoopPosition{f.position()}}, f.err
}

func (f *fakeStores) ReadAlerts(_ context.Context, in *evidencev1.ReadAlertsRequest, _ ...grpc.CallOption) (*evidencev1.ReadAlertsResponse, error) {
	f.acknowledged = in.GetAfter()
	return &evidencev1.ReadAlertsResponse{Updates: f.unread(), Position: f.position()}, f.err
}

func (f *fakeStores) ListUpdates(context.Context, *evidencev1.ListUpdatesRequest, ...grpc.CallOption) (*evidencev1.ListUpdatesResponse, error) {
	stored := &evidencev1.Update{Range: &evidencev1.Range{Start: int64(at(0)), End: f.loop.Time}}
	return &evidencev1.ListUpdatesResponse{Updates: []*evidencev1.Update{stored}}, f.err
}

func (*fakeStores) ReadSummary(context.Context, *evidencev1.ReadSummaryRequest, ...grpc.CallOption) (*evidencev1.ReadSummaryResponse, error) {
	return &evidencev1.ReadSummaryResponse{Rows: summary.EncodeRows(nil)}, nil
}

func (*fakeStores) Explain(_ context.Context, req explain.Request) (*explain.Result, error) {
	i := query.Incident{Group: req.Group, Others: req.Others, Time: evidence.Time(req.Time)}
	a := &causeexplain.Arguments{Story: i.Story(req.Impact), Examples: req.Model.Examples, Outcomes: req.Model.Outcomes}
	a.Comparison.Baseline = []evidence.Range{minutes(0, 1)}

	for _, slow := range req.Group {
		a.Comparison.Facts = append(a.Comparison.Facts, &fact.Fact{
			Source: fact.Charges, Symptom: fact.SelfTime, Entity: slow.OwnerID, Harm: slow.Total.Harmed, Strength: 1, Text: "Requests are slow.",
		})
	}

	scene := sceneOf(i.Fault())

	return &explain.Result{Diagnosis: causeexplain.Explain(a.Story, &a.Comparison, scene, req.Model), Scene: scene, Arguments: a}, nil
}

func (*fakeStores) Edits(context.Context, evidence.Range) ([]evidence.Edit, error) { return nil, nil }

func (*fakeStores) Scene(_ context.Context, r evidence.Range) (*evidence.Snapshot, error) {
	return sceneOf(r), nil
}

// ExplainRange explains the alerts of a range.
func (f *fakeStores) ExplainRange(ctx context.Context, r evidence.Range, _ []string, m cause.Model) (*explain.Result, error) {
	if f.rangeCalls++; f.rangeErr != nil {
		return nil, f.rangeErr
	}

	var g incident.Group

	for _, a := range f.alerts {
		if r.Overlaps(evidence.Range{Start: evidence.Time(a.Start), End: evidence.Time(a.Last)}) {
			g = append(g, a)
		}
	}

	if len(g) == 0 {
		return &explain.Result{Diagnosis: result.Diagnosis{Window: evidence.Window{Fault: r}}, Scene: sceneOf(r)}, nil
	}

	return f.Explain(ctx, explain.Request{Group: g, Time: int64(r.End), Model: m})
}

func sceneOf(r evidence.Range) *evidence.Snapshot {
	s := &evidence.Snapshot{Range: r, Complete: r.End}
	for _, service := range services {
		s.Entities = append(s.Entities, evidence.Entity{ID: service, Kind: evidence.Service})
	}

	return change.WithEdits(s)
}

func (f *fakeStores) ListAnomalies(context.Context, *anomalyv1.ListAnomaliesRequest, ...grpc.CallOption) (*anomalyv1.ListAnomaliesResponse, error) {
	if f.anomalies != nil {
		return &anomalyv1.ListAnomaliesResponse{Anomalies: f.anomalies}, f.err
	}

	series := &anomalyv1.Series{Name: "service.self_time.p90"}
	return &anomalyv1.ListAnomaliesResponse{Anomalies: []*anomalyv1.Anomaly{
		{Id: "a1", ServiceId: "cart", Series: series}, {Id: "a2", ServiceId: "other", Series: series},
	}}, f.err
}

// harness runs a Service on a fake clock.
type harness struct {
	*Service
	fakeStores
	t   *testing.T
	cfg Config
	dir string
	// shared, if set, holds the stored data.
	shared *table.Shared
	now    time.Time
	log    bytes.Buffer
}

func newHarness(t *testing.T, slow map[string]evidence.Range, knowledgeFiles ...string) *harness {
	h := &harness{t: t, dir: t.TempDir(), now: origin.AddDate(1, 0, 0)}
	h.cfg = Config{KnowledgeFiles: knowledgeFiles, maxIncidents: 10, explainer: &h.fakeStores}
	h.slow = slow

	h.open()
	t.Cleanup(func() { require.NoError(t, h.store.Close()) })

	return h
}

// emptyStore answers each call with an empty response.
type emptyStore struct{ grpc.ClientConnInterface }

func (emptyStore) Invoke(context.Context, string, any, any, ...grpc.CallOption) error { return nil }

func (h *harness) open() {
	stores := NewStores(emptyStore{}, emptyStore{}, emptyStore{})

	h.SeriesEvidenceServiceClient = stores.Series
	stores.Loops = &h.fakeStores
	stores.Series = &h.fakeStores

	var err error

	h.Service, err = New(h.cfg, Deps{
		Log: slog.New(slog.NewTextHandler(&h.log, nil)), Meter: noop.Meter{}, Now: func() time.Time { return h.now }, Dir: h.dir,
		Anomaly: &h.fakeStores, Shared: h.shared, Stores: stores,
	})
	require.NoError(h.t, err)
}

// crash restarts the service with only its stored data.
func (h *harness) crash() {
	require.NoError(h.t, h.store.Close())
	h.open()
}

func (h *harness) run(d time.Duration) {
	for end := h.now.Add(d); h.now.Before(end); h.now = h.now.Add(time.Second) {
		for h.follower.Step(h.t.Context()) {
		}
	}
}

// send writes a range and lets the service analyze it.
func (h *harness) send(from, to float64) {
	h.write(h.t, minutes(from, to), h.now)
	h.run(5 * time.Second)
}

// stream sends each half minute of a range when it ends.
func (h *harness) stream(from, to float64) {
	for minute := from; minute < to; minute += 0.5 {
		h.now = at(minute + 0.5).UTC()
		h.send(minute, minute+0.5)
	}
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
