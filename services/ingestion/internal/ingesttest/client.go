package ingesttest

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/mem"
)

// Client sends requests to a receiver whose output goes to Sink.
type Client struct {
	Conn *grpc.ClientConn
	URL  string // of the HTTP endpoint
	Sink *Sink

	grpcAddr string
	http     http.Client
}

// NewClient returns a plaintext client. The caller must close it.
func NewClient(t testing.TB, grpcAddr, httpAddr net.Addr, sink *Sink) *Client {
	conn, err := grpc.NewClient("passthrough:///"+grpcAddr.String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	return &Client{Conn: conn, URL: "http://" + httpAddr.String(), Sink: sink, grpcAddr: grpcAddr.String(), http: http.Client{Transport: &http.Transport{}}}
}

// Close closes the client's connections.
func (c *Client) Close() error {
	c.http.CloseIdleConnections()
	return c.Conn.Close()
}

// Do sends an HTTP request and returns the response and its body.
func (c *Client) Do(t testing.TB, method, path, kind, encoding string, b []byte) (*http.Response, string) {
	req, err := http.NewRequestWithContext(t.Context(), method, c.URL+path, bytes.NewReader(b))
	require.NoError(t, err)
	req.Header.Set("Content-Type", kind)
	if encoding != "" {
		req.Header.Set("Content-Encoding", encoding)
	}

	resp, err := c.http.Do(req)
	require.NoError(t, err)
	defer func() { require.NoError(t, resp.Body.Close()) }()

	body, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	return resp, strings.ToValidUTF8(string(body), "")
}

// Export sends an encoded trace request over gRPC.
func (c *Client) Export(t testing.TB, b []byte, opts ...grpc.CallOption) ([]byte, error) {
	var out []byte
	err := c.Conn.Invoke(t.Context(), TraceExport, b, &out, append(opts, grpc.ForceCodecV2(RawCodec{}))...)
	return out, err
}

// RequireServing checks that a valid request reaches the sink over both transports.
func (c *Client) RequireServing(t testing.TB) {
	t.Helper()
	out, err := c.Export(t, Request(t, Span(1)))
	require.NoError(t, err)
	require.Empty(t, out)
	resp, body := c.Do(t, http.MethodPost, "/v1/traces", "application/x-protobuf", "", Request(t, Span(1)))
	require.Equal(t, http.StatusOK, resp.StatusCode, body)

	for range 2 {
		require.Equal(t, 1, (<-c.Sink.Got).Items)
	}
}

// RawCodec is a gRPC client codec for messages that are already encoded.
type RawCodec struct{}

// Name implements encoding.CodecV2.
func (RawCodec) Name() string { return "proto" }

// Marshal implements encoding.CodecV2.
func (RawCodec) Marshal(v any) (mem.BufferSlice, error) {
	return mem.BufferSlice{mem.SliceBuffer(v.([]byte))}, nil
}

// Unmarshal implements encoding.CodecV2.
func (RawCodec) Unmarshal(data mem.BufferSlice, v any) error {
	*v.(*[]byte) = data.Materialize()
	return nil
}

// TraceExport is the gRPC method that exports traces.
const TraceExport = "/opentelemetry.proto.collector.trace.v1.TraceService/Export"

// ExportMethods lists the gRPC export methods by signal.
var ExportMethods = [3]string{
	TraceExport,
	"/opentelemetry.proto.collector.logs.v1.LogsService/Export",
	"/opentelemetry.proto.collector.metrics.v1.MetricsService/Export",
}

// RawClient sends arbitrary bytes to a gRPC server over HTTP/2.
type RawClient struct {
	http.Client
	URL string
}

// NewRawClient returns a client for the gRPC server of c.
func NewRawClient(t testing.TB, c *Client) *RawClient {
	var p http.Protocols
	p.SetUnencryptedHTTP2(true)
	transport := &http.Transport{Protocols: &p}
	t.Cleanup(transport.CloseIdleConnections)
	return &RawClient{http.Client{Transport: transport}, "http://" + c.grpcAddr}
}

// Frame prepends the gRPC message prefix to b.
func Frame(flag byte, b []byte) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{flag}, uint32(len(b))), b...)
}

// Send makes a call and returns its status code and message.
func (c *RawClient) Send(t testing.TB, path, encoding string, body []byte) (codes.Code, string) {
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, c.URL+path, bytes.NewReader(body))
	require.NoError(t, err)
	req.Header.Set("Content-Type", "application/grpc")
	req.Header.Set("TE", "trailers")
	if encoding != "" {
		req.Header.Set("Grpc-Encoding", encoding)
	}

	resp, err := c.Do(req)
	require.NoError(t, err)
	defer func() { require.NoError(t, resp.Body.Close()) }()

	_, err = io.ReadAll(resp.Body)
	require.NoError(t, err)

	end := resp.Trailer
	if resp.Header.Get("Grpc-Status") != "" { // trailers-only response
		end = resp.Header
	}

	code, err := strconv.Atoi(end.Get("Grpc-Status"))
	require.NoError(t, err)
	text, err := url.PathUnescape(end.Get("Grpc-Message"))
	require.NoError(t, err)
	return codes.Code(code), text
}
