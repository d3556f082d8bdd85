package notify

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/internal/testing/testenv"
	"github.com/triflow/triflow/pkg/notification/dispatch"
	"github.com/triflow/triflow/pkg/notification/event"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/remediation/internal/notify/relay"
)

// fixture runs a Notifier in virtual time. It is also the diagnosis service and the network, in
// which the host "dead" never responds.
type fixture struct {
	*Notifier
	t      *testing.T
	cfg    Config
	dir    string
	stop   func()
	getErr error
	// services has the handlers of further hosts.
	services map[string]http.Handler

	mu         sync.Mutex // guards the fields below
	code       int
	bodies     map[string][]string // by host
	conditions []event.Condition
	alerts     []*diagnosisv1.Alert
}

func (f *fixture) check(context.Context, time.Time) []event.Condition {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.conditions
}

func withNotifier(t *testing.T, cfg Config, test func(*testing.T, *fixture)) {
	cfg.WebhookSecret = "key"
	testenv.RunInBubble(t, func(t *testing.T) {
		f := &fixture{t: t, cfg: cfg, dir: t.TempDir(), stop: func() {}, getErr: status.Error(codes.NotFound, ""), bodies: map[string][]string{}}
		f.restart()
		defer func() { f.stop() }()
		test(t, f)
	})
}

func (f *fixture) restart() {
	f.stop()
	n, err := New(f.cfg, Deps{Log: slog.New(slog.DiscardHandler), Meter: noop.Meter{}, Now: time.Now, Dir: f.dir, Diagnosis: f, Alerts: f, Transport: f, Conditions: f.check})
	require.NoError(f.t, err)
	ctx, cancel := context.WithCancel(f.t.Context())
	var running sync.WaitGroup
	running.Go(func() { n.Run(ctx) })

	f.Notifier, f.stop = n, sync.OnceFunc(func() {
		cancel()
		running.Wait()
		require.NoError(f.t, n.Close())
	})
}

func (f *fixture) GetIncident(_ context.Context, r *diagnosisv1.GetIncidentRequest, _ ...grpc.CallOption) (*diagnosisv1.GetIncidentResponse, error) {
	return &diagnosisv1.GetIncidentResponse{Incident: opened(r.GetId())}, f.getErr
}

func (*fixture) ListTenants(context.Context, *diagnosisv1.ListTenantsRequest, ...grpc.CallOption) (*diagnosisv1.ListTenantsResponse, error) {
	return &diagnosisv1.ListTenantsResponse{AlertTenants: []string{tenant.Default}}, nil
}

func (f *fixture) ListAlerts(_ context.Context, in *diagnosisv1.ListAlertsRequest, _ ...grpc.CallOption) (*diagnosisv1.ListAlertsResponse, error) {
	f.mu.Lock()
	defer f.mu.Unlock()

	out := new(diagnosisv1.ListAlertsResponse)

	for _, a := range f.alerts {
		if in.GetId() == a.GetId() || in.GetId() == "" && a.GetAnalysisTime().AsTime().After(in.GetAnalyzedAfter().AsTime()) {
			out.Alerts = append(out.Alerts, a)
		}
	}

	return out, nil
}

func (f *fixture) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Host == "dead" {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}

	if service := f.services[r.Host]; service != nil {
		w := httptest.NewRecorder()
		service.ServeHTTP(w, r)

		if err := r.Context().Err(); err != nil {
			return nil, err
		}

		return w.Result(), nil
	}

	body, _ := io.ReadAll(r.Body)
	f.mu.Lock()
	defer f.mu.Unlock()

	f.bodies[r.Host] = append(f.bodies[r.Host], string(body))
	return &http.Response{StatusCode: cmp.Or(f.code, http.StatusOK), Header: http.Header{"Retry-After": {"120"}}, Body: http.NoBody}, nil
}

func (f *fixture) respondWith(code int) {
	f.mu.Lock()
	defer f.mu.Unlock()

	f.code = code
}

