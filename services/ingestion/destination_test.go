package ingestion

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	collectorv1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/triflow/triflow/services/ingestion/internal/ingesttest"
)

// metadataBackend also records request metadata.
type metadataBackend struct {
	traceBackend
	headers chan metadata.MD
}

func (b *metadataBackend) Export(ctx context.Context, r *collectorv1.ExportTraceServiceRequest) (*collectorv1.ExportTraceServiceResponse, error) {
	if len(r.GetResourceSpans()) > 0 {
		md, _ := metadata.FromIncomingContext(ctx)
		b.headers <- md
	}
	return b.traceBackend.Export(ctx, r)
}

func TestDestinationHeadersAndMerging(t *testing.T) {
	t.Parallel()

	g := &metadataBackend{traceBackend: traceBackend{got: make(chan *tracev1.Span, 100)}, headers: make(chan metadata.MD, 100)}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)

	server := grpc.NewServer()
	collectorv1.RegisterTraceServiceServer(server, g)

	ended := make(chan struct{})
	go func() { defer close(ended); _ = server.Serve(listener) }()
	defer func() { server.Stop(); <-ended }()

	token := filepath.Join(t.TempDir(), "token")
	require.NoError(t, os.WriteFile(token, []byte("hunter2\n"), 0o600))

	to := ingesttest.NewSink()
	close(to.Open)
	r := start(t, routesConfig(t, fmt.Sprintf(`
destinations:
  - name: mirror
    tenant_header: X-Tenant
    batch: {items: 3, linger: 1h}
    endpoints:
      - url: "grpc://%s"
        secrets: {Authorization: {file: %s, prefix: "Bearer "}}
pipelines:
  - {name: copy, signal: traces, stages: [{route: {to: [service, mirror]}}]}
`, listener.Addr(), token)), t.TempDir(), to)
	ctx := metadata.AppendToOutgoingContext(t.Context(), "x-scope-orgid", "acme")
	for i := range byte(3) {
		var out []byte
		require.NoError(t, r.Conn.Invoke(ctx, ingesttest.TraceExport, ingesttest.Request(t, namedSpan("GET /cart", i+1)), &out, grpc.ForceCodecV2(ingesttest.RawCodec{})))
	}

	for range 3 {
		require.Equal(t, "GET /cart", (<-g.got).GetName())
	}

	md := <-g.headers
	require.Empty(t, g.headers, "the requests were merged")
	require.Equal(t, []string{"Bearer hunter2"}, md.Get("authorization"))
	require.Equal(t, []string{"acme"}, md.Get("x-tenant"))
}
