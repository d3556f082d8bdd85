package system

import (
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/triflow/triflow/internal/testing/clickhousetest"
)

func TestSecondInstanceOnEmbeddedStorageIsRefused(t *testing.T) {
	t.Parallel()
	port := freePorts(t, 1)[0]
	start(t, "sampling", "--listen", "127.0.0.1:"+port, "--admin", "127.0.0.1:0").match(`serving.*service=sampling `)

	args := func(data string) []string {
		return []string{
			"remediation", "--data", data, "--listen", "127.0.0.1:0", "--admin", "127.0.0.1:0",
			"--peer", "sampling=static:///127.0.0.1:" + port, "--peer", unreachablePeer("diagnosis"),
		}
	}
	data := t.TempDir()
	first := start(t, args(data)...)
	first.match(`serving`)
	first.kill()

	restarted := start(t, args(data)...)
	restarted.match(`serving`)
	require.NotContains(t, restarted.output.String(), "another instance")

	second := start(t, args(t.TempDir())...)
	select {
	case <-second.exited:
	case <-time.After(time.Minute):
		require.Fail(t, "the second instance is still running")
	}
	require.Error(t, second.err)
	require.Regexp(t, `another instance is running .* set --clickhouse`, second.output.String())
}

func TestIntegrationReplicaWithOtherStorageIsRefused(t *testing.T) {
	t.Parallel()
	shared := []string{"--clickhouse", clickhousetest.New(t).URL}
	for service, storage := range map[string][2][]string{"assembly": {shared, nil}, "logs": {nil, shared}} {
		port := freePorts(t, 1)[0]
		start(t, "sampling", "--listen", "127.0.0.1:"+port, "--admin", "127.0.0.1:0").match(`became leader`)

		run := func(storage []string) *process {
			return start(t, append([]string{
				service, "--data", t.TempDir(), "--listen", "127.0.0.1:0", "--admin", "127.0.0.1:0", "--peer", "sampling=static:///127.0.0.1:" + port,
			}, storage...)...)
		}
		first := run(storage[0])
		first.match(`serving`)

		second := run(storage[1])
		var refused *process
		select {
		case <-first.exited: // it had not yet reached sampling
			refused = first
		case <-second.exited:
			refused = second
		case <-time.After(time.Minute):
			require.Fail(t, "both instances are still running")
		}
		require.Regexp(t, `another instance is running .* set --clickhouse on all instances`, refused.output.String())
	}
}

func TestIntegrationAllKeepsRemediationStateInClickHouse(t *testing.T) {
	t.Parallel()
	db := clickhousetest.New(t)
	s := startAll(t, t.TempDir(), "--clickhouse", db.URL)
	require.Equal(t, http.StatusOK, doJSON(t, http.MethodPut, s.rest+"/api/v1/remediation-stop", `{"stopped": true, "reason": "migration"}`, nil))
	s.gateway.kill()

	_, body := startAll(t, t.TempDir(), "--clickhouse", db.URL).getText("/api/v1/remediation-stop")
	require.Contains(t, body, "migration")
}

const twoStepPlaybook = `playbooks:
  - name: two-steps
    steps: [{webhook: {url: %[1]s/first}}, {webhook: {url: %[1]s/second}}]
    verify: {stable_for: 1s, timeout: 2s}
`

