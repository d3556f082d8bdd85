package system

import (
	"context"
	"encoding/hex"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	collectorpb "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
)

// partitionedSetup is one ingestion process that partitions spans across two assembly replicas.
type partitionedSetup struct {
	t                *testing.T
	assemblies       [2]*process
	clients          [2]assemblyv1.AssemblyServiceClient
	ingestion        ingestionv1.IngestionServiceClient
	otlp             collectorpb.TraceServiceClient
	ingestionProcess *process
	sent             uint64 // requests
}

// One assembly replica is killed under load. Its unacknowledged spans must go to the other, and its
// stored traces must survive a restart.
func TestIntegrationAssemblyFailover(t *testing.T) {
	t.Parallel()
	data, ports := tempPath(t, "data"), freePorts(t, 3)
	sampling := "127.0.0.1:" + ports[2]
	start(t, "sampling", "--data", data, "--listen", sampling, "--admin", "127.0.0.1:0", "--sampling-opamp", "")
	p := &partitionedSetup{t: t}
	startAssembly := func(i int) {
		p.assemblies[i] = start(t, "assembly", "--data", data+"/"+ports[i], "--listen", "127.0.0.1:"+ports[i], "--admin", "127.0.0.1:0",
			"--peer", "sampling=static:///"+sampling, "--peer", unreachablePeer("anomaly"), "--assembly-trace-idle-timeout", "300ms", "--assembly-trace-max-wait", "1s")
	}
	for i := range p.assemblies {
		startAssembly(i)
		p.clients[i] = assemblyv1.NewAssemblyServiceClient(p.dial("127.0.0.1:" + ports[i]))
	}
	rpc := "127.0.0.1:" + freePorts(t, 1)[0]
	p.ingestionProcess = start(t, "ingestion", "--data", data, "--listen", rpc, "--admin", "127.0.0.1:0", "--ingestion-grpc", "127.0.0.1:0", "--ingestion-http", "127.0.0.1:0",
		"--peer", "assembly=static:///127.0.0.1:"+ports[0]+",127.0.0.1:"+ports[1], "--peer", "sampling=static:///"+sampling,
		"--peer", unreachablePeer("anomaly"), "--peer", unreachablePeer("logs"))
	p.ingestion = ingestionv1.NewIngestionServiceClient(p.dial(rpc))
	p.otlp = collectorpb.NewTraceServiceClient(p.dial(p.ingestionProcess.match(`receiving OTLP.*grpc.address=(\S+)`)[0]))

	traces := p.send(30)
	p.drain()
	counts := [3]int{}
	for _, trace := range traces {
		first, second := p.spans(0, trace), p.spans(1, trace)
		require.Equal(t, spansPerTrace, first+second, "trace %s", trace)
		require.True(t, first == 0 || second == 0, "trace %s must be complete on one replica", trace)
		counts[first/spansPerTrace]++
	}
	require.InDelta(t, len(traces)/2, counts[0], float64(len(traces))/5)

	traces = append(traces, p.send(10)...)
	p.assemblies[1].kill()
	traces = append(traces, p.send(20)...)
	p.drain()
	startAssembly(1)
	for _, trace := range traces {
		require.Contains(t, []int{p.spans(0, trace), p.spans(1, trace)}, spansPerTrace, "trace %s must be complete on one replica", trace)
	}
}

func (p *partitionedSetup) dial(address string) *grpc.ClientConn {
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithDefaultCallOptions(grpc.WaitForReady(true)))
	require.NoError(p.t, err)
	p.t.Cleanup(func() { require.NoError(p.t, conn.Close()) })
	return conn
}

// send exports the given number of requests and returns their trace IDs.
func (p *partitionedSetup) send(requests int) (ids []string) {
	for range requests {
		p.sent++
		request := traces(p.sent)
		_, err := p.otlp.Export(p.t.Context(), request)
		require.NoError(p.t, err)
		spans := request.GetResourceSpans()[0].GetScopeSpans()[0].GetSpans()
		for i := 0; i < len(spans); i += spansPerTrace {
			ids = append(ids, hex.EncodeToString(spans[i].GetTraceId()))
		}
	}
	return ids
}

// drain waits until assembly has acknowledged every span.
func (p *partitionedSetup) drain() {
	p.t.Helper()
	p.ingestionProcess.await(2*time.Minute, "the backlog to drain", func() bool {
		l, err := p.ingestion.GetLedger(p.t.Context(), &ingestionv1.GetLedgerRequest{})
		require.NoError(p.t, err)
		spans := l.GetSignals()[0]
		return spans.GetAccepted() == p.sent*tracesPerRequest*spansPerTrace && spans.GetDone() == spans.GetAccepted()
	})
}

// spans returns the number of spans of a trace that one replica stores.
func (p *partitionedSetup) spans(assembly int, trace string) int {
	ctx, cancel := context.WithTimeout(p.t.Context(), 20*time.Second)
	defer cancel()
	got, err := p.clients[assembly].GetTrace(ctx, &assemblyv1.GetTraceRequest{TraceId: trace})
	if status.Code(err) == codes.NotFound {
		return 0
	}
	require.NoError(p.t, err)
	n := 0
	for _, r := range got.GetResourceSpans() {
		for _, s := range r.GetScopeSpans() {
			n += len(s.GetSpans())
		}
	}
	return n
}
