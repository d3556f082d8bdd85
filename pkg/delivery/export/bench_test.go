package export

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	collectorv1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	resourcev1 "go.opentelemetry.io/proto/otlp/resource/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/delivery/handoff"
)

// typicalRequest returns spans of about 380 bytes with 10 attributes each and 12 resource
// attributes.
func typicalRequest(b *testing.B, spans int, seed uint64) []byte {
	rng := rand.New(rand.NewPCG(seed, 2))
	attributes := func(n int) (out []*commonv1.KeyValue) {
		for i := range n {
			out = append(out, &commonv1.KeyValue{Key: fmt.Sprintf("some.attribute.%d", i), Value: &commonv1.AnyValue{
				Value: &commonv1.AnyValue_StringValue{StringValue: fmt.Sprint("value ", rng.IntN(20))},
			}})
		}
		return out
	}
	ss := &tracev1.ScopeSpans{Scope: &commonv1.InstrumentationScope{Name: "shop"}}
	for range spans {
		id := fmt.Appendf(nil, "%08x%08x", rng.Uint32(), rng.Uint32())
		ss.Spans = append(ss.Spans, &tracev1.Span{
			TraceId: id, SpanId: id[:8], Name: "GET /cart/{id}", StartTimeUnixNano: rng.Uint64(), EndTimeUnixNano: rng.Uint64(),
			Attributes: attributes(10),
		})
	}

	out, err := proto.Marshal(&collectorv1.ExportTraceServiceRequest{ResourceSpans: []*tracev1.ResourceSpans{{
		Resource: &resourcev1.Resource{Attributes: attributes(12)}, ScopeSpans: []*tracev1.ScopeSpans{ss},
	}}})
	require.NoError(b, err)
	return out
}

func BenchmarkCompress(b *testing.B) {
	payload := typicalRequest(b, 512, 1)
	for _, kind := range []Compression{Gzip, Zstd} {
		b.Run(string(kind), func(b *testing.B) {
			p, size := newCompressor(kind), 0
			b.SetBytes(int64(len(payload)))

			for b.Loop() {
				size = len(p.compress(payload))
			}
			b.ReportMetric(float64(len(payload))/float64(size), "ratio")
			b.ReportMetric(float64(b.Elapsed().Microseconds())/float64(b.N)/512, "µs/span")
		})
	}
}

// BenchmarkExport sends 50-span requests to a local no-op server. One operation is one span.
func BenchmarkExport(b *testing.B) {
	var payloads [64][]byte // distinct, so that batching does not inflate the compression ratio
	for i := range payloads {
		payloads[i] = typicalRequest(b, 50, uint64(i))
	}

	for name, batch := range map[string]BatchConfig{"unbatched": {Items: 1}, "batched": {}} {
		for _, kind := range []Compression{None, Gzip, Zstd} {
			b.Run(name+"/"+string(kind), func(b *testing.B) {
				x, err := New(Config{
					Name: "tempo", Signal: traces, Batch: batch, Compression: kind, Endpoints: []Endpoint{{URL: "grpc://" + startNoopServer(b, kind)}},
				}, Deps{Now: time.Now, Rand: rand.Float64})
				require.NoError(b, err)
				ctx, cancel := context.WithCancel(b.Context())
				runErr := make(chan error, 1)
				go func() { runErr <- x.Run(ctx) }()
				var pending sync.WaitGroup
				b.ResetTimer()

				for n := 0; n < b.N; n += 50 {
					pending.Add(1)
					require.NoError(b, x.Push(ctx, handoff.Batch{Signal: traces, Items: 50, Payload: payloads[n/50%len(payloads)], Done: pending.Done}))
				}
				pending.Wait()
				b.StopTimer()
				b.ReportMetric(float64(x.Stats().Endpoints[0].Sent)*50/float64(b.N), "requests/batch")
				cancel()
				require.NoError(b, <-runErr)
			})
		}
	}
}

// startNoopServer returns the address of a server that accepts requests without decoding them.
func startNoopServer(b *testing.B, kind Compression) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(b, err)

	server := grpc.NewServer(grpc.ForceServerCodecV2(noopCodec{}),
		grpc.RPCDecompressor(noopDecompressor(kind))) //nolint:staticcheck // the alternative is a process-wide registration
	collectorv1.RegisterTraceServiceServer(server, noopServer{})
	go func() { _ = server.Serve(listener) }() // returns on Stop
	b.Cleanup(server.Stop)
	return listener.Addr().String()
}

type noopServer struct {
	collectorv1.UnimplementedTraceServiceServer
}

func (noopServer) Export(context.Context, *collectorv1.ExportTraceServiceRequest) (*collectorv1.ExportTraceServiceResponse, error) {
	return &collectorv1.ExportTraceServiceResponse{}, nil
}

type noopCodec struct{}

func (noopCodec) Name() string { return "proto" }

func (noopCodec) Marshal(any) (mem.BufferSlice, error) { return nil, nil }

func (noopCodec) Unmarshal(mem.BufferSlice, any) error { return nil }

type noopDecompressor string

func (d noopDecompressor) Type() string { return string(d) }

func (noopDecompressor) Do(r io.Reader) ([]byte, error) {
	_, err := io.Copy(io.Discard, r)
	return nil, err
}
