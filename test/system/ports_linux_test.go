package system

import (
	"crypto/rand"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/internal/testing/testenv"
	"github.com/triflow/triflow/test/harness/netns"
)

// rpcPorts has the default gRPC port of each service. Its admin port is 100 higher.
var rpcPorts = map[string]int{
	"ingestion": 7401, "sampling": 7402, "assembly": 7403, "logs": 7404, "anomaly": 7405, "diagnosis": 7406, "remediation": 7407,
}

// Each service runs on its own host, and listens on all addresses as in the Kustomize base. A client
// without credentials, on a ninth host, then sends every known request to every listening port.
func TestIntegrationPortsAreClosedWithoutCredentials(t *testing.T) {
	t.Parallel()

	hosts := startHosts(t)
	client := newAnonymousClient(t, hosts.network.Hub)
	hosts.seed(client)

	served := map[string][]string{}

	for _, h := range hosts.all {
		for _, port := range h.listeningPorts(t) {
			served[h.service+":"+port] = client.explore(net.JoinHostPort(h.ip, port))
		}
	}

	mutualTLS := []string{requiresCertificate}
	admin := []string{"GET /healthz", "GET /metrics", "GET /readyz"}

	assert.Equal(t, map[string][]string{
		"ingestion:7401": mutualTLS, "ingestion:7501": admin,
		"sampling:7402": mutualTLS, "sampling:7502": admin,
		"assembly:7403": mutualTLS, "assembly:7503": admin,
		"logs:7404": mutualTLS, "logs:7504": admin,
		"anomaly:7405": mutualTLS, "anomaly:7505": admin,
		"diagnosis:7406": mutualTLS, "diagnosis:7506": admin,
		"remediation:7407": mutualTLS, "remediation:7507": admin,
		"sampling:7420": mutualTLS,
		"gateway:7508":  admin,

		"ingestion:4317": {
			"gRPC /grpc.health.v1.Health/Check",
			"gRPC /grpc.health.v1.Health/List",
			"gRPC /grpc.health.v1.Health/Watch",
			"gRPC /grpc.reflection.v1.ServerReflection/ServerReflectionInfo, only as default",
			"gRPC /grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo, only as default",
			"gRPC /opentelemetry.proto.collector.logs.v1.LogsService/Export, only as default",
			"gRPC /opentelemetry.proto.collector.metrics.v1.MetricsService/Export, only as default",
			"gRPC /opentelemetry.proto.collector.trace.v1.TraceService/Export, only as default",
		},
		"ingestion:4318": {
			"POST /api/v2/spans, only as default",
			"POST /v1/logs, only as default",
			"POST /v1/metrics, only as default",
			"POST /v1/traces, only as default",
		},
		"sampling:4320": nil,
		"sampling:5778": {"GET / (any path)", "GET /sampling?service=payroll, only as default"},
		"sampling:5779": {
			"gRPC /grpc.reflection.v1.ServerReflection/ServerReflectionInfo, only as default",
			"gRPC /grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo, only as default",
			"gRPC /jaeger.api_v2.SamplingManager/GetSamplingStrategy, only as default",
		},
		"gateway:8080": {
			"DELETE /auth/session", // ends only the session of the request
			"GET / (any path)",     // the static files of the web UI
			"GET /auth/providers",
			"GET /healthz",
			"GET /readyz",
			"POST /api/v1/alerts, only as default",
			"POST /grpc.health.v1.Health/Check",
			"gRPC /grpc.health.v1.Health/Check",
		},
	}, served)

	hosts.awaitSeed(client)

	stop := client.do(hosts.address("gateway", "8080"), httpRequest{method: http.MethodGet, target: "/api/v1/remediation-stop"}, "", hosts.token)
	require.Equal(t, http.StatusOK, stop.status, stop.body)
	require.NotRegexp(t, `"stopped":\s*true`, stop.body)

	// Remediation learns from this response that it must not start plans.
	settings := client.do(hosts.address("gateway", "8080"), httpRequest{method: http.MethodGet, target: "/api/v1/ingestion/settings"}, "", hosts.token)
	require.Regexp(t, `"acceptsAnonymousSenders":\s*true`, settings.body)
}

// host runs one service in its own network namespace.
type host struct {
	service, ip string
	namespace   netns.Namespace
	process     *process
}

// serviceHosts is a network with one host for each service.
type serviceHosts struct {
	t       *testing.T
	network *netns.Network
	all     []*host // the gateway is last
	token   string  // the generated token
}

