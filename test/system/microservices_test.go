package system

import (
	"cmp"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/internal/testing/testca"
	"github.com/triflow/triflow/internal/testing/testenv"
	"github.com/triflow/triflow/pkg/security/certificate"
)

// services lists the services that have an internal gRPC API.
var services = [...]string{"sampling", "anomaly", "assembly", "logs", "diagnosis", "remediation", "ingestion"}

// All eight services run as separate processes with static discovery and mTLS. Their shared Redis
// is killed when the fault starts.
func TestIntegrationMicroservicesSurviveRedisLoss(t *testing.T) {
	t.Parallel()
	port := freePorts(t, 1)[0]
	redis := launch(t, testenv.Program(t, "redis-server"), "--port", port, "--bind", "127.0.0.1", "--save", "", "--dir", t.TempDir())
	t.Cleanup(redis.stop)
	ports := freePorts(t, len(services))
	args := append(internalTLSFlags(t, t.TempDir()), "--redis", "redis://127.0.0.1:"+port)
	for i, service := range services {
		args = append(args, "--peer", service+"=static:///127.0.0.1:"+ports[i])
	}

	s := startMicroservices(t, tempPath(t, "data"), ports, args...)
	diagnose(t, s, startShop(t, s), "failing-service", redis.kill)
	l := s.ledger()
	require.Equal(t, l.Received, l.sum(), "the ledger must balance: %+v", l)
}

func TestIntegrationConsulDiscovery(t *testing.T) {
	t.Parallel()
	s := startMicroservices(t, tempPath(t, "data"), []string{"0", "0", "0", "0", "0", "0", "0"}, "--discovery", "consul", "--consul", startConsul(t))
	diagnose(t, s, startShop(t, s), "slow-leaf", func() {})
}

// Only diagnosis reads the knowledge file, but the anomaly service selects the series of a large tenant.
func TestCustomStateOpensIncidentInLargeTenant(t *testing.T) {
	t.Parallel()
	knowledge, config := tempPath(t, "backup.yaml"), tempPath(t, "triflow.yaml")
	require.NoError(t, os.WriteFile(config, fmt.Appendf(nil, "diagnosis: {knowledge-files: [%q]}", knowledge), 0o600))
	require.NoError(t, os.WriteFile(knowledge, []byte(`
symptoms:
  - {name: stale_backup, description: a stale backup, severity: warning, title: 'The backup of {entity} is stale'}
metrics:
  - {names: [backup_age_hours], class: status, states: [{symptom: stale_backup, above: 26, for: 5m}]}`), 0o600))

	ports := freePorts(t, len(services))
	args := []string{"--config", config}
	for i, service := range services {
		args = append(args, "--peer", service+"=static:///127.0.0.1:"+ports[i])
	}

	s := startMicroservices(t, tempPath(t, "data"), ports, args...)
	now := time.Now()
	for minutes := 8; minutes > 0; minutes-- {
		at := uint64(now.Add(-time.Duration(minutes) * time.Minute).UnixNano())
		request := metricPayload(resourceWith("service.name", "db"), gaugeMetric("backup_age_hours", at, 30))
		for i := range 5200 {
			other := metricPayload(resourceWith("service.name", "web"), gaugeMetric(fmt.Sprint("gauge_", i), at, 1))
			request.body = append(request.body, other.body...)
		}

		s.deliver([]payload{request})
	}

	s.gateway.await(diagnosisTimeout, "an incident", func() bool { return len(s.incidents()) > 0 })
	require.Equal(t, "The backup of db is stale", s.incidents()[0].Title)
}

// startConsul runs a Consul agent until the test ends and returns its URL.
func startConsul(t *testing.T) string {
	t.Helper()
	consul := testenv.Program(t, cmp.Or(os.Getenv("TRIFLOW_CONSUL"), "consul"))
	ports := freePorts(t, 3)
	agentURL := "http://127.0.0.1:" + ports[0]
	agent := launch(t, consul, "agent", "-dev", "-bind", "127.0.0.1", "-http-port", ports[0], "-server-port", ports[1],
		"-serf-lan-port", ports[2], "-dns-port", "-1", "-grpc-port", "-1", "-serf-wan-port", "-1")
	t.Cleanup(agent.kill) // Consul exits with code 1 on SIGINT
	agent.match(`(New leader elected|leader elected)`)
	return agentURL
}

// startMicroservices starts each service as a separate process on the corresponding port.
func startMicroservices(t *testing.T, data string, ports []string, args ...string) *system {
	t.Helper()
	s := &system{t: t}
	var processes []*process
	for i, service := range services {
		serviceArgs := []string{service, "--data", data, "--listen", "127.0.0.1:" + ports[i], "--admin", "127.0.0.1:0"}
		switch service {
		case "ingestion":
			serviceArgs = append(serviceArgs, "--ingestion-grpc", "127.0.0.1:0", "--ingestion-http", "127.0.0.1:0")
		case "sampling":
			serviceArgs = append(serviceArgs, "--sampling-opamp", "127.0.0.1:0")
		}

		processes = append(processes, start(t, append(serviceArgs, args...)...))
	}

	s.gateway = start(t, append([]string{"gateway", "--gateway-listen", "127.0.0.1:0", "--admin", "127.0.0.1:0"}, args...)...)
	s.rest = "http://" + s.gateway.match(`serving.*service=gateway server.address=(\S+)`)[0]
	for _, p := range processes {
		p.match(`serving.*service=(` + p.name + `) `)
		if p.name == "ingestion" {
			s.otlp = p.match(`receiving OTLP.*grpc.address=(\S+)`)[0]
			s.otlpHTTP = "http://" + p.match(`receiving OTLP.*http.address=(\S+)`)[0]
		}
	}

	for _, path := range []string{
		"/api/v1/ingestion/ledger", "/api/v1/sampling/policies", "/api/v1/services", "/api/v1/logs", "/api/v1/anomalies",
		"/api/v1/incidents", "/api/v1/remediations",
	} {
		s.gateway.await(time.Minute, "a response from "+path, func() bool { return s.get(path, nil) == http.StatusOK })
	}
	return s
}

// internalTLSFlags writes mTLS certificates to dir and returns the flags that use them.
func internalTLSFlags(t *testing.T, dir string) []string {
	t.Helper()
	testca.New(t, "internal").Issue(dir, certificate.PeerName)
	return []string{
		"--internal-tls-ca-file", filepath.Join(dir, "ca.pem"), "--internal-tls-cert-file", filepath.Join(dir, "cert.pem"),
		"--internal-tls-key-file", filepath.Join(dir, "key.pem"),
	}
}
