package receiver

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/internal/testing/loopback"
	"github.com/triflow/triflow/internal/testing/testenv"
	"github.com/triflow/triflow/pkg/notification/event"
	"github.com/triflow/triflow/services/remediation/internal/notify/relay"
)

// alertmanager is an Alertmanager process that notifies a webhook.
type alertmanager struct {
	Receiver
	t             *testing.T
	dir           string
	stop          func()
	notifications chan string // status and summary
}

func startAlertmanager(t *testing.T) *alertmanager {
	ports, err := loopback.Ports(1)
	require.NoError(t, err)
	a := &alertmanager{Receiver: newReceiver(t, Alertmanager, "http://127.0.0.1:"+ports[0]), t: t, dir: t.TempDir(), notifications: make(chan string, 100)}
	hook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var body struct {
			Status            string
			CommonAnnotations map[string]string
		}
		if json.NewDecoder(r.Body).Decode(&body) == nil {
			a.notifications <- body.Status + " " + body.CommonAnnotations["summary"]
		}
	}))
	t.Cleanup(hook.Close)
	require.NoError(t, os.WriteFile(filepath.Join(a.dir, "config.yaml"), []byte(`
global: {resolve_timeout: 1ms}
route: {receiver: hook, group_by: ["..."], group_wait: 4m, group_interval: 50ms}
receivers: [{name: hook, webhook_configs: [{url: "`+hook.URL+`"}]}]`), 0o600))
	a.start()
	return a
}

func (a *alertmanager) start() {
	cmd := exec.Command(testenv.Program(a.t, "prometheus-alertmanager"), "--config.file="+filepath.Join(a.dir, "config.yaml"),
		"--storage.path="+a.dir, "--web.listen-address="+a.URL.Host, "--cluster.listen-address=")
	require.NoError(a.t, cmd.Start())
	a.stop = sync.OnceFunc(func() { cmd.Process.Signal(os.Interrupt); cmd.Wait() })
	a.t.Cleanup(a.stop)
	require.EventuallyWithT(a.t, func(t *assert.CollectT) {
		assert.NoError(t, client.SendAlerts(a.t.Context(), a.Receiver, nil))
	}, time.Minute, 20*time.Millisecond)
}

// send posts alerts and returns those that are firing afterward.
func (a *alertmanager) send(alerts ...relay.Alert) (firing []postableAlert) {
	require.NoError(a.t, client.SendAlerts(a.t.Context(), a.Receiver, alerts))
	resp, err := http.Get(a.URL.String() + alertsPath)
	require.NoError(a.t, err)
	defer resp.Body.Close()
	require.NoError(a.t, json.NewDecoder(resp.Body).Decode(&firing))
	return firing
}

// expect checks the next notification.
func (a *alertmanager) expect(want string) {
	a.t.Helper()

	select {
	case got := <-a.notifications:
		require.Equal(a.t, want, got)
	case <-time.After(time.Minute):
		a.t.Fatalf("no notification %q", want)
	}
}

// expectTest sends a test and checks that no other notification precedes it.
func (a *alertmanager) expectTest(id string) {
	a.t.Helper()
	require.NoError(a.t, client.Send(a.t.Context(), a.Receiver, event.Event{ID: id, Type: event.Test, Time: time.Now()}))
	a.expect("firing Test notification from Triflow")
}

func incidentAlert() relay.Alert {
	return relay.Alert{Labels: relay.Labels{Name: "TriflowIncident", IncidentID: "i1", Severity: "warning"}, Event: opened()}
}

