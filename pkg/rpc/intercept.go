package rpc

import (
	"context"
	"fmt"
	"log/slog"
	"runtime/debug"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/tenant"
)

// Interceptors are the server interceptors for local and network calls. They apply a default
// deadline, log panics and convert them to Internal errors, and record call durations.
type Interceptors struct {
	// Inner, if set, wraps each unary handler. It must not be changed after the first call.
	Inner grpc.UnaryServerInterceptor

	log      *slog.Logger
	timeout  time.Duration
	duration metric.Float64Histogram
}

// NewInterceptors returns interceptors that apply timeout to unary calls without a deadline.
func NewInterceptors(log *slog.Logger, meter metric.Meter, timeout time.Duration) (*Interceptors, error) {
	duration, err := meter.Float64Histogram("rpc.server.duration", metric.WithUnit("s"),
		metric.WithDescription("Duration of gRPC calls by method and status code."))
	if err != nil {
		return nil, fmt.Errorf("create metric: %w", err)
	}
	return &Interceptors{log: log, timeout: timeout, duration: duration}, nil
}

// Unary is a grpc.UnaryServerInterceptor.
func (i *Interceptors) Unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (resp any, err error) {
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, i.timeout)
		defer cancel()
	}
	defer i.finish(ctx, info.FullMethod, time.Now(), &err)

	if i.Inner != nil {
		return i.Inner(ctx, req, info, next)
	}
	return next(ctx, req)
}

// Stream is a grpc.StreamServerInterceptor.
func (i *Interceptors) Stream(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) (err error) {
	defer i.finish(stream.Context(), info.FullMethod, time.Now(), &err)
	return next(srv, stream)
}

// finish must be deferred directly so that it can recover from a handler panic.
func (i *Interceptors) finish(ctx context.Context, method string, start time.Time, err *error) {
	if recovered := recover(); recovered != nil {
		i.log.Error("call panicked", "rpc.method", method, "exception.message", fmt.Sprint(recovered), "exception.stacktrace", string(debug.Stack()))
		*err = status.Error(codes.Internal, "internal error; see the server log")
	}
	i.duration.Record(ctx, time.Since(start).Seconds(), metric.WithAttributes(
		attribute.String("rpc.method", method), attribute.String("rpc.grpc.status_code", status.Code(*err).String())))
}

// unaryDefaults sends the tenant with outgoing unary calls, and applies timeout to those without a
// deadline. The error of a call that exceeds it names the limit.
func unaryDefaults(timeout time.Duration) grpc.UnaryClientInterceptor {
	return func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
		if _, ok := ctx.Deadline(); ok {
			return invoke(tenant.Propagate(ctx), method, req, reply, cc, opts...)
		}

		deadline := time.Now().Add(timeout)

		ctx, cancel := context.WithDeadline(ctx, deadline)
		defer cancel()

		err := invoke(tenant.Propagate(ctx), method, req, reply, cc, opts...)
		if status.Code(err) == codes.DeadlineExceeded && !time.Now().Before(deadline) {
			return status.Errorf(codes.DeadlineExceeded, "the call exceeded its time limit of %v: %s", timeout, status.Convert(err).Message())
		}
		return err
	}
}

// streamDefaults sends the tenant with outgoing streams.
func streamDefaults(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	return open(tenant.Propagate(ctx), desc, cc, method, opts...)
}
