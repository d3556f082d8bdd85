package ingestion

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	collectorv1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/internal/testing/loopback"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/services/ingestion/internal/ingesttest"
	"github.com/triflow/triflow/services/ingestion/internal/receipt"
)

// testInstance is a running service with an attestation endpoint.
type testInstance struct {
	*testService
	rpc       net.Listener
	publicKey string
	reader    *metric.ManualReader
	client    ingestionv1.AttestationServiceClient
	serve     func() // starts the attestation endpoint
}

// startInstances starts services that are each other's attestation peers.
func startInstances(t *testing.T, names ...string) map[string]*testInstance {
	all := map[string]*testInstance{}
	file := "instances:\n"
	dir := map[string]string{}
	for _, name := range names {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		dir[name] = t.TempDir()
		public, err := AttestationPublicKey(filepath.Join(dir[name], "attestation.key"))
		require.NoError(t, err)

		all[name] = &testInstance{rpc: l, publicKey: public}
		file += fmt.Sprintf("  - {name: %s, address: %q, public_key: %q}\n", name, l.Addr(), public)
	}

	path := filepath.Join(t.TempDir(), "peers.yaml")
	require.NoError(t, os.WriteFile(path, []byte(file), 0o600))

	for _, name := range names {
		all[name].start(t, name, path, dir[name])
	}

	for _, name := range names {
		all[name].serve()
	}
	return all
}

func (i *testInstance) start(t *testing.T, name, peers, dir string) {
	cfg := smallConfig()
	cfg.Name, cfg.AttestationPeers = name, peers
	to := ingesttest.NewSink()
	close(to.Open)

	i.reader = metric.NewManualReader()
	meters := metric.NewMeterProvider(metric.WithReader(i.reader))
	i.testService = startWith(t, cfg, dir, to, meters.Meter("ingestion"))
	g := grpc.NewServer()
	i.Register(g)
	conn, err := grpc.NewClient("passthrough:///"+i.rpc.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)

	i.client = ingestionv1.NewAttestationServiceClient(conn)
	ended := make(chan struct{})
	served := false
	i.serve = func() {
		served = true
		go func() { defer close(ended); _ = g.Serve(i.rpc) }()
	}
	t.Cleanup(func() {
		require.NoError(t, conn.Close())
		g.Stop()
		if served {
			<-ended
		}
	})
}

// receiptCount returns the count on a lateral edge of the data flow graph.
func (i *testInstance) receiptCount(t *testing.T, from, to string) uint64 {
	flow, err := i.api.GetDataFlow(t.Context(), nil)
	require.NoError(t, err)

	for _, e := range flow.GetEdges() {
		if e.GetFrom() == from && e.GetTo() == to {
			require.Equal(t, ingestionv1.FlowDirection_FLOW_DIRECTION_LATERAL, e.GetDirection())
			return e.GetItems()
		}
	}
	require.Fail(t, "no edge", "%s to %s", from, to)
	return 0
}

func (i *testInstance) faults(t *testing.T, class ingestionv1.FaultClass) []*ingestionv1.Fault {
	list, err := i.api.ListFaults(t.Context(), &ingestionv1.ListFaultsRequest{Class: class})
	require.NoError(t, err)
	return list.GetFaults()
}

func (i *testInstance) consistency(t *testing.T) float64 {
	list, err := i.api.ListSenders(t.Context(), &ingestionv1.ListSendersRequest{})
	require.NoError(t, err)
	require.Len(t, list.GetSenders(), 1)
	return list.GetSenders()[0].GetQuality().GetConsistency()
}

// counterSum sums a counter over all attributes.
func (i *testInstance) counterSum(t *testing.T, name string) (sum int64) {
	var all metricdata.ResourceMetrics
	require.NoError(t, i.reader.Collect(t.Context(), &all))

	for _, scope := range all.ScopeMetrics {
		for _, m := range scope.Metrics {
			if m.Name == name {
				for _, p := range m.Data.(metricdata.Sum[int64]).DataPoints {
					sum += p.Value
				}
			}
		}
	}
	return sum
}

const (
	byzantine = ingestionv1.FaultClass_FAULT_CLASS_BYZANTINE
	crash     = ingestionv1.FaultClass_FAULT_CLASS_CRASH
	response  = ingestionv1.FaultClass_FAULT_CLASS_RESPONSE
)

// waitForExchange waits until a and b have each sent the given number of receipts.
func waitForExchange(t *testing.T, all map[string]*testInstance, receipts uint64) {
	for _, pair := range [][2]string{{"a", "b"}, {"b", "a"}} {
		sink, other := "collector/"+pair[0], "collector/"+pair[1]
		require.Eventually(t, func() bool { return all[pair[0]].receiptCount(t, sink, other) >= receipts }, 20*time.Second, 5*time.Millisecond)
	}
}

