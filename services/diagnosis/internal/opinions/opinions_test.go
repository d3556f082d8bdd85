package opinions

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/notification/dispatch"
	"github.com/triflow/triflow/pkg/opinion/chat"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/lifecycle"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

const (
	acme        = "acme"
	validAnswer = `{"facts":[1],"what_happened":"It is full.","entity":"db","next_step":"Look."}`
)

var start = time.Unix(1e9, 0)

type harness struct {
	*Requester
	t       *testing.T
	deps    Deps
	now     time.Time
	metrics *sdkmetric.ManualReader
	sent    atomic.Int32
	// reply is called for each request.
	reply atomic.Pointer[func() string]
}

func newHarness(t *testing.T) *harness {
	h := &harness{t: t, now: start, metrics: sdkmetric.NewManualReader()}
	h.replyWith(func() string { return validAnswer })

	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.ReadAll(r.Body)
		h.sent.Add(1)
		fmt.Fprintf(w, `{"choices":[{"message":{"content":%q}}],"usage":{"prompt_tokens":700,"completion_tokens":30}}`, (*h.reply.Load())())
	}))
	t.Cleanup(server.Close)

	db, err := store.Open(nil, t.TempDir(), 10, func(string, string) {})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })

	h.deps = Deps{
		Log: slog.New(slog.DiscardHandler), Meter: sdkmetric.NewMeterProvider(sdkmetric.WithReader(h.metrics)).Meter("test"),
		Now: func() time.Time { return h.now }, Store: db, DailyRequests: 100, OnChange: func(string, string) {},
		Model: chat.Config{URL: settings.URL(server.URL), Name: "small", Tenants: []string{acme}, Timeout: time.Minute},
	}
	h.restart()

	return h
}

func (h *harness) replyWith(reply func() string) { h.reply.Store(&reply) }

func (h *harness) restart() {
	var err error

	h.Requester, err = New(h.deps)
	require.NoError(h.t, err)
}

// pagingIncident returns a live incident that has paged, with facts of some length.
func pagingIncident(id string, length time.Duration) *diagnosisv1.Incident {
	return &diagnosisv1.Incident{
		Id: id, Live: true, State: diagnosisv1.IncidentState_INCIDENT_STATE_OPEN,
		Messages: []*diagnosisv1.IncidentMessage{{Kind: dispatch.Opened, Severity: diagnosisv1.Severity_SEVERITY_WARNING}},
		Difference: &diagnosisv1.Difference{
			Period: &diagnosisv1.Period{StartTime: timestamppb.New(start), EndTime: timestamppb.New(start.Add(length))},
			Facts:  []*diagnosisv1.Fact{{Text: "db logs 9 errors."}},
		},
	}
}

// put stores an incident, and sends all requests that are due.
func (h *harness) put(tenant string, i *diagnosisv1.Incident) {
	update := lifecycle.Update{New: &diagnosisv1.IncidentRecord{Incident: i}}
	require.NoError(h.t, h.deps.Store.Commit(tenant, h.deps.Store.View(tenant), []lifecycle.Update{update}))

	h.drain(tenant)
}

func (h *harness) drain(tenant string) {
	for steps := 0; h.Step(h.t.Context(), tenant); steps++ {
		require.Less(h.t, steps, 10, "a request is repeated")
	}
}

func (h *harness) opinion(id string) *diagnosisv1.SecondOpinion {
	i := &diagnosisv1.Incident{Id: id}
	require.NoError(h.t, h.Attach(acme, i))

	return i.GetSecondOpinion()
}

// counts returns the values of the metrics by the value of their attribute other than the tenant.
func (h *harness) counts() map[string]int64 {
	var collected metricdata.ResourceMetrics
	require.NoError(h.t, h.metrics.Collect(h.t.Context(), &collected))

	counts := map[string]int64{}

	for _, m := range collected.ScopeMetrics[0].Metrics {
		for _, point := range m.Data.(metricdata.Sum[int64]).DataPoints {
			for _, a := range point.Attributes.ToSlice() {
				counts[a.Value.AsString()] += point.Value
			}
		}
	}

	delete(counts, acme)

	return counts
}

