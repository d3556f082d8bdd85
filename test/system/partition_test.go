package system

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	collectorpb "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/internal/clickhousetest"
	"github.com/triflow/triflow/pkg/spanseries"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
)

// partitionedCluster has two ingestion instances that discover assembly replicas through Consul.
// Each replica has its own database, which shows where every span was delivered.
type partitionedCluster struct {
	*cluster
	consul, anomaly string
	addresses       [nodes]string // of the assembly replicas
	databases       [nodes]string
	ingestion       [2]ingestionv1.IngestionServiceClient
	otlp            [2]collectorpb.TraceServiceClient
}

// Every trace is split over two ingestion instances while assembly is scaled from one replica to
// three, one is paused until it loses its partitions and then resumed, and another is killed.
func TestIntegrationPartitionsMoveWithoutSplittingTraces(t *testing.T) {
	t.Parallel()
	c := newPartitionedCluster(t)
	begin, stop := time.Now(), c.sendSplitTraces()
	defer stop()
	c.awaitOwners(0)
	c.awaitDecisions(0)
	c.register("assembly", c.addresses[1])
	c.register("assembly", c.addresses[2])
	c.awaitOwners(0, 1, 2)
	c.awaitDecisions(1)

	paused := c.nodes[1].cmd.Process
	require.NoError(t, paused.Signal(syscall.SIGSTOP))
	defer paused.Signal(syscall.SIGCONT)
	c.awaitOwners(0, 2)
	require.NoError(t, paused.Signal(syscall.SIGCONT))
	c.awaitOwners(0, 1, 2)
	c.awaitDecisions(2)

	c.nodes[2].kill()
	c.updateConsul("deregister/"+c.addresses[2], "")
	c.awaitOwners(0, 1)
	c.startAssembly(2) // only to read its store
	traces := stop()
	for _, in := range c.ingestion {
		c.nodes[0].await(2*time.Minute, "the backlog to drain", func() bool {
			l, err := in.GetLedger(t.Context(), &ingestionv1.GetLedgerRequest{})
			require.NoError(t, err)
			return l.GetSignals()[0].GetDone() == traces
		})
	}

	byTrace := c.storedSpans()
	var lost, split, doubled int
	for n := uint64(0); n < traces; n += errorEvery {
		switch stored := byTrace[hex.EncodeToString(splitTraceID(n))]; {
		case slices.Max(stored[:]) == 0:
			lost++
		case slices.Max(stored[:]) == 1:
			split++
		case stored[0]+stored[1]+stored[2] > 2:
			doubled++
		}
	}
	var received, counted uint64
	for _, n := range c.nodes {
		n.await(time.Minute, "pending spans to be decided or discarded", func() bool { return n.ledger(t).GetPending() == 0 })
		received += n.ledger(t).GetReceived()
	}
	c.nodes[0].await(time.Minute, "span metrics", func() bool {
		counted = c.countedSpans(begin)
		return counted >= 2*traces
	})
	t.Logf("%d must-keep traces: %d lost, %d split, %d doubled; %d spans: %d in the ledgers, %d in span metrics",
		traces/errorEvery, lost, split, doubled, 2*traces, received, counted)
	require.Zero(t, lost)
	require.Zero(t, split)
	// The overcount depends on how long the flush that a fault interrupts takes, so it is only logged.
	require.GreaterOrEqual(t, received, 2*traces)
}

func newPartitionedCluster(t *testing.T) *partitionedCluster {
	var addresses []string
	for _, port := range freePorts(t, nodes+5) {
		addresses = append(addresses, "127.0.0.1:"+port)
	}
	c := &partitionedCluster{
		cluster:   &cluster{t: t, data: t.TempDir(), raft: addresses[nodes : nodes+1], rpc: addresses[nodes+1 : nodes+2]},
		addresses: [nodes]string(addresses), anomaly: addresses[nodes+2], consul: startConsul(t),
	}
	c.voters = append(c.voters, c.startVoter(0))
	start(t, "anomaly", "--data", c.data, "--listen", c.anomaly, "--admin", "127.0.0.1:0", "--peer", unreachablePeer("logs"))
	for i := range c.nodes {
		c.databases[i] = clickhousetest.New(t).URL
		c.startAssembly(i)
	}
	c.setPolicies(false)
	c.register("sampling", c.rpc[0])
	c.register("assembly", c.addresses[0])
	for i, address := range addresses[nodes+3:] {
		p := start(t, "ingestion", "--data", fmt.Sprintf("%s/ingestion%d", c.data, i), "--listen", address, "--admin", "127.0.0.1:0",
			"--ingestion-grpc", "127.0.0.1:0", "--ingestion-http", "127.0.0.1:0", "--discovery", "consul", "--consul", c.consul)
		c.ingestion[i] = ingestionv1.NewIngestionServiceClient(c.dial(address))
		c.otlp[i] = collectorpb.NewTraceServiceClient(c.dial(p.match(`receiving OTLP.*grpc.address=(\S+)`)[0]))
	}
	return c
}

func (c *partitionedCluster) startAssembly(i int) {
	c.nodes[i] = &node{
		process: start(c.t, "assembly", "--data", fmt.Sprintf("%s/node%d", c.data, i), "--listen", c.addresses[i], "--admin", "127.0.0.1:0",
			"--peer", "sampling=static:///"+c.rpc[0], "--peer", "anomaly=static:///"+c.anomaly,
			"--clickhouse", c.databases[i], "--assembly-trace-idle-timeout", "4s", "--assembly-trace-max-wait", "6s"),
		assembly: assemblyv1.NewAssemblyServiceClient(c.dial(c.addresses[i])),
	}
}

