// Command app is a service of the scenarios on a real node. It sends traces, metrics and logs with the default
// settings of the SDK. Its environment sets its behavior:
//
//	CALLS            URLs to call, separated by spaces; a line "calls: URL" in /config/application.yaml replaces them
//	TIMEOUT          timeout of those calls
//	API_KEY          key that it sends with its calls or, if it makes none, that it requires
//	DELAY            time for which each request waits
//	SPOOL_KIB        size that each request appends to a file in /spool
//	WORK             CPU work per request, in units of about a millisecond
//	CACHE_MIB        size of a cache that grows by 1 MiB per request
//	DEFECT           "errors" fails 60 % of the requests; POST /defect has the same effect
//	CONNECTION_USES  mean number of requests after which it closes a connection
package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"go.opentelemetry.io/contrib/bridges/otelslog"
	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlplog/otlploggrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlpmetric/otlpmetricgrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/propagation"
	sdklog "go.opentelemetry.io/otel/sdk/log"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
)

func main() {
	switch args := strings.Join(os.Args[1:], " "); {
	case args == "exit": // a Job that succeeds
	case strings.HasPrefix(args, "proxy "):
		log.Fatal(proxy(os.Args[2]))
	case strings.HasPrefix(args, "load "):
		load(os.Args[2])
	case args == "serve":
		if err := serve(); err != nil {
			log.Fatal(err)
		}
	default:
		log.Fatal("usage: app serve|exit|proxy URL|load URL")
	}
}

// load is a batch job without telemetry. It keeps a server busy for some minutes.
func load(address string) {
	const workers, length = 4, 3 * time.Minute

	ctx, cancel := context.WithTimeout(context.Background(), length)
	defer cancel()

	s := &service{client: http.DefaultClient}

	var group sync.WaitGroup
	for range workers {
		group.Go(func() {
			for ctx.Err() == nil {
				_ = s.call(ctx, address) // only the load matters

				time.Sleep(10 * time.Millisecond)
			}
		})
	}

	group.Wait()
}

// proxy is a reverse proxy without telemetry.
func proxy(upstream string) error {
	target, err := url.Parse(upstream)
	if err != nil {
		return err
	}

	server := &http.Server{Addr: ":15001", Handler: httputil.NewSingleHostReverseProxy(target), ReadHeaderTimeout: time.Minute}
	return server.ListenAndServe()
}

// calls returns the URLs to call.
func calls() []string {
	file, _ := os.ReadFile("/config/application.yaml") // most pods have none

	for line := range strings.Lines(string(file)) {
		if urls, ok := strings.CutPrefix(line, "calls:"); ok {
			return strings.Fields(urls)
		}
	}
	return strings.Fields(os.Getenv("CALLS"))
}

type service struct {
	log            *slog.Logger
	client         *http.Client
	calls          []string
	key            string
	delay          time.Duration
	work, cacheMiB int
	spoolKiB       int
	hasDefect      atomic.Bool
	// connectionUses is the mean number of requests after which a connection is closed.
	connectionUses int

	// mu guards cache and sum.
	mu    sync.Mutex
	cache [][]byte
	sum   uint64
}

func serve() error {
	work, workErr := strconv.Atoi(cmp.Or(os.Getenv("WORK"), "0"))
	cacheMiB, cacheErr := strconv.Atoi(cmp.Or(os.Getenv("CACHE_MIB"), "0"))
	spoolKiB, spoolErr := strconv.Atoi(cmp.Or(os.Getenv("SPOOL_KIB"), "0"))
	uses, usesErr := strconv.Atoi(cmp.Or(os.Getenv("CONNECTION_USES"), "20"))
	timeout, timeoutErr := time.ParseDuration(cmp.Or(os.Getenv("TIMEOUT"), "3s"))
	delay, delayErr := time.ParseDuration(cmp.Or(os.Getenv("DELAY"), "0s"))

	if err := errors.Join(workErr, cacheErr, spoolErr, usesErr, timeoutErr, delayErr); err != nil {
		return err
	}

	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()

	logger, flush, err := startTelemetry(ctx)
	if err != nil {
		return err
	}

	s := &service{
		log: logger, calls: calls(), key: os.Getenv("API_KEY"),
		delay: delay, work: work, cacheMiB: cacheMiB, spoolKiB: spoolKiB, connectionUses: uses,
	}
	s.client = &http.Client{Timeout: timeout, Transport: otelhttp.NewTransport(http.DefaultTransport)}
	s.hasDefect.Store(os.Getenv("DEFECT") == "errors")

	mux := http.NewServeMux()
	mux.Handle("GET /order", otelhttp.NewHandler(s, "GET /order"))
	mux.HandleFunc("GET /ready", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("POST /defect", func(http.ResponseWriter, *http.Request) { s.hasDefect.Store(true) })

	server := &http.Server{Addr: ":8080", Handler: mux, ReadHeaderTimeout: time.Minute}
	failed := make(chan error, 1)
	go func() { failed <- server.ListenAndServe() }()

	logger.Info("listening", "port", 8080)

	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
	}

	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()

	return errors.Join(server.Shutdown(ctx), flush(ctx))
}