func TestOnlyLivePagesOfEnabledTenantsAreSent(t *testing.T) {
	h := newHarness(t)

	replayed, minor, withoutFacts := pagingIncident("1", time.Minute), pagingIncident("2", time.Minute), pagingIncident("3", time.Minute)
	replayed.Live = false
	minor.Messages[0].Severity = diagnosisv1.Severity_SEVERITY_INFO
	withoutFacts.Difference.Facts = nil

	for _, i := range []*diagnosisv1.Incident{replayed, minor, withoutFacts} {
		h.put(acme, i)
	}

	h.put("globex", pagingIncident("4", time.Minute))
	require.ErrorAs(t, h.Request(t.Context(), "globex", "4"), new(DisabledError))
	require.ErrorIs(t, h.Request(t.Context(), acme, "4"), store.ErrNotFound)

	h.deps.Model.URL = ""
	h.restart()
	h.put(acme, pagingIncident("5", time.Minute))
	require.ErrorAs(t, h.Request(t.Context(), acme, "5"), new(DisabledError))
	require.Nil(t, h.opinion("5"))

	require.Zero(t, h.sent.Load())
}

func TestIncidentHasTwoAutomaticRequestsAndThreeInAll(t *testing.T) {
	h := newHarness(t)

	for _, step := range []struct {
		facts    time.Duration
		wantSent int
	}{
		{facts: 30 * time.Second, wantSent: 1},
		{facts: 100 * time.Second, wantSent: 1},
		{facts: 150 * time.Second, wantSent: 2},
		{facts: 300 * time.Second, wantSent: 2},
	} {
		h.put(acme, pagingIncident("1", step.facts))
		h.restart()
		require.EqualValues(t, step.wantSent, h.sent.Load())
	}

	h.replyWith(func() string { return `{"facts":[7],"what_happened":"Aliens.","entity":"web"}` })
	require.NoError(t, h.Request(t.Context(), acme, "1"))
	require.NoError(t, h.Request(t.Context(), acme, "1"))
	require.True(t, h.opinion("1").GetPending())
	h.drain(acme)

	require.EqualError(t, h.Request(t.Context(), acme, "1"), "the incident has had its 3 requests to the language model")
	require.Equal(t, map[string]int64{"answered": 2, "discarded": 1, "limited": 1, "input": 2100, "output": 90}, h.counts())

	o := h.opinion("1")
	require.Equal(t, "db", o.GetAnswer().GetEntity(), "the last valid answer remains")
	require.Equal(t, "The answer was discarded, because it cites no existing fact.", o.GetError())
}

func TestDailyLimitOutlastsARestart(t *testing.T) {
	h := newHarness(t)
	h.deps.DailyRequests = 1
	h.put(acme, pagingIncident("1", time.Minute))

	h.restart()
	h.put(acme, pagingIncident("2", time.Minute))
	require.Contains(t, h.opinion("2").GetError(), "The daily limit of 1 is reached")
	require.ErrorAs(t, h.Request(t.Context(), acme, "1"), new(LimitError))
	require.EqualValues(t, 1, h.sent.Load())

	h.now = h.now.Add(24 * time.Hour)
	h.drain(acme)
	require.NotNil(t, h.opinion("2").GetAnswer())
}

func TestInterruptedRequestCounts(t *testing.T) {
	h := newHarness(t)

	replayed := pagingIncident("1", time.Minute)
	replayed.Live = false
	h.put(acme, replayed)

	ctx, stop := context.WithCancel(t.Context())
	h.replyWith(func() string {
		stop()
		return validAnswer
	})

	require.NoError(t, h.Request(t.Context(), acme, "1"))
	h.Step(ctx, acme)
	h.restart()

	require.Equal(t, "The request was interrupted by a restart.", h.opinion("1").GetError())
	require.Len(t, h.opinion("1").GetRequestTimes(), 1)
}

func TestDeletionOfTelemetryRemovesStoredAndRunningAnswers(t *testing.T) {
	h := newHarness(t)
	h.put(acme, pagingIncident("1", time.Minute))

	h.replyWith(func() string {
		_ = h.deps.Store.Redact(acme)
		return validAnswer
	})
	h.put(acme, pagingIncident("2", time.Minute))

	for _, id := range []string{"1", "2"} {
		require.NotContains(t, h.opinion(id).String(), "9 errors")
		require.Equal(t, "The answer was deleted with the telemetry.", h.opinion(id).GetError())
		require.Len(t, h.opinion(id).GetRequestTimes(), 1)
	}
}

func TestAnswerDoesNotMakeAnAnalysisConflict(t *testing.T) {
	h := newHarness(t)
	analyzed := h.deps.Store.View(acme)

	h.put(acme, pagingIncident("1", time.Minute))
	require.NotNil(t, h.opinion("1").GetAnswer())
	require.NoError(t, h.deps.Store.Commit(acme, analyzed, nil))
}