func TestFailoverIsNotAContradiction(t *testing.T) {
	t.Parallel()
	all := startInstances(t, "a", "b")
	for n := range byte(3) {
		b := ingesttest.Request(t, ingesttest.SequencedSpans(int64(n)*2+1, ingesttest.Span(n+1), ingesttest.Span(n+101))...)
		_, err := all["a"].Export(t, b)
		require.NoError(t, err)
		resp, body := all["b"].Do(t, "POST", "/v1/traces", typeProtobuf, "gzip", ingesttest.Gzip(t, b))
		require.Equal(t, 200, resp.StatusCode, body)
	}
	waitForExchange(t, all, 3)

	for name, s := range all {
		require.Empty(t, s.faults(t, byzantine), name)
		require.EqualValues(t, 1, s.consistency(t), name)
		require.Zero(t, s.counterSum(t, "triflow.ingestion.attestation.contradictions"))
		require.EqualValues(t, 3, s.counterSum(t, "triflow.ingestion.attestation.signed"))
	}
	require.EqualValues(t, 3, all["a"].receiptCount(t, "collector/b", "collector/a"))
}

// tamperingProxy forwards traces with one attribute modified.
type tamperingProxy struct {
	collectorv1.UnimplementedTraceServiceServer
	to collectorv1.TraceServiceClient
}

func (p *tamperingProxy) Export(ctx context.Context, r *collectorv1.ExportTraceServiceRequest) (*collectorv1.ExportTraceServiceResponse, error) {
	for _, kv := range r.GetResourceSpans()[0].GetScopeSpans()[0].GetSpans()[1].GetAttributes() {
		if kv.GetKey() == "card" {
			kv.GetValue().Value = &commonv1.AnyValue_StringValue{StringValue: "none"}
		}
	}
	return p.to.Export(ctx, r)
}

// startProxy starts a tamperingProxy in front of i and returns its client.
func (i *testInstance) startProxy(t *testing.T) collectorv1.TraceServiceClient {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)

	g := grpc.NewServer()
	collectorv1.RegisterTraceServiceServer(g, &tamperingProxy{to: collectorv1.NewTraceServiceClient(i.Conn)})

	ended := make(chan struct{})
	go func() { defer close(ended); _ = g.Serve(l) }()

	conn, err := grpc.NewClient("passthrough:///"+l.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	t.Cleanup(func() {
		require.NoError(t, conn.Close())
		g.Stop()
		<-ended
	})
	return collectorv1.NewTraceServiceClient(conn)
}

func TestTamperingIsDetectedByBothInstances(t *testing.T) {
	t.Parallel()
	all := startInstances(t, "a", "b")
	b := ingesttest.Request(t, ingesttest.SequencedSpans(1, ingesttest.Span(1), ingesttest.Span(2))...)
	_, err := all["a"].Export(t, b)
	require.NoError(t, err)
	_, err = all["b"].startProxy(t).Export(t.Context(), &collectorv1.ExportTraceServiceRequest{
		ResourceSpans: []*tracev1.ResourceSpans{{ScopeSpans: []*tracev1.ScopeSpans{{Spans: ingesttest.SequencedSpans(1, ingesttest.Span(1), ingesttest.Span(2))}}}},
	})
	require.NoError(t, err)

	arrived := <-all["b"].Sink.Got
	require.NotEqual(t, b, arrived.Payload, "the proxy modified the request")

	for name, s := range all {
		require.Eventually(t, func() bool { return len(s.faults(t, byzantine)) > 0 }, 20*time.Second, 5*time.Millisecond, name)
	}
	waitForExchange(t, all, 1)
	ring, err := receipt.NewKeyring(map[string]string{"a": all["a"].publicKey, "b": all["b"].publicKey})
	require.NoError(t, err)

	for name, s := range all {
		found := s.faults(t, byzantine)
		require.Len(t, found, 1, name)
		require.Equal(t, "contradiction", found[0].GetKind())
		require.Equal(t, "a, b", found[0].GetSubject(), "two instances can only tie")
		require.EqualValues(t, 1, found[0].GetCount(), "reported once")

		for _, part := range []string{
			"batch 1 of default/unknown_service/" + ingesttest.SDKStream, "no majority",
			fmt.Sprintf("sha256 %x, signed", sha256.Sum256(b)), fmt.Sprintf("sha256 %x, signed", sha256.Sum256(arrived.Payload)),
		} {
			require.Contains(t, found[0].GetText(), part)
		}

		for _, r := range parseEvidence(t, found[0].GetText()) {
			require.NoError(t, ring.Verify(r), "the evidence is verifiable")
		}
		require.Zero(t, s.consistency(t), name)
		require.EqualValues(t, 1, s.counterSum(t, "triflow.ingestion.attestation.contradictions"), name)
	}
}