func opened(id string) *diagnosisv1.Incident {
	i := &diagnosisv1.Incident{Id: id, Live: true, Severity: warning}
	dispatch.Send(i, time.Now(), false)

	return i
}

// observe reports count open incidents.
func (f *fixture) observe(tenantID string, count int) {
	var incidents []*diagnosisv1.Incident
	for i := count; i > 0; i-- {
		incidents = append(incidents, opened(fmt.Sprint("i", i)))
	}
	require.NoError(f.t, f.Observe(tenant.NewContext(f.t.Context(), tenantID), incidents, nil))
	synctest.Wait()
}

// expect checks that a host has received one request matching each pattern since the last call.
func (f *fixture) expect(host string, patterns ...string) (bodies []string) {
	f.t.Helper()
	synctest.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()

	bodies, f.bodies[host] = f.bodies[host], nil
	require.Len(f.t, bodies, len(patterns))

	for i, pattern := range patterns {
		require.Regexp(f.t, pattern, bodies[i])
	}
	return bodies
}

func (f *fixture) list(tenantID string) []*remediationv1.Receiver {
	resp, err := f.ListReceivers(tenant.NewContext(f.t.Context(), tenantID), nil)
	require.NoError(f.t, err)
	return resp.GetReceivers()
}

func TestDeliveryResumesInOrderAfterRestart(t *testing.T) {
	withNotifier(t, Config{Webhook: URLs{"*=http://hook"}}, func(t *testing.T, f *fixture) {
		f.respondWith(http.StatusServiceUnavailable)
		f.observe("acme", 2)
		f.observe("acme", 1)
		first := f.expect("hook", "opened.*i1")
		f.respondWith(http.StatusOK)
		f.cfg.Slack = URLs{"*=http://new"}
		f.restart()
		require.Equal(t, first, f.expect("hook", "opened.*i1", "opened.*i2", "resolved.*i2")[:1])
		f.restart()
		require.Equal(t, []string{"acme"}, f.Tenants())
		f.observe("acme", 1)
		f.expect("hook")
		f.expect("new")
	})
}

// storedEvents returns the number of events of the default tenant whose text is stored.
func (f *fixture) storedEvents() int {
	rows, _, err := f.table.List(tenant.Default, "", maxEvents, func(r row) bool { return len(r.GetValue()) > 0 })
	require.NoError(f.t, err)

	return len(rows)
}

func TestEventIsStoredOnlyUntilEveryReceiverHasIt(t *testing.T) {
	withNotifier(t, Config{Webhook: URLs{"http://hook", "http://dead"}}, func(t *testing.T, f *fixture) {
		f.observe(tenant.Default, 1)
		f.expect("hook", "opened.*i1")
		require.Equal(t, 1, f.storedEvents())

		f.cfg.Webhook = URLs{"http://hook"}
		f.restart()
		f.observe(tenant.Default, 2)
		f.expect("hook", "opened.*i2")
		require.Zero(t, f.storedEvents())

		f.cfg.Webhook = nil
		f.restart()
		f.observe(tenant.Default, 3)
		require.Zero(t, f.storedEvents(), "without a receiver")

		f.restart()
		require.Equal(t, []string{tenant.Default}, f.Tenants())
	})
}

func TestReceiverGetsOnlyTheDefaultTenantUnlessItNamesOthers(t *testing.T) {
	withNotifier(t, Config{Webhook: URLs{"http://hook"}}, func(t *testing.T, f *fixture) {
		f.observe("acme", 1)
		f.observe(tenant.Default, 1)
		f.expect("hook", `"tenant":"default"`)

		resp, err := f.ListReceivers(tenant.NewContext(t.Context(), "acme"), nil)
		require.NoError(t, err)
		require.Empty(t, resp.GetReceivers())
		require.Equal(t, []string{"i1"}, resp.GetUnroutedIncidentIds())
	})
}