// register adds an instance to Consul without a health check, so that only the test removes it.
func (c *partitionedCluster) register(service, address string) {
	host, port, _ := strings.Cut(address, ":")
	c.updateConsul("register", fmt.Sprintf(`{"ID": %q, "Name": "triflow-%s", "Address": %q, "Port": %s}`, address, service, host, port))
}

func (c *partitionedCluster) updateConsul(path, body string) {
	request, err := http.NewRequestWithContext(c.t.Context(), http.MethodPut, c.consul+"/v1/agent/service/"+path, strings.NewReader(body))
	require.NoError(c.t, err)
	response, err := http.DefaultClient.Do(request)
	require.NoError(c.t, err)
	require.NoError(c.t, response.Body.Close())
	require.Equal(c.t, http.StatusOK, response.StatusCode)
}

// awaitOwners waits until both ingestion instances send partitions to exactly the given replicas.
func (c *partitionedCluster) awaitOwners(want ...int) {
	c.t.Helper()
	for _, in := range c.ingestion {
		c.nodes[0].await(2*time.Minute, fmt.Sprint("owners ", want), func() bool {
			list, err := in.ListDestinations(c.t.Context(), &ingestionv1.ListDestinationsRequest{})
			require.NoError(c.t, err)
			var got []int
			for _, e := range list.GetDestinations()[0].GetEndpoints() {
				if e.GetPartitions() > 0 {
					got = append(got, slices.Index(c.addresses[:], e.GetAddress()))
				}
			}
			slices.Sort(got)
			return slices.Equal(want, got)
		})
	}
}

// awaitDecisions waits until a replica has dropped traces in several flushes. The first flush after a
// move is large, and the new owner would repeat it if the next fault interrupted its report.
func (c *partitionedCluster) awaitDecisions(i int) {
	c.t.Helper()
	n := c.nodes[i]
	for range 5 {
		before := n.ledger(c.t).GetTracesDropped()
		n.await(2*time.Minute, "decisions", func() bool { return n.ledger(c.t).GetTracesDropped() > before })
	}
}

const (
	errorEvery      = 2  // traces per trace with an error
	childDelaySteps = 10 // steps between the root of a trace and its child
)

func splitTraceID(n uint64) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, n+1), (n+1)*0x9e3779b97f4a7c15)
}

// sendSplitTraces sends the root of each trace to one ingestion instance, and its child, which may
// have an error, to the other. stop completes the traces and returns their number.
func (c *partitionedCluster) sendSplitTraces() (stop func() uint64) {
	export := func(to int, step uint64) {
		var spans []*tracepb.Span
		for n, now := step*tracesPerStep, uint64(time.Now().UnixNano()); n < (step+1)*tracesPerStep; n++ {
			s := &tracepb.Span{
				TraceId: splitTraceID(n), SpanId: binary.BigEndian.AppendUint64(nil, uint64(to+1)), Name: "work",
				Kind: tracepb.Span_SPAN_KIND_INTERNAL, StartTimeUnixNano: now - 2e6, EndTimeUnixNano: now - 1e6,
			}
			if to == 1 {
				s.ParentSpanId = binary.BigEndian.AppendUint64(nil, 1)
			}
			if to == 1 && n%errorEvery == 0 {
				s.Status = &tracepb.Status{Code: tracepb.Status_STATUS_CODE_ERROR}
			}
			spans = append(spans, s)
		}
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		_, err := c.otlp[to].Export(ctx, &collectorpb.ExportTraceServiceRequest{ResourceSpans: []*tracepb.ResourceSpans{{
			ScopeSpans: []*tracepb.ScopeSpans{{Spans: spans}},
		}}})
		assert.NoError(c.t, err)
	}
	var roots, children uint64 // steps
	var wg sync.WaitGroup
	ctx, cancel := context.WithCancel(c.t.Context())
	wg.Go(func() {
		tick := time.NewTicker(loadStep)
		defer tick.Stop()
		for ; ctx.Err() == nil; <-tick.C {
			export(0, roots)
			if roots++; roots > childDelaySteps {
				export(1, children)
				children++
			}
		}
		for ; children < roots; children++ {
			export(1, children)
		}
	})
	return func() uint64 {
		cancel()
		wg.Wait()
		return roots * tracesPerStep
	}
}

// storedSpans returns the number of spans on each replica, by trace ID.
func (c *partitionedCluster) storedSpans() map[string][nodes]int {
	byTrace := map[string][nodes]int{}
	for i, n := range c.nodes {
		for in := (&assemblyv1.SearchTracesRequest{PageSize: 200, SettledOnly: true}); ; {
			got, err := n.assembly.SearchTraces(c.t.Context(), in)
			require.NoError(c.t, err)
			for _, s := range got.GetTraces() {
				stored := byTrace[s.GetTraceId()]
				stored[i] = int(s.GetSpanCount())
				byTrace[s.GetTraceId()] = stored
			}
			if in.PageToken = got.GetNextPageToken(); in.PageToken == "" {
				break
			}
		}
	}
	return byTrace
}

// countedSpans returns the number of spans in span metrics.
func (c *partitionedCluster) countedSpans(since time.Time) (n uint64) {
	got, err := anomalyv1.NewSeriesServiceClient(c.dial(c.anomaly)).ReadIncrements(c.t.Context(), &anomalyv1.ReadIncrementsRequest{
		Selectors: []string{spanseries.Spans}, StartTime: timestamppb.New(since.Add(-time.Minute)), EndTime: timestamppb.New(time.Now().Add(time.Minute)),
	})
	require.NoError(c.t, err)
	for _, s := range got.GetSeries() {
		for _, increment := range s.GetIncrements() {
			n += uint64(increment.GetCount())
		}
	}
	return n
}
