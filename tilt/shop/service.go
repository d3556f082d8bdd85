package shop

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"

	"github.com/triflow/triflow/pkg/ctxtime"
)

// callTimeout bounds calls between services.
const callTimeout = 5 * time.Second

var errNotFound = errors.New("no such product")

// service is one running service of the shop.
type service struct {
	spec
	*telemetry
	log    *slog.Logger // exports records over OTLP
	pool   *pool
	rand   *random
	faults *faultSet
	queues map[string]*queue

	httpClient *http.Client // for HTTP calls
	dbClient   *http.Client // for database queries, which create their own spans

	dbClientDuration metric.Float64Histogram
	dbServerDuration metric.Float64Histogram
	processDuration  metric.Float64Histogram
}

// environment holds the dependencies shared by all services.
type environment struct {
	seed   uint64
	net    *network
	faults *faultSet
	queues map[string]*queue
}

// newService creates a service and starts its SDK. The caller must call shutdown.
func newService(sp spec, env environment, ex exporters) (*service, error) {
	s := &service{
		spec: sp, rand: newRandom(env.seed, sp.name), pool: newPool(sp.workers, sp.idleUtilization, time.Now()),
		faults: env.faults, queues: env.queues,
	}
	var err error
	s.telemetry, err = newTelemetry(sp, s.rand, ex, func() bool { return !env.faults.affects(LostContext, sp.name) })
	if err != nil {
		return nil, err
	}
	s.log = s.logger()
	s.dbClient = &http.Client{Transport: env.net}
	s.httpClient = &http.Client{Transport: otelhttp.NewTransport(urlTemplateTransport{env.net},
		append(s.instrumentation(), otelhttp.WithSpanNameFormatter(func(_ string, r *http.Request) string { return patternOf(r.Context()) }))...)}
	if err := s.registerMetrics(); err != nil {
		return nil, fmt.Errorf("register metrics for %s: %w", sp.name, err)
	}
	return s, nil
}

// instrumentation makes otelhttp use the service's providers instead of the global ones.
func (s *service) instrumentation() []otelhttp.Option {
	return []otelhttp.Option{
		otelhttp.WithTracerProvider(s.traces), otelhttp.WithMeterProvider(s.metrics), otelhttp.WithPropagators(s.propagator),
	}
}

// runSteps executes a job, unless the failing-service fault aborts it.
func (s *service) runSteps(ctx context.Context, steps []step, j job) error {
	if s.faults.affects(FailingService, s.name) && s.rand.chance(failureRatio) {
		return s.fail(ctx, j)
	}
	for _, st := range steps {
		if err := st.do(ctx, s, j); err != nil {
			return err
		}
	}
	return nil
}

// compute occupies a worker for a random duration. The slow-leaf delay models I/O, so it uses no
// worker.
func (s *service) compute(ctx context.Context, median time.Duration) error {
	if s.faults.affects(SlowLeaf, s.name) {
		if err := ctxtime.Sleep(ctx, s.rand.latency(slowLeafDelay)); err != nil {
			return err
		}
	}
	return s.pool.hold(ctx, s.rand.latency(median))
}

// internalError is the error injected by the failing-service fault.
type internalError struct{ id string }

func (e *internalError) Error() string {
	return fmt.Sprintf("ledger entry %s: checksum mismatch", e.id)
}

// fail simulates an application bug: it records an exception on the span and logs an error.
func (s *service) fail(ctx context.Context, j job) error {
	err := &internalError{j.id}
	span := trace.SpanFromContext(ctx)
	span.RecordError(err, trace.WithStackTrace(true))
	span.SetStatus(codes.Error, err.Error())
	s.log.ErrorContext(ctx, "request aborted, "+err.Error(), "exception.message", err.Error(), "exception.type", "shop.internalError")
	return err
}

// callWithRetries calls another service once with callTimeout. Under retry-storm, it first makes up
// to stormAttempts attempts with stormTimeout.
func (s *service) callWithRetries(ctx context.Context, to string, try func(context.Context) error) error {
	if s.faults.affects(RetryStorm, s.name) {
		for range stormAttempts {
			err := withTimeout(ctx, stormTimeout, try)
			if err == nil || ctx.Err() != nil {
				return err
			}
			s.log.WarnContext(ctx, "call to "+to+" timed out after "+stormTimeout.String()+", retrying", "service.peer.name", to)
		}
	}
	return withTimeout(ctx, callTimeout, try)
}

func withTimeout(ctx context.Context, d time.Duration, try func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	return try(ctx)
}
