package shop

import (
	"context"
	"net/http"
	"strings"

	"go.opentelemetry.io/otel/attribute"
	semconv "go.opentelemetry.io/otel/semconv/v1.43.0"
	"go.opentelemetry.io/otel/trace"

	"github.com/triflow/triflow/internal/ctxtime"
)

// do emits only a client span, because the external host is not instrumented.
func (o externalCall) do(ctx context.Context, r *replica, _ job) error {
	method, path, _ := strings.Cut(o.pattern, " ")
	ctx, span := r.tracer.Start(ctx, o.pattern, trace.WithSpanKind(trace.SpanKindClient), trace.WithAttributes(
		semconv.HTTPRequestMethodKey.String(method),
		semconv.URLFull("https://"+o.host+path),
		semconv.URLTemplate(path),
		semconv.ServerAddress(o.host),
		semconv.ServerPort(443),
		// Semantic conventions 1.39 renamed this to service.peer.name, but most backends still use
		// it.
		attribute.String("peer.service", o.host),
		semconv.ServicePeerName(o.host),
	))
	defer span.End()
	if err := ctxtime.Sleep(ctx, r.rand.latency(o.median)); err != nil {
		span.SetAttributes(semconv.ErrorType(err))
		return err
	}
	span.SetAttributes(semconv.HTTPResponseStatusCode(http.StatusOK))
	return nil
}
