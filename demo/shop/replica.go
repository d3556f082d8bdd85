package shop

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"time"

	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/metric"
	semconv "go.opentelemetry.io/otel/semconv/v1.43.0"
	"go.opentelemetry.io/otel/trace"

	"github.com/triflow/triflow/internal/ctxtime"
)

// callTimeout bounds calls between services.
const callTimeout = 5 * time.Second

var errNotFound = errors.New("no such product")

// replica is one running instance of a service.
type replica struct {
	spec
	*telemetry
	log    *slog.Logger // exports records over OTLP
	pool   *pool
	rand   *random
	faults *faultSet
	queues map[string]*queue

	started       time.Time
	faultyVersion bool
	handler       http.Handler
	jobs          sync.WaitGroup // jobs in progress

	httpClient *http.Client // for HTTP calls
	dbClient   *http.Client // for database queries, which create their own spans

	dbClientDuration metric.Float64Histogram
	dbServerDuration metric.Float64Histogram
	processDuration  metric.Float64Histogram
}

// environment holds the dependencies shared by all services.
type environment struct {
	seed         uint64
	newExporters func() (exporters, error)
	net          *network
	faults       *faultSet
	queues       map[string]*queue
}

// newReplica creates a replica and starts its SDK. The caller must call shutdown.
func newReplica(sp spec, version string, rand *random, env environment) (*replica, error) {
	r := &replica{
		spec: sp, rand: rand, pool: newPool(sp.workers, sp.idleUtilization, time.Now()),
		faults: env.faults, queues: env.queues, started: time.Now(), faultyVersion: sp.hasBug(version),
	}
	ex, err := env.newExporters()
	if err != nil {
		return nil, fmt.Errorf("start %s: %w", sp.name, err)
	}

	r.telemetry, err = newTelemetry(sp.name, version, rand, ex, func() bool { return !env.faults.affects(LostContext, sp.name) })
	if err != nil {
		return nil, err
	}

	r.log = r.logger()
	r.handler = r.newHandler()
	r.dbClient = &http.Client{Transport: env.net}
	r.httpClient = &http.Client{Transport: otelhttp.NewTransport(urlTemplateTransport{env.net},
		append(r.instrumentation(), otelhttp.WithSpanNameFormatter(func(_ string, req *http.Request) string { return patternOf(req.Context()) }))...)}
	if err := r.registerMetrics(); err != nil {
		return nil, fmt.Errorf("register metrics for %s: %w", sp.name, err)
	}
	return r, nil
}

// instrumentation makes otelhttp use the service's providers instead of the global ones.
func (r *replica) instrumentation() []otelhttp.Option {
	return []otelhttp.Option{
		otelhttp.WithTracerProvider(r.traces), otelhttp.WithMeterProvider(r.metrics), otelhttp.WithPropagators(r.propagator),
	}
}

// runSteps executes a job, unless a fault aborts it.
func (r *replica) runSteps(ctx context.Context, steps []step, j job) error {
	if r.faultyVersion && r.rand.chance(failureRatio) {
		return r.fail(ctx, internalError("decode record "+j.id+": required field currency_code is missing"))
	}
	if r.corrupt() && r.rand.chance(failureRatio) {
		return r.fail(ctx, internalError("ledger entry "+j.id+": checksum mismatch"))
	}
	if j.customer == faultyCustomer && r.faults.affects(OneCustomer, r.name) {
		return r.fail(ctx, internalError("load account for "+j.id+": billing address is invalid"))
	}

	for _, st := range steps {
		if err := st.do(ctx, r, j); err != nil {
			return err
		}
	}
	return nil
}

// compute occupies a worker for a random duration. The slow-leaf delay models I/O, so it uses no
// worker.
func (r *replica) compute(ctx context.Context, median time.Duration) error {
	if r.faults.affects(SlowLeaf, r.name) {
		if err := ctxtime.Sleep(ctx, r.rand.latency(slowLeafDelay)); err != nil {
			return err
		}
	}
	return r.pool.hold(ctx, r.rand.latency(median))
}

// corrupt reports whether the replica was running when the failing-service fault corrupted the memory
// of its service.
func (r *replica) corrupt() bool {
	f, active, _ := r.faults.get(FailingService)
	return active && f.target == r.name && !r.started.After(f.since)
}

// internalError is an error caused by a fault.
type internalError string

func (e internalError) Error() string { return string(e) }

// fail simulates an application bug: it records an exception on the span and logs an error.
func (r *replica) fail(ctx context.Context, err internalError) error {
	span := trace.SpanFromContext(ctx)
	span.RecordError(err, trace.WithAttributes(semconv.ExceptionStacktrace(callerStack())))
	span.SetStatus(codes.Error, err.Error())
	r.log.ErrorContext(ctx, "request aborted, "+err.Error(), "exception.message", err.Error(), "exception.type", "shop.internalError")
	return err
}

// callerStack returns the stack from the caller of fail, in the format of a panic. The stack of
// trace.WithStackTrace would begin with the frames of the SDK.
func callerStack() string {
	const skippedFrames, maxFrames = 3, 16 // runtime.Callers, callerStack and fail

	callers := make([]uintptr, maxFrames)
	frames := runtime.CallersFrames(callers[:runtime.Callers(skippedFrames, callers)])

	var b strings.Builder

	for {
		frame, more := frames.Next()
		fmt.Fprintf(&b, "%s(...)\n\t%s:%d\n", frame.Function, frame.File, frame.Line)

		if !more {
			return b.String()
		}
	}
}

// callWithRetries calls another service once with callTimeout. Under retry-storm, it first makes up
// to stormAttempts attempts with stormTimeout.
func (r *replica) callWithRetries(ctx context.Context, to string, try func(context.Context) error) error {
	if r.faults.affects(RetryStorm, r.name) {
		for range stormAttempts {
			err := withTimeout(ctx, stormTimeout, try)
			if err == nil || ctx.Err() != nil {
				return err
			}
			r.log.WarnContext(ctx, "call to "+to+" timed out after "+stormTimeout.String()+", retrying", "service.peer.name", to)
		}
	}
	return withTimeout(ctx, callTimeout, try)
}

func withTimeout(ctx context.Context, d time.Duration, try func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	return try(ctx)
}