// parseEvidence extracts the two receipts from a fault's text.
func parseEvidence(t *testing.T, text string) (out []receipt.Receipt) {
	found := regexp.MustCompile(`([ab]) at (\S+): sha256 (\w+), signed ([^;]+)`).FindAllStringSubmatch(text, -1)
	require.Len(t, found, 2)

	for _, f := range found {
		at, err := time.Parse(time.RFC3339Nano, f[2])
		require.NoError(t, err)

		r := receipt.Receipt{Instance: f[1], Time: at.UnixNano(), Batch: receipt.Batch{
			Stream: "default/unknown_service/" + ingesttest.SDKStream, Sequence: 1, Signal: handoffv1.Signal_SIGNAL_TRACES,
		}}
		_, err = hex.Decode(r.Digest[:], []byte(f[3]))
		require.NoError(t, err)
		_, err = base64.StdEncoding.Decode(r.Signature[:], []byte(f[4]))
		require.NoError(t, err)

		out = append(out, r)
	}
	return out
}

func TestMajorityIdentifiesTamperedInstance(t *testing.T) {
	t.Parallel()
	all := startInstances(t, "a", "b", "c")
	b := ingesttest.Request(t, ingesttest.SequencedSpans(1, ingesttest.Span(1), ingesttest.Span(2))...)
	for _, name := range []string{"a", "c"} {
		_, err := all[name].Export(t, b)
		require.NoError(t, err)
	}

	_, err := all["b"].startProxy(t).Export(t.Context(), &collectorv1.ExportTraceServiceRequest{
		ResourceSpans: []*tracev1.ResourceSpans{{ScopeSpans: []*tracev1.ScopeSpans{{Spans: ingesttest.SequencedSpans(1, ingesttest.Span(1), ingesttest.Span(2))}}}},
	})
	require.NoError(t, err)

	for name, s := range all {
		require.Eventually(t, func() bool {
			for _, f := range s.faults(t, byzantine) {
				if f.GetSubject() == "b" {
					require.Contains(t, f.GetText(), "2 of 3 agree against b")
					return true
				}
			}
			return false
		}, 20*time.Second, 5*time.Millisecond, name)
		require.Eventually(t, func() bool { return s.consistency(t) == 0 }, 20*time.Second, 5*time.Millisecond, name)
	}
}

func TestModifiedResendIsClientFault(t *testing.T) {
	t.Parallel()
	all := startInstances(t, "a", "b")
	_, err := all["a"].Export(t, ingesttest.Request(t, ingesttest.SequencedSpans(1, ingesttest.Span(1), ingesttest.Span(2))...))
	require.NoError(t, err)
	_, err = all["a"].Export(t, ingesttest.Request(t, ingesttest.SequencedSpans(1, ingesttest.Span(1), ingesttest.Span(3))...))
	require.NoError(t, err)
	require.Eventually(t, func() bool { return len(all["a"].faults(t, response)) > 0 }, 20*time.Second, 5*time.Millisecond)
	f := all["a"].faults(t, response)[0]
	require.Equal(t, "digest", f.GetKind())
	require.Equal(t, "default/unknown_service", f.GetSubject())
	require.Contains(t, f.GetText(), "batch was resent with different contents")
}

func TestReceiptsAreDeliveredAfterPeerOutage(t *testing.T) {
	t.Parallel()

	ports, err := loopback.Ports(1)
	require.NoError(t, err)

	address := "127.0.0.1:" + ports[0]
	keyA, keyB, dirB := t.TempDir(), filepath.Join(t.TempDir(), "b.key"), t.TempDir()
	publicA, err := AttestationPublicKey(filepath.Join(keyA, "attestation.key"))
	require.NoError(t, err)
	publicB, err := AttestationPublicKey(keyB)
	require.NoError(t, err)
	peers := filepath.Join(t.TempDir(), "peers.yaml")
	listenerA, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(peers, fmt.Appendf(nil, "instances:\n- {name: a, address: %q, public_key: %q}\n- {name: b, address: %q, public_key: %q}\n",
		listenerA.Addr(), publicA, address, publicB), 0o600))
	a := &testInstance{rpc: listenerA}
	a.start(t, "a", peers, keyA)
	a.serve()
	_, err = a.Export(t, ingesttest.Request(t, ingesttest.SequencedSpans(1, ingesttest.Span(1))...))
	require.NoError(t, err)
	require.Equal(t, 1, (<-a.Sink.Got).Items)
	require.Eventually(t, func() bool { return len(a.faults(t, crash)) > 0 }, 20*time.Second, 5*time.Millisecond)
	f := a.faults(t, crash)[0]
	require.Equal(t, "unreachable", f.GetKind())
	require.Equal(t, "b", f.GetSubject())
	a.RequireServing(t)
	require.Empty(t, a.faults(t, byzantine))

	listenerB, err := net.Listen("tcp", address)
	require.NoError(t, err)
	require.NoError(t, os.Rename(keyB, filepath.Join(dirB, "attestation.key")))

	b := &testInstance{rpc: listenerB}
	b.start(t, "b", peers, dirB)
	b.serve()
	require.Eventually(t, func() bool { return a.receiptCount(t, "collector/a", "collector/b") == 1 }, 20*time.Second, 5*time.Millisecond)
	require.EqualValues(t, 1, b.receiptCount(t, "collector/a", "collector/b"))
}