func TestIntegrationAlertFiresAndResolves(t *testing.T) {
	a, alert := startAlertmanager(t), incidentAlert()
	alert.Labels.Fault.Service, alert.Event.Incident.ID = "shop.cart \"é\"\n", "i 1%"
	got := a.send(alert)
	require.Len(t, got, 1)
	require.Equal(t, alert.Labels.Fault.Service, got[0].Labels["service"])
	require.Equal(t, "https://triflow.example/incidents/i%201%25", got[0].GeneratorURL)
	require.Equal(t, alert.Event.Time, got[0].StartsAt)
	require.True(t, got[0].EndsAt.After(time.Now()), "resolve_timeout must not apply")
	a.expect("firing WARNING · cart is down") // the start is older than group_wait

	alert.Event.Incident.View.Title = "20 requests failed"
	got = a.send(alert)
	require.Len(t, got, 1)
	require.Equal(t, "20 requests failed", got[0].Annotations["impact"])

	alert.EndTime = time.Now().Add(2 * time.Second) // the sender's clock is ahead
	require.Empty(t, a.send(alert))
	a.expect("resolved WARNING · 20 requests failed") // the new annotation caused no notification
}

func TestIntegrationChangedLabelsRequireResolution(t *testing.T) {
	a, warning, critical := startAlertmanager(t), incidentAlert(), incidentAlert()
	critical.Labels.Severity = "critical"
	a.send(warning)
	require.Len(t, a.send(critical), 2)

	warning.EndTime = time.Now()
	got := a.send(critical, warning)
	require.Len(t, got, 1)
	require.Equal(t, "critical", got[0].Labels["severity"])
}

func TestIntegrationFutureResolutionIsIgnored(t *testing.T) {
	a, alert := startAlertmanager(t), incidentAlert()
	before := a.send(alert)
	alert.EndTime = time.Now().Add(3 * time.Minute)
	require.Equal(t, before, a.send(alert))
}

func TestIntegrationShortAlertWithFutureStart(t *testing.T) {
	a, alert := startAlertmanager(t), incidentAlert()
	alert.Event.Time = time.Now().Add(time.Hour)
	require.Len(t, a.send(alert), 1)
	alert.EndTime = time.Now()
	require.Empty(t, a.send(alert))
	a.expectTest("1") // the alert ended within group_wait
	a.expectTest("2")
}

func TestIntegrationResendRestoresAlertAfterRestart(t *testing.T) {
	a := startAlertmanager(t)
	a.send(incidentAlert())
	a.expect("firing WARNING · cart is down")
	a.stop()
	a.start()
	require.Empty(t, a.send())
	require.Len(t, a.send(incidentAlert()), 1)
}

func TestIntegrationInvalidAlertsAreRejected(t *testing.T) {
	a := startAlertmanager(t)
	for _, tc := range []struct {
		change       func(*postableAlert)
		code, firing int
	}{
		{func(p *postableAlert) { p.GeneratorURL = "not a URL" }, http.StatusUnprocessableEntity, 0},
		{func(p *postableAlert) { p.Labels["service.name"] = "cart" }, http.StatusBadRequest, 1},
		{func(p *postableAlert) { p.StartsAt = p.EndsAt.Add(time.Second) }, http.StatusBadRequest, 1},
	} {
		batch := []postableAlert{client.newAlert(t.Context(), incidentAlert()), client.newAlert(t.Context(), incidentAlert())}
		tc.change(&batch[0])
		require.Equal(t, StatusError{Code: tc.code}, client.postAlerts(t.Context(), a.Receiver, batch))
		require.Len(t, a.send(), tc.firing)
	}
}

func TestAlertsWithoutLocationGetTheDefault(t *testing.T) {
	c, incident := client, incidentAlert()
	c.Location = event.Location{Namespace: "triflow", Cluster: "prod"}
	incident.Labels.Location.Namespace = "shop"
	condition := relay.ConditionAlert(event.Event{Condition: event.Condition{Name: "TriflowOverloaded"}})
	require.Subset(t, c.newAlert(t.Context(), incident).Labels, map[string]string{"namespace": "shop", "cluster": "prod"})
	require.Subset(t, c.newAlert(t.Context(), condition).Labels, map[string]string{"namespace": "triflow", "cluster": "prod"})
}
