package system

import (
	"encoding/binary"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	collectorpb "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	resourcepb "go.opentelemetry.io/proto/otlp/resource/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/triflow/triflow/internal/testing/testenv"
)

// coverage reports which ingestion instances contributed to a response.
type coverage struct {
	Instances   int
	Unreachable []string
}

// Two ingestion instances share a Redis and receive spans from the same service.
func TestIntegrationGatewayMergesIngestionInstances(t *testing.T) {
	t.Parallel()
	ports := freePorts(t, 3)
	redisPort, ports := ports[2], ports[:2]
	redis := launch(t, testenv.Program(t, "redis-server"), "--port", redisPort, "--bind", "127.0.0.1", "--save", "", "--dir", t.TempDir())
	t.Cleanup(redis.stop)
	var instances []*process
	for i, port := range ports {
		p := start(t, "ingestion", "--data", t.TempDir(), "--listen", "127.0.0.1:"+port, "--admin", "127.0.0.1:0", "--ingestion-grpc", "127.0.0.1:0",
			"--ingestion-http", "127.0.0.1:0", "--redis", "redis://127.0.0.1:"+redisPort, "--peer", unreachablePeer("assembly"), "--peer", unreachablePeer("anomaly"), "--peer", unreachablePeer("logs"), "--peer", unreachablePeer("sampling"))
		export(t, p.match(`receiving OTLP.*grpc.address=(\S+)`)[0], 3+i)
		instances = append(instances, p)
	}

	s := &system{t: t, gateway: start(t, "gateway", "--gateway-listen", "127.0.0.1:0", "--admin", "127.0.0.1:0",
		"--peer", "ingestion=static:///127.0.0.1:"+ports[0]+",127.0.0.1:"+ports[1])}
	s.rest = "http://" + s.gateway.match(`serving.*service=gateway server.address=(\S+)`)[0]

	accepted, batches, cov := s.ingested()
	require.Equal(t, uint64(3+4), accepted)
	require.Equal(t, uint64(2), batches)
	require.Equal(t, coverage{Instances: 2}, cov)
	var tenants struct{ GlobalLimits bool }
	s.gateway.await(time.Minute, "tenant limits shared through Redis", func() bool {
		require.Equal(t, http.StatusOK, s.get("/api/v1/ingestion/tenants", &tenants))
		return tenants.GlobalLimits
	})

	instances[0].kill()

	accepted, batches, cov = s.ingested()
	require.Equal(t, uint64(4), accepted)
	require.Equal(t, uint64(1), batches)
	require.Equal(t, coverage{Instances: 2, Unreachable: []string{"127.0.0.1:" + ports[0]}}, cov)

	instances[1].kill()
	require.Equal(t, http.StatusServiceUnavailable, s.get("/api/v1/ingestion/ledger", nil))
}

// ingested returns the span and batch counts of the only sender.
func (s *system) ingested() (accepted, batches uint64, cov coverage) {
	s.t.Helper()
	var ledger struct{ Coverage coverage }
	require.Equal(s.t, http.StatusOK, s.get("/api/v1/ingestion/ledger", &ledger))
	var list struct {
		Senders []struct {
			Service           string
			Accepted, Batches uint64 `json:",string"`
		}
		Coverage coverage
	}
	require.Equal(s.t, http.StatusOK, s.get("/api/v1/ingestion/senders?service=cart", &list))
	require.Len(s.t, list.Senders, 1)
	require.Equal(s.t, s.accepted(), list.Senders[0].Accepted)
	if len(ledger.Coverage.Unreachable) == 0 {
		ledger.Coverage.Unreachable, list.Coverage.Unreachable = nil, nil
	}
	require.Equal(s.t, ledger.Coverage, list.Coverage)
	return s.accepted(), list.Senders[0].Batches, list.Coverage
}

// export sends one batch of spans from the service "cart".
func export(t *testing.T, address string, spans int) {
	t.Helper()

	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer func() { require.NoError(t, conn.Close()) }()
	var all []*tracepb.Span
	for i := range spans {
		id := binary.BigEndian.AppendUint64(nil, uint64(i+1))
		all = append(all, &tracepb.Span{TraceId: append(id, id...), SpanId: id, Name: "work"})
	}

	cart := &commonpb.KeyValue{Key: "service.name", Value: &commonpb.AnyValue{Value: &commonpb.AnyValue_StringValue{StringValue: "cart"}}}
	_, err = collectorpb.NewTraceServiceClient(conn).Export(t.Context(), &collectorpb.ExportTraceServiceRequest{ResourceSpans: []*tracepb.ResourceSpans{{
		Resource: &resourcepb.Resource{Attributes: []*commonpb.KeyValue{cart}}, ScopeSpans: []*tracepb.ScopeSpans{{Spans: all}},
	}}})
	require.NoError(t, err)
}