func TestInvalidReceiptsAreRejected(t *testing.T) {
	t.Parallel()
	all := startInstances(t, "a", "b")
	forged, unknown := ingesttest.SignReceipt(t, "b", "x", 1, "lie").Proto(), ingesttest.SignReceipt(t, "unknown", "x", 1, "lie").Proto()
	many := make([]*ingestionv1.Receipt, 1001)
	for name, test := range map[string]struct {
		receipts []*ingestionv1.Receipt
		code     codes.Code
		text     string
	}{
		"forged":   {[]*ingestionv1.Receipt{forged}, codes.PermissionDenied, `receipts[0]: receipt of "b" for batch 1 of "default/cart/` + ingesttest.SDKStream + `": invalid signature`},
		"unknown":  {[]*ingestionv1.Receipt{unknown}, codes.PermissionDenied, `receipts[0]: receipt of "unknown": unknown instance`},
		"too many": {many, codes.InvalidArgument, "must have at most 1000 entries, got 1001"},
		"empty":    {many[:1], codes.InvalidArgument, "receipts[0]: instance name must be 1 to 128 bytes, got 0"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := all["a"].client.Compare(t.Context(), &ingestionv1.CompareRequest{Receipts: test.receipts})
			require.Equal(t, test.code, status.Code(err))
			require.ErrorContains(t, err, test.text)
		})
	}

	found := all["a"].faults(t, byzantine)
	require.Len(t, found, 1, "unknown instances are not reported as faults")
	require.Equal(t, []string{"rejected", "b"}, []string{found[0].GetKind(), found[0].GetSubject()})
	require.Contains(t, found[0].GetText(), "sent by 127.0.0.1")
	require.EqualValues(t, 2, all["a"].counterSum(t, "triflow.ingestion.attestation.rejected"))
	out, err := all["a"].client.Compare(t.Context(), &ingestionv1.CompareRequest{})
	require.NoError(t, err)
	require.Empty(t, out.GetConflicts())
}

func TestContradictionReachesBothInstances(t *testing.T) {
	t.Parallel()
	all := startInstances(t, "a", "b")
	_, err := all["a"].Export(t, ingesttest.Request(t, ingesttest.SequencedSpans(7, ingesttest.Span(1))...))
	require.NoError(t, err)

	exchanged := func() bool { return all["a"].receiptCount(t, "collector/a", "collector/b") == 1 }
	require.Eventually(t, exchanged, 20*time.Second, 5*time.Millisecond)
	_, err = all["b"].Export(t, ingesttest.Request(t, ingesttest.SequencedSpans(7, ingesttest.Span(2))...))
	require.NoError(t, err)
	require.Eventually(t, func() bool { return len(all["a"].faults(t, byzantine)) == 1 }, 20*time.Second, 5*time.Millisecond)
	require.Len(t, all["b"].faults(t, byzantine), 1)
}

func TestInvalidAttestationConfig(t *testing.T) {
	t.Parallel()

	cfg := smallConfig()
	cfg.AttestationPeers = filepath.Join(t.TempDir(), "peers.yaml")
	to := ingesttest.NewSink()
	deps := Deps{Log: slog.New(slog.DiscardHandler), Now: time.Now, Rand: rand.Float64, Dir: t.TempDir(), Traces: to, Logs: to, Metrics: to}
	_, err := New(cfg, deps)
	require.ErrorContains(t, err, "read ingestion.attestation-peers")
	cfg.AttestationKey = t.TempDir()
	_, err = New(cfg, deps)
	require.ErrorContains(t, err, "ingestion.attestation-key")
}