func TestRetryHonorsRetryAfter(t *testing.T) {
	withNotifier(t, Config{Slack: URLs{"*=http://slack"}}, func(t *testing.T, f *fixture) {
		f.respondWith(http.StatusTooManyRequests)
		f.observe("acme", 1)
		time.Sleep(planWait + 119*time.Second)
		f.observe("acme", 2)
		f.expect("slack", "i1")
		require.Equal(t, "HTTP 429 Too Many Requests", f.list("acme")[0].GetError())
		f.respondWith(http.StatusOK)
		time.Sleep(planWait)
		f.expect("slack", "i1", "i2")
		require.Empty(t, f.list("acme")[0].GetError())
	})
}

func TestReceiversAndTenantsAreIndependent(t *testing.T) {
	withNotifier(t, Config{Webhook: URLs{"*=http://dead", "acme=http://acme", "*=http://all"}}, func(t *testing.T, f *fixture) {
		f.observe("acme", 2)
		f.observe("other", 1)
		f.expect("acme", `"tenant":"acme"`, `"tenant":"acme"`)
		f.expect("all", "acme", "acme", "other")
		require.Equal(t, map[string]int64{"webhook-1": 3, "webhook-2": 0, "webhook-3": 0}, f.pending())
		require.Len(t, f.list("other"), 2)
		require.EqualValues(t, 1, f.list("other")[0].GetPending())

		resp, err := f.TestReceivers(t.Context(), nil)
		require.NoError(t, err)
		require.Equal(t, "no response within 30s", resp.GetReceivers()[0].GetError())
		require.Empty(t, resp.GetReceivers()[1].GetError())
		f.expect("all", `"type":"test"`)
		f.expect("acme")
	})
}

func TestRejectedAndExpiredEventsAreDropped(t *testing.T) {
	withNotifier(t, Config{Webhook: URLs{"*=http://hook"}}, func(t *testing.T, f *fixture) {
		f.respondWith(http.StatusBadRequest)
		f.observe("acme", 1)
		f.respondWith(http.StatusNotFound)
		f.observe("acme", 2)
		require.EqualValues(t, 1, f.list("acme")[0].GetPending())
		f.observe("acme", 1)
		f.stop()
		time.Sleep(relay.MaxAge + 1)
		f.restart()
		f.expect("hook", "i1", "i2")
		require.Zero(t, f.list("acme")[0].GetPending())
	})
}

func TestOverflowDropsOldestEvents(t *testing.T) {
	withNotifier(t, Config{Webhook: URLs{"*=http://hook"}}, func(t *testing.T, f *fixture) {
		f.respondWith(http.StatusBadGateway)
		f.observe("acme", maxEvents+2)
		f.expect("hook", `"i3"`)
		require.EqualValues(t, maxEvents, f.list("acme")[0].GetPending())
	})
}

func TestUnlistedIncidentIsNotWithdrawn(t *testing.T) {
	withNotifier(t, Config{Webhook: URLs{"*=http://hook"}}, func(t *testing.T, f *fixture) {
		f.observe(tenant.Default, 1)

		for _, f.getErr = range []error{nil, status.Error(codes.Unavailable, "")} {
			require.ErrorIs(t, f.Observe(t.Context(), nil, nil), f.getErr)
		}
		f.expect("hook", "opened")
	})
}

func TestAlertsAndResolutionsAreRepeated(t *testing.T) {
	withNotifier(t, Config{Alertmanager: URLs{"*=http://dead", "*=http://am"}}, func(t *testing.T, f *fixture) {
		f.observe("acme", 1)
		f.observe("acme", 1)
		time.Sleep(resendInterval)
		f.expect("am", `endsAt":"2000-01-01T00:05:00`, `endsAt":"2000-01-01T00:06:00`)
		f.restart()
		f.expect("am") // the stored alert may be outdated
		f.observe("acme", 0)
		time.Sleep(resendInterval)
		f.expect("am", `endsAt":"2000-01-01T00:00:50`, `endsAt":"2000-01-01T00:00:50`)
		time.Sleep(relay.AlertTTL)
		f.observe("acme", 0)
		require.Empty(t, f.Tenants())
	})
}
