package receiver

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"time"

	logscollectorv1 "go.opentelemetry.io/proto/otlp/collector/logs/v1"
	metricscollectorv1 "go.opentelemetry.io/proto/otlp/collector/metrics/v1"
	collectorv1 "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	_ "google.golang.org/grpc/encoding/gzip" // makes grpc-go accept the encoding
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/health"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/reflection"
	"google.golang.org/grpc/stats"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"

	"github.com/triflow/triflow/pkg/otlp"
)

const (
	// streamWindowBytes is how much a client can send on a stream ahead of the handler's reads.
	streamWindowBytes = 256 << 10
	// connWindowBytes only affects how often window updates are sent: grpc-go replenishes the
	// connection window on receipt, so it does not bound memory.
	connWindowBytes = 16 << 20
	// maxControlMessageBytes limits health and reflection requests. Exports are limited by
	// readMessage instead.
	maxControlMessageBytes = 4 << 10
	handshakeTimeout       = 10 * time.Second
	writeTimeout           = 10 * time.Second
)

// Server-wide limits on streams whose memory the admission controller does not account for.
const (
	maxPendingExports    = 256  // not yet authenticated and admitted; each can buffer a window
	maxReflectionStreams = 16   // each can buffer a window
	maxOtherStreams      = 4096 // mostly health watches, which buffer nothing
)

// grpcServer serves OTLP, health and reflection.
type grpcServer struct {
	rcv     *Receiver
	server  *grpc.Server
	health  *health.Server
	signals map[string]otlp.Signal // by full method name

	exportSlots, reflectionSlots, otherSlots chan struct{} // semaphores
}

func newGRPCServer(rcv *Receiver) *grpcServer {
	g := &grpcServer{
		rcv:             rcv,
		health:          health.NewServer(),
		signals:         map[string]otlp.Signal{},
		exportSlots:     make(chan struct{}, maxPendingExports),
		reflectionSlots: make(chan struct{}, maxReflectionStreams),
		otherSlots:      make(chan struct{}, maxOtherStreams),
	}
	g.server = grpc.NewServer(
		grpc.InTapHandle(g.openStream),
		grpc.StatsHandler(g),
		grpc.StreamInterceptor(g.authorizeReflection),
		grpc.UnknownServiceHandler(unknownMethod),
		grpc.RPCDecompressor(zstdDecompressor{rcv.decompressors}), //nolint:staticcheck // the replacement is process-wide
		grpc.StaticStreamWindowSize(streamWindowBytes),
		grpc.StaticConnWindowSize(connWindowBytes),
		grpc.ReadBufferSize(128<<10),
		experimental.BufferPool(&framePool{}),
		grpc.NumStreamWorkers(32), // reuses grown stacks; further streams get new goroutines
		grpc.MaxConcurrentStreams(1000),
		grpc.MaxHeaderListSize(16<<10),
		grpc.MaxRecvMsgSize(maxControlMessageBytes),
		grpc.ConnectionTimeout(handshakeTimeout),
		grpc.KeepaliveParams(keepalive.ServerParameters{MaxConnectionIdle: 10 * time.Minute, Time: time.Minute, Timeout: 15 * time.Second}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: time.Second, PermitWithoutStream: true}),
		grpc.WaitForHandlers(true),
	)
	for signal, desc := range map[otlp.Signal]grpc.ServiceDesc{
		otlp.SignalTraces:  collectorv1.TraceService_ServiceDesc,
		otlp.SignalLogs:    logscollectorv1.LogsService_ServiceDesc,
		otlp.SignalMetrics: metricscollectorv1.MetricsService_ServiceDesc,
	} {
		desc.Methods = []grpc.MethodDesc{{MethodName: "Export", Handler: rcv.exportHandler(signal)}}
		g.server.RegisterService(&desc, nil)
		g.signals["/"+desc.ServiceName+"/Export"] = signal
		g.health.SetServingStatus(desc.ServiceName, healthv1.HealthCheckResponse_SERVING)
	}
	healthv1.RegisterHealthServer(g.server, g.health)
	reflection.Register(g.server)
	return g
}

// serve serves l until ctx is canceled, then gives calls in progress drainTimeout to finish.
func (g *grpcServer) serve(ctx context.Context, l net.Listener) error {
	abortCtx, abort := context.WithCancel(context.WithoutCancel(ctx))
	defer abort()

	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return g.server.Serve(timeoutListener{l, abortCtx}) })
	<-ctx.Done()
	g.health.Shutdown()

	timer := time.AfterFunc(drainTimeout, func() {
		abort()
		g.server.Stop()
	})
	defer timer.Stop()
	g.server.GracefulStop()
	if err := group.Wait(); !errors.Is(err, grpc.ErrServerStopped) {
		return err
	}
	return nil
}

