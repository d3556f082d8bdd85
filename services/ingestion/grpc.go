package ingestion

import (
	"context"
	"net"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/unary"
)

// methods are those of OTLP, by signal.
var methods = [3]string{
	"/opentelemetry.proto.collector.trace.v1.TraceService/Export",
	"/opentelemetry.proto.collector.logs.v1.LogsService/Export",
	"/opentelemetry.proto.collector.metrics.v1.MetricsService/Export",
}

// grpcServer serves the three methods of OTLP.
func (s *Service) grpcServer() *unary.Server {
	served := map[string]unary.Method{}
	for i, path := range methods {
		served[path] = func(h *unary.Head) (unary.Call, error) {
			return newCall(s, otlp.Signal(i), h)
		}
	}
	return unary.New(served, unary.Options{
		Message: s.cfg.MaxBytes, Stray: s.stray, Streams: 1000, Encodings: encodings[:],
		ReadTime: callLimit, IdleTime: 10 * time.Minute, DrainTime: drainTime,
	})
}

// fromGRPC is the intake of a call to a stream, nil for none.
func (s *Service) fromGRPC(h *unary.Head, to *stream) exportRequest {
	return exportRequest{s: s, stream: to, sender: sender{
		tenant: h.Get(s.tenantHeader), address: hostOf(h.Peer),
		credential: fingerprint(h.Get("authorization")), userAgent: h.Get("user-agent"),
	}}
}

// stray counts a call that the server refused by its head.
func (s *Service) stray(h *unary.Head, err error) {
	var to *stream
	if i := slices.Index(methods[:], h.Path); i >= 0 {
		to = s.streams[i]
		to.requests.Add(1)
	}
	in := s.fromGRPC(h, to)
	in.tenant = s.unverifiedTenant(in.tenant)
	_ = in.rejectUnparsed(notSpoken(err))
}

// call is an export request over gRPC. It implements unary.Call.
type call struct {
	exportRequest
	got   *buffer
	start time.Time
}

// newCall lets a request in. The first with a token of an issuer waits for it, for 3 s at most, and the connection with it.
func newCall(s *Service, signal otlp.Signal, h *unary.Head) (_ unary.Call, err error) {
	c := &call{start: time.Now(), exportRequest: s.fromGRPC(h, s.streams[signal])}
	defer c.guard(&err)
	if rej := c.begin(context.Background(), h.Get("authorization")); rej != nil {
		return nil, c.done(context.Background(), c.rejectUnparsed(rej))
	}
	return c, nil
}

// guard is deferred around what serves a call: a panic costs that call.
func (c *call) guard(err *error) {
	if fault := recover(); fault != nil {
		*err = c.done(context.Background(), c.rejectPanic(overGRPC, fault))
	}
}

// Room implements unary.Call. What is given is counted, and doubles as it is filled.
func (c *call) Room(left int) (_ []byte, err error) {
	defer c.guard(&err)
	have := 0
	if c.got != nil {
		have = len(c.got.Bytes)
	}
	n := min(left, max(maxPreallocBytes, have))
	if rej := c.reserve(int64(n)); rej != nil {
		return nil, c.done(context.Background(), c.rejectUnparsed(rej))
	}
	if c.got == nil {
		c.got = c.s.buffers.Get(n)
	}
	c.got = c.got.Grow(n)
	c.got.Bytes = c.got.Bytes[:have+n]
	return c.got.Bytes[have:], nil
}

// Serve implements unary.Call.
func (c *call) Serve(ctx context.Context, encoding string) (_ []byte, err error) {
	defer c.guard(&err)
	defer c.free() // also after a panic
	out, rej := c.serve(ctx, encoding)
	if err := c.done(ctx, rej); err != nil {
		return nil, err
	}
	return out.protobuf(), nil
}

func (c *call) serve(ctx context.Context, encoding string) (exportResult, *rejection) {
	if c.got == nil {
		c.got = c.s.buffers.Get(0)
	}
	if encoding != "" {
		b, rej := c.decompress(encoding, c.got.Bytes)
		c.got.Release()
		if c.got = b; rej != nil {
			return exportResult{}, c.rejectUnparsed(rej)
		}
	}
	return c.accept(ctx, c.stream.signal, c.got, nil, otlpProtobuf)
}

// Abort implements unary.Call.
func (c *call) Abort(err error) { _ = c.done(context.Background(), c.rejectUnparsed(notRead(err))) }

// done ends the request and notes what became of it, which is the error of a refusal.
func (c *call) done(ctx context.Context, rej *rejection) error {
	c.free()
	c.s.metrics.record(ctx, overGRPC, c.stream.signal, time.Since(c.start), rej)
	if rej != nil {
		return rej
	}
	return nil
}

// free gives back what the request holds. It may be called again.
func (c *call) free() {
	c.got.Release()
	c.got = nil
	c.end()
}

// hostOf leaves the port off an address.
func hostOf(address string) string {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return address
	}
	return host
}