func startHosts(t *testing.T) *serviceHosts {
	for _, name := range []string{"ip", "nft", "ss"} {
		testenv.Program(t, name)
	}

	if os.Geteuid() != 0 {
		testenv.Missing(t, "network namespaces require root")
	}

	names := append(services[:], "gateway")

	network, err := netns.New(0, len(names))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, network.Close()) })

	hosts := &serviceHosts{t: t, network: network}

	var peers []string

	for i, service := range names {
		h := &host{service: service, ip: fmt.Sprintf("%s.%d", network.Subnet, i+1), namespace: network.Hosts[i]}
		hosts.all = append(hosts.all, h)

		if port, ok := rpcPorts[service]; ok {
			peers = append(peers, fmt.Sprintf("%s=static:///%s:%d", service, h.ip, port))
		}
	}

	env := []string{
		"TRIFLOW_INTERNAL_SECRET=" + rand.Text() + rand.Text(), "TRIFLOW_PEER=" + strings.Join(peers, ";"), "TRIFLOW_PROFILES=true",
		"TRIFLOW_INGESTION_GRPC=0.0.0.0:4317", "TRIFLOW_INGESTION_HTTP=0.0.0.0:4318", "TRIFLOW_GATEWAY_LISTEN=0.0.0.0:8080",
		"TRIFLOW_SAMPLING_REMOTE_GRPC=0.0.0.0:5779", "TRIFLOW_SAMPLING_REMOTE_HTTP=0.0.0.0:5778", "TRIFLOW_SAMPLING_OPAMP=0.0.0.0:4320",
		"TRIFLOW_SAMPLING_RAFT=0.0.0.0:7420", "TRIFLOW_SAMPLING_VOTERS=node-1=" + hosts.address("sampling", "7420"),
	}
	for _, h := range hosts.all {
		h.start(t, env)
	}

	for _, h := range hosts.all {
		h.process.match(`msg=serving`)
	}

	token, err := os.ReadFile(hosts.gateway().match(`generated token.* file\.path=(\S+)`)[0])
	require.NoError(t, err)

	hosts.token = strings.TrimSpace(string(token))

	return hosts
}

func (h *host) start(t *testing.T, env []string) {
	args := []string{"netns", "exec", string(h.namespace), binaryPath, "serve", h.service, "--data", t.TempDir()}

	if port, ok := rpcPorts[h.service]; ok {
		args = append(args, fmt.Sprint("--listen=0.0.0.0:", port), fmt.Sprint("--admin=0.0.0.0:", port+100))
	} else {
		args = append(args, "--admin=0.0.0.0:7508")
	}

	h.process = launchWithEnv(t, env, "ip", args...)
	h.process.name = h.service
	t.Cleanup(h.process.stop)
}

// listeningPorts returns the TCP ports that the kernel lists. It fails the test for a UDP port.
func (h *host) listeningPorts(t *testing.T) (ports []string) {
	sockets, err := h.namespace.Command("", "ss", "--no-header", "--listening", "--numeric", "--tcp", "--udp")
	require.NoError(t, err)

	for line := range strings.Lines(sockets) {
		fields := strings.Fields(line)
		require.Equal(t, "tcp", fields[0], line)

		_, port, err := net.SplitHostPort(fields[4])
		require.NoError(t, err)

		ports = append(ports, port)
	}

	return ports
}

func (s *serviceHosts) gateway() *process { return s.all[len(s.all)-1].process }

func (s *serviceHosts) address(service, port string) string {
	i := slices.IndexFunc(s.all, func(h *host) bool { return h.service == service })
	return net.JoinHostPort(s.all[i].ip, port)
}

// seed stores a log record in each tenant. Only the default tenant accepts it without the token.
func (s *serviceHosts) seed(client *anonymousClient) {
	export := httpRequest{method: http.MethodPost, target: "/v1/logs", body: oneLogRecord}

	for tenant, token := range map[string]string{"default": "", otherTenant: s.token} {
		s.gateway().await(time.Minute, "the export to "+tenant, func() bool {
			return client.do(s.address("ingestion", "4318"), export, tenant, token).status == http.StatusOK
		})
	}

	s.awaitSeed(client)
}

// awaitSeed waits until the token can read the log record of each tenant.
func (s *serviceHosts) awaitSeed(client *anonymousClient) {
	search := httpRequest{method: http.MethodGet, target: "/api/v1/logs"}

	for _, tenant := range []string{"default", otherTenant} {
		s.gateway().await(time.Minute, "the log record of "+tenant, func() bool {
			return strings.Contains(client.do(s.address("gateway", "8080"), search, tenant, s.token).body, plantedText)
		})
	}
}