// callState is stored in the context of every stream.
type callState struct {
	method   string
	cancel   context.CancelCauseFunc // interrupts a blocked read
	freeSlot func()                  // idempotent; also happens when the stream ends
}

type callStateKey struct{}

func callFrom(ctx context.Context) *callState { return ctx.Value(callStateKey{}).(*callState) }

// openStream enforces the stream limits before grpc-go buffers any data. It runs on the
// connection's reader goroutine and must not block.
func (g *grpcServer) openStream(ctx context.Context, info *tap.Info) (context.Context, error) {
	slots := g.otherSlots
	if _, ok := g.signals[info.FullMethodName]; ok {
		slots = g.exportSlots
	} else if isReflection(info.FullMethodName) {
		slots = g.reflectionSlots
	}

	select {
	case slots <- struct{}{}:
	default:
		return ctx, g.rejectUnhandled(ctx, info.FullMethodName, rejectf(overload, "too many concurrent calls"))
	}

	call := &callState{method: info.FullMethodName}
	ctx, call.cancel = context.WithCancelCause(ctx)
	stop := context.AfterFunc(ctx, func() { <-slots })
	call.freeSlot = func() {
		if stop() {
			<-slots
		}
	}
	return context.WithValue(ctx, callStateKey{}, call), nil
}

func isReflection(method string) bool { return strings.HasPrefix(method, "/grpc.reflection.") }

// authorizeReflection is a grpc.StreamServerInterceptor that requires the same credentials for
// reflection as for an export. Health checks need none.
func (g *grpcServer) authorizeReflection(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	if ctx := stream.Context(); isReflection(info.FullMethod) {
		if _, err := g.rcv.deps.Auth.AuthorizeSender(ctx, header(ctx, "authorization"), header(ctx, g.rcv.tenantHeader)); err != nil {
			return err
		}
	}
	return next(srv, stream)
}

// rejectUnhandled counts a call that never reaches an export handler, and returns rej.
func (g *grpcServer) rejectUnhandled(ctx context.Context, method string, rej *rejection) *rejection {
	req := g.rcv.newGRPCRequest(ctx, nil)
	req.tenant = g.rcv.unverifiedTenant(req.tenant)
	if signal, ok := g.signals[method]; ok {
		req.target = g.rcv.signals[signal]
		req.target.counts.addRequest(req.tenant)
	}
	return req.rejectUnparsed(rej)
}

// unknownMethod replaces grpc-go's default response, which bypasses HandleRPC.
func unknownMethod(_ any, ss grpc.ServerStream) error {
	return status.Errorf(codes.Unimplemented, "unknown method %s", callFrom(ss.Context()).method)
}

// HandleRPC implements stats.Handler. It counts calls with an unknown method or encoding, which
// are the only ones to end with UNIMPLEMENTED.
func (g *grpcServer) HandleRPC(ctx context.Context, event stats.RPCStats) {
	if end, ok := event.(*stats.End); ok && status.Code(end.Error) == codes.Unimplemented {
		_ = g.rejectUnhandled(ctx, callFrom(ctx).method, rejectf(wrongMethod, "%s", status.Convert(end.Error).Message()))
	}
}

func (*grpcServer) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context   { return ctx }
func (*grpcServer) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }
func (*grpcServer) HandleConn(context.Context, stats.ConnStats)                       {}

// zstdDecompressor makes this server accept zstd. Do only sees health and reflection requests.
type zstdDecompressor struct{ pool decompressorPool }

func (zstdDecompressor) Type() string { return "zstd" }

func (z zstdDecompressor) Do(src io.Reader) ([]byte, error) {
	d := z.pool.get()
	defer z.pool.put(d)
	if err := d.zstd.Reset(src); err != nil {
		return nil, err
	}
	return io.ReadAll(io.LimitReader(d.zstd, maxControlMessageBytes+1))
}

// frameBytes is the maximum HTTP/2 frame size of a grpc-go server.
const frameBytes = 16 << 10

// framePool is a mem.BufferPool that recycles large frames without zeroing them, since grpc-go
// overwrites them anyway. Other sizes use the default pool.
type framePool struct{ frames sync.Pool }

func (p *framePool) Get(n int) *[]byte {
	if n <= frameBytes/4 || n > frameBytes {
		return mem.DefaultBufferPool().Get(n)
	}

	b, ok := p.frames.Get().(*[]byte)
	if !ok {
		b = new(make([]byte, frameBytes))
	}

	*b = (*b)[:n]
	return b
}

func (p *framePool) Put(b *[]byte) {
	if cap(*b) == frameBytes {
		p.frames.Put(b)
	} else {
		mem.DefaultBufferPool().Put(b)
	}
}