func (s *service) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	// Closing some connections spreads the callers over new replicas.
	if rand.IntN(s.connectionUses) == 0 {
		w.Header().Set("Connection", "close")
	}

	if len(s.calls) == 0 && s.key != "" && r.Header.Get("X-Api-Key") != s.key {
		http.Error(w, "wrong key", http.StatusUnauthorized)
		return
	}

	if err := s.handle(r.Context()); err != nil {
		trace.SpanFromContext(r.Context()).RecordError(err)
		s.log.ErrorContext(r.Context(), "request failed: "+err.Error())
		http.Error(w, "internal error", http.StatusInternalServerError)
	}
}

func (s *service) handle(ctx context.Context) error {
	s.compute()
	time.Sleep(s.delay)

	if err := s.spool(); err != nil {
		return err
	}

	if s.hasDefect.Load() && rand.IntN(10) < 6 {
		return errors.New(`unsupported currency code ""`)
	}

	for _, address := range s.calls {
		if err := s.call(ctx, address); err != nil {
			return err
		}
	}
	return nil
}

func (s *service) compute() {
	sum := rand.Uint64()
	for range s.work * 500_000 {
		sum = sum*6364136223846793005 ^ sum>>29
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	s.sum += sum
	if len(s.cache) < s.cacheMiB {
		s.cache = append(s.cache, bytes.Repeat([]byte{1}, 1<<20))
	}
}

func (s *service) spool() error {
	if s.spoolKiB == 0 {
		return nil
	}

	file, err := os.OpenFile("/spool/orders", os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}

	_, err = file.Write(make([]byte, s.spoolKiB<<10))
	return errors.Join(err, file.Close())
}

func (s *service) call(ctx context.Context, address string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return err
	}

	request.Header.Set("X-Api-Key", s.key)

	response, err := s.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()

	if _, err := io.Copy(io.Discard, response.Body); err != nil {
		return err
	}
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s returned %s", request.URL.Host, response.Status)
	}
	return nil
}

func startTelemetry(ctx context.Context) (logger *slog.Logger, flush func(context.Context) error, err error) {
	version := resource.WithAttributes(attribute.String("service.version", os.Getenv("VERSION")))
	res, resourceErr := resource.New(ctx, resource.WithFromEnv(), resource.WithTelemetrySDK(), version)
	spans, spanErr := otlptracegrpc.New(ctx)
	points, pointErr := otlpmetricgrpc.New(ctx)
	records, recordErr := otlploggrpc.New(ctx)

	if err := errors.Join(resourceErr, spanErr, pointErr, recordErr); err != nil {
		return nil, nil, err
	}

	traces := sdktrace.NewTracerProvider(sdktrace.WithResource(res), sdktrace.WithBatcher(spans))
	metrics := sdkmetric.NewMeterProvider(sdkmetric.WithResource(res), sdkmetric.WithReader(sdkmetric.NewPeriodicReader(points)))
	logs := sdklog.NewLoggerProvider(sdklog.WithResource(res), sdklog.WithProcessor(sdklog.NewBatchProcessor(records)))

	otel.SetTracerProvider(traces)
	otel.SetMeterProvider(metrics)
	otel.SetTextMapPropagator(propagation.TraceContext{})

	flush = func(ctx context.Context) error {
		return errors.Join(traces.Shutdown(ctx), metrics.Shutdown(ctx), logs.Shutdown(ctx))
	}
	return otelslog.NewLogger("app", otelslog.WithLoggerProvider(logs)), flush, nil
}