// The active instances are killed and lose their disks while the second step of a run is in progress
// and no notification has been delivered.
func TestIntegrationDiagnosisAndRemediationFailOver(t *testing.T) {
	t.Parallel()
	var failedOver atomic.Bool
	steps, notifications := new(output), new(output)
	target := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		switch accept := failedOver.Load(); {
		case r.URL.Path != "/notify":
			steps.read(strings.NewReader(r.URL.Path + " " + r.Header.Get("Idempotency-Key")))
			if r.URL.Path == "/second" && !accept {
				<-r.Context().Done()
			}
		case accept:
			notifications.read(strings.NewReader(string(body)))
		default:
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	t.Cleanup(target.Close)
	playbooks := tempPath(t, "playbooks.yaml")
	require.NoError(t, os.WriteFile(playbooks, fmt.Appendf(nil, twoStepPlaybook, target.URL), 0o600))
	incidentDB, planDB := clickhousetest.New(t), clickhousetest.New(t)
	planDB.SetReachable(false)
	s, startReplica := startWithReplicas(t, map[string][]string{
		"diagnosis": {"--clickhouse", incidentDB.URL},
		"remediation": {
			"--clickhouse", planDB.URL, "--remediation-playbooks", playbooks, "--remediation-webhook-allow=127.0.0.1", "--remediation-webhook-secret=key",
			"--notify-webhook", target.URL + "/notify", "--notify-webhook-secret=key",
		},
	})
	holders := []*process{startReplica("diagnosis", 0), startReplica("remediation", 0)}
	holders[1].match("not ready.*shared storage is unavailable")
	planDB.SetReachable(true)

	for _, p := range holders {
		p.match("instance is active")
	}

	for _, p := range []*process{startReplica("diagnosis", 1), startReplica("remediation", 1)} {
		p.match("instance is on standby")
		p.match("msg=serving")
	}

	// The incident opens while remediation cannot store anything.
	planDB.SetReachable(false)
	s.sendFailingService("cart", time.Now())
	holders[1].match("failed to plan.*shared storage is unavailable")
	planDB.SetReachable(true)
	type plan struct{ ID, IncidentID, PlanHash, Playbook, State string }
	var list struct{ Remediations []plan }
	s.gateway.await(time.Minute, "a plan", func() bool {
		return s.get("/api/v1/remediations", &list) == http.StatusOK && len(list.Remediations) > 0
	})
	require.Len(t, list.Remediations, 1)
	planned := list.Remediations[0]
	paths := []string{"/api/v1/incidents/" + planned.IncidentID, "/api/v1/evidence?incident_id=" + planned.IncidentID, "/api/v1/remediations/" + planned.ID}

	for _, path := range paths {
		s.gateway.await(time.Minute, path, func() bool { return s.get(path, nil) != http.StatusServiceUnavailable })

		for range 4 { // the gateway alternates between the instances
			require.Equal(t, http.StatusOK, s.get(path, nil), path)
		}
	}
	require.Equal(t, http.StatusOK, doJSON(t, http.MethodPost, s.rest+paths[2]+":approve", fmt.Sprintf(`{"plan_hash": %q}`, planned.PlanHash), nil))
	holders[1].await(time.Minute, "the second step", func() bool { return strings.Contains(steps.String(), "/second") })

	for _, p := range holders {
		p.kill()
		require.NoError(t, os.RemoveAll(p.args[2]))
	}
	failedOver.Store(true)
	s.gateway.await(2*time.Minute, "the end of the run", func() bool { return strings.Contains(notifications.String(), `"plan.finished"`) })
	require.Equal(t, 1, strings.Count(notifications.String(), `"incident.opened"`), "%s", notifications)
	require.Regexp(t, fmt.Sprintf(`^/first %[1]s/1\n(/second %[1]s/2\n){2,}$`, planned.ID), steps.String())

	for _, path := range paths {
		s.gateway.await(time.Minute, path, func() bool { return s.get(path, nil) == http.StatusOK })
	}
	require.Len(t, s.incidents(), 1)
	require.Equal(t, http.StatusOK, s.get("/api/v1/remediations", &list))

	for _, p := range list.Remediations { // another playbook may follow the run
		require.Equal(t, p.ID == planned.ID, p.Playbook == "two-steps")
		require.NotEqual(t, "REMEDIATION_STATE_FAILED", p.State)
	}

	out, err := exec.Command(binaryPath, "audit", "verify", "--server", s.rest).CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.Contains(t, string(out), "Verified entries 1 to")
}

// startWithReplicas starts the gateway and the services that are not in replicated, which has the
// flags of the others. startReplica starts instance 0 or 1 of one of those with an empty disk. The
// services use mTLS, and replicas advertise a name that is not in the certificate.
func startWithReplicas(t *testing.T, replicated map[string][]string) (s *system, startReplica func(service string, i int) *process) {
	t.Helper()
	ports, addresses := freePorts(t, 2*len(services)), map[string][]string{}
	common := append(internalTLSFlags(t, t.TempDir()), "--admin", "127.0.0.1:0")
	for i, service := range services {
		addresses[service] = []string{"127.0.0.1:" + ports[2*i]}
		if replicated[service] != nil {
			addresses[service] = append(addresses[service], "127.0.0.1:"+ports[2*i+1])
		}

		common = append(common, "--peer", service+"=static:///"+strings.Join(addresses[service], ","))
	}

	run := func(service string, i int, args ...string) *process {
		return start(t, slices.Concat([]string{service, "--data", t.TempDir(), "--listen", addresses[service][i]}, common, args)...)
	}
	run("sampling", 0).match("msg=serving")

	for _, service := range []string{"anomaly", "logs", "diagnosis"} {
		if replicated[service] == nil {
			run(service, 0)
		}
	}
	run("assembly", 0, "--assembly-trace-idle-timeout", "300ms")
	ingestion := run("ingestion", 0, "--ingestion-grpc", "127.0.0.1:0", "--ingestion-http", "127.0.0.1:0")
	s = &system{t: t, gateway: start(t, append([]string{"gateway", "--gateway-listen", "127.0.0.1:0"}, common...)...)}
	s.rest = "http://" + s.gateway.match(`serving.*service=gateway server.address=(\S+)`)[0]
	s.otlpHTTP = "http://" + ingestion.match(`receiving OTLP.*http.address=(\S+)`)[0]
	ingestion.match("msg=serving")
	return s, func(service string, i int) *process {
		return run(service, i, slices.Concat(replicated[service], []string{"--advertise", "localhost"})...)
	}
}

// sendFailingService sends 600 requests of the five minutes before now. Those of the last minute fail.
func (s *system) sendFailingService(name string, now time.Time) {
	s.t.Helper()

	traces := payload{path: "/v1/traces"}
	for age := 5 * time.Minute; age > 0; age -= time.Second / 2 {
		id, start := []byte(rand.Text()[:16]), uint64(now.Add(-age).UnixNano())
		span := &tracepb.Span{
			TraceId: id, SpanId: id[:8], Name: "GET /", Kind: tracepb.Span_SPAN_KIND_SERVER,
			StartTimeUnixNano: start, EndTimeUnixNano: start + uint64(20*time.Millisecond),
		}
		if age <= time.Minute {
			span.Status = &tracepb.Status{Code: tracepb.Status_STATUS_CODE_ERROR}
		}

		traces.body = append(traces.body, spanPayload(resourceWith("service.name", name), span).body...)
	}

	resp, body := s.postOTLP(traces)
	require.Equal(s.t, http.StatusOK, resp.StatusCode, body)
}
