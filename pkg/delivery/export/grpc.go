package export

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"

	statusv1 "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc"
	grpcbackoff "google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/encoding/gzip"
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
)

// transport sends requests to one backend. It must be safe for concurrent use.
type transport interface {
	// send exports a request. It returns when ctx is done and does not access the payloads
	// afterward.
	send(ctx context.Context, p exportRequest, compressed bool) outcome
	close() error
}

// rawCodec passes encoded messages through unchanged.
type rawCodec struct{}

// Name implements encoding.CodecV2.
func (rawCodec) Name() string { return "proto" }

// Marshal implements encoding.CodecV2. It copies the payloads because gRPC may still read them
// after a canceled call returns.
func (rawCodec) Marshal(v any) (mem.BufferSlice, error) {
	p, ok := v.(exportRequest)
	if !ok {
		return nil, fmt.Errorf("cannot marshal %T: expected exportRequest", v)
	}
	var out mem.BufferSlice
	for _, frag := range p.fragments {
		out = append(out, mem.Copy(frag.payload, mem.DefaultBufferPool()))
	}
	return out, nil
}

// Unmarshal implements encoding.CodecV2.
func (rawCodec) Unmarshal(data mem.BufferSlice, v any) error {
	b, ok := v.(*[]byte)
	if !ok {
		return fmt.Errorf("cannot unmarshal into %T: expected *[]byte", v)
	}

	*b = data.Materialize()
	return nil
}

type grpcTransport struct {
	conn         *grpc.ClientConn
	method       string
	headers      *headers
	tenantHeader string // optional
	options      []grpc.CallOption
}

func newGRPC(u *url.URL, cfg Config, h *headers, k *reloadingTLS) (*grpcTransport, error) {
	// Keep gRPC's reconnect backoff no longer than the retry backoff.
	reconnect := grpcbackoff.Config{BaseDelay: cfg.Retry.Initial, Multiplier: 2, Jitter: 0.2, MaxDelay: cfg.Retry.Max}
	options := []grpc.DialOption{
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: reconnect, MinConnectTimeout: cfg.Timeout}),
		grpc.WithDisableServiceConfig(), grpc.WithDisableRetry(),
	}
	if isTLS(u) {
		options = append(options, grpc.WithTransportCredentials(reloadingCredentials{credentials.NewTLS(nil), k}))
	} else {
		options = append(options, grpc.WithTransportCredentials(insecure.NewCredentials()))
	}
	if name := k.Get().ServerName; name != "" {
		options = append(options, grpc.WithAuthority(name))
	}
	if p := newCompressor(cfg.Compression); p != nil {
		options = append(options, grpc.WithCompressor(p)) //nolint:staticcheck // the alternative is a process-wide registration
	}

	conn, err := grpc.NewClient("dns:///"+u.Host, options...)
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", u, err)
	}
	return &grpcTransport{conn, grpcMethod(cfg.Signal), h, strings.ToLower(cfg.TenantHeader), []grpc.CallOption{
		grpc.ForceCodecV2(rawCodec{}), grpc.MaxCallRecvMsgSize(maxResponseBytes), experimental.AcceptCompressors(gzip.Name),
	}}, nil
}

func (t *grpcTransport) send(ctx context.Context, p exportRequest, compressed bool) outcome {
	md := metadata.MD{}
	t.headers.forEach(func(name, value string) { md.Set(name, value) })
	if t.tenantHeader != "" && p.tenant != "" {
		md.Set(t.tenantHeader, p.tenant)
	}

	options := t.options
	if !compressed {
		options = append(slices.Clone(options), grpc.UseCompressor(encoding.Identity))
	}
	var resp []byte
	if err := t.conn.Invoke(metadata.NewOutgoingContext(ctx, md), t.method, p, &resp, options...); err != nil {
		return classifyGRPCError(err)
	}
	return parseResponse(resp, "", p.items)
}

func (t *grpcTransport) close() error { return t.conn.Close() }

// statusMessage returns the message of an encoded google.rpc.Status.
func statusMessage(body []byte) (string, error) {
	var s statusv1.Status
	err := proto.Unmarshal(body, &s)
	return s.GetMessage(), err
}
