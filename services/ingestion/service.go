package ingestion

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
	"go.opentelemetry.io/otel/metric"
	"google.golang.org/grpc"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/security/auth"
	"github.com/triflow/triflow/services/ingestion/internal/admission"
	"github.com/triflow/triflow/services/ingestion/internal/fault"
	"github.com/triflow/triflow/services/ingestion/internal/senderstats"
)

// Deps holds the dependencies of the service.
type Deps struct {
	Log   *slog.Logger
	Meter metric.Meter
	Now   func() time.Time
	// Dir is the service's data directory. It must exist.
	Dir string
	// Rand returns numbers in [0, 1) for load shedding and jitter. It must be safe for concurrent
	// use.
	Rand func() float64
	// LookupEnv resolves environment variables in the routes file. Optional.
	LookupEnv func(name string) (value string, ok bool)
	// Auth provides TLS listeners and authenticates senders. Nil disables both.
	Access *auth.Control
	// Traces, Logs and Metrics are the consuming services.
	Traces, Logs, Metrics handoff.Receiver
	// Assembly and Sampling add detail to the quality and data flow APIs. Optional.
	Assembly assembler
	Sampling configurer
	// Redis makes tenant limits global. Without it they apply per instance.
	Redis *redis.Client
	// Documents is required for settings of the form document:NAME.
	Documents watcher
	// Dial connects to an attestation peer and returns a function that closes the connection.
	Dial func(address string) (grpc.ClientConnInterface, func() error, error)
}

// callLimit bounds each part of a call that somebody else may draw out: how long it is read over gRPC, and how long it
// waits for the disk.
const callLimit = time.Minute

// drainTime bounds how long requests that are being served may take after the end.
const drainTime = 2 * time.Second

// Service is the front door.
type Service struct {
	cfg           Config
	deps          Deps
	tenantHeader  string // in lower case, as HTTP/2 has it
	metrics       *requestMetrics
	streams       [3]*stream      // by signal
	unrouted      rejectionCounts // of requests that name no signal
	workers       *routeWorkers
	routed        chan struct{} // closed once the routes are known
	settings      []*setting
	admission     *admission.Controller
	faults        *fault.Registry
	senders       *senderstats.Tracker
	attestor      *notary
	rates         edgeRates
	peers         peerServices
	buffers       *buffers
	decompressors decompressorPool
	requests      sync.Pool // of *otlp.Request
	draining      atomic.Bool
	grpcAt        net.Listener
	httpAt        net.Listener
}

// New opens the logs and listens, but serves nothing until Run, which must be called to close them again.
func New(cfg Config, deps Deps) (_ *Service, err error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	s := &Service{cfg: cfg, deps: deps, tenantHeader: strings.ToLower(cfg.TenantHeader), buffers: &buffers{MaxIdleBytes: cfg.InFlightBytes / 4}, workers: newRouteWorkers(), routed: make(chan struct{}), faults: newFaultRegistry(deps), senders: senderstats.NewTracker(senderstats.DefaultLimits())}
	defer func() {
		if err != nil {
			err = errors.Join(err, s.close())
		}
	}()
	if s.admission, err = openGate(cfg, deps); err != nil {
		return nil, err
	}
	if err = s.openSetting("ingestion.limits", cfg.Limits, s.limit); err != nil {
		return nil, err
	}
	if s.decompressors, err = newDecompressorPool(2 * runtime.GOMAXPROCS(0)); err != nil {
		return nil, fmt.Errorf("make unpackers: %w", err)
	}
	if s.grpcAt, err = deps.Access.Listen(cfg.GRPC); err != nil {
		return nil, fmt.Errorf("listen for OTLP over gRPC on %s: %w", cfg.GRPC, err)
	}
	if s.httpAt, err = deps.Access.Listen(cfg.HTTP); err != nil {
		return nil, fmt.Errorf("listen for OTLP over HTTP on %s: %w", cfg.HTTP, err)
	}
	if err := s.openStreams(); err != nil {
		return nil, err
	}
	if s.attestor, err = openNotary(s); err != nil {
		return nil, err
	}
	if s.metrics, err = newMetrics(deps.Meter, s); err != nil { // last, since it shows all of them
		return nil, err
	}
	return s, nil
}

// openStreams opens the logs once the routes are known to be right, and leads them there.
func (s *Service) openStreams() error {
	var first *routes // nil while they are unknown
	if s.cfg.Routes == "" {
		first = &routes{}
	}
	err := s.openSetting("ingestion.routes", s.cfg.Routes, func(text []byte) error {
		r, err := s.Parse(text)
		if err != nil {
			return err
		}
		if s.streams[len(s.streams)-1] == nil {
			first = r
			return nil
		}
		return s.Apply(r)
	})
	for i, to := range []handoff.Receiver{s.deps.Traces, s.deps.Logs, s.deps.Metrics} {
		if err != nil {
			return err
		}
		s.streams[i], err = s.openStream(otlp.Signal(i), to)
	}
	if err != nil || first == nil {
		return err
	}
	return s.Apply(first)
}

// Addrs gives the addresses that New listens on.
func (s *Service) Addrs() (grpc, http net.Addr) { return s.grpcAt.Addr(), s.httpAt.Addr() }

// Ready is nil until the service goes down.
func (s *Service) Ready() error {
	if s.draining.Load() {
		return errors.New("ingestion is going down")
	}
	return nil
}

// Run serves and hands on until ctx ends; then it refuses what is new, finishes what is being served and closes the
// logs. What was not handed on stays in them.
func (s *Service) Run(ctx context.Context) error {
	g, h := newGRPCServer(s), s.httpServer()
	pumping, stopPumps := context.WithCancel(context.WithoutCancel(ctx))
	defer stopPumps()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var wg, pumps sync.WaitGroup
	var mu sync.Mutex // guards errs
	var errs []error
	run := func(wg *sync.WaitGroup, f func() error) {
		wg.Go(func() {
			defer cancel()
			err := f()
			mu.Lock()
			defer mu.Unlock()
			errs = append(errs, err)
		})
	}
	run(&wg, func() error {
		return g.serve(ctx, s.grpcAt)
	})
	run(&wg, func() error {
		if err := h.Serve(s.httpAt); !errors.Is(err, http.ErrServerClosed) {
			return err
		}
		return nil
	})
	run(&pumps, func() error { return s.watch(pumping) })
	if s.deps.Redis != nil {
		run(&pumps, func() error { return newSharer(s.deps, s.admission).Run(pumping) })
	}
	run(&pumps, func() error { return s.follow(pumping) })
	for _, set := range s.settings {
		if d, ok := set.source.(*document); ok {
			run(&pumps, func() error { return d.run(pumping) })
		}
	}
	run(&pumps, func() error { return s.peers.run(pumping, s.deps) })
	if s.attestor != nil {
		run(&pumps, func() error { return s.attestor.Run(pumping) })
	}
	for _, st := range s.streams {
		run(&pumps, func() error { return s.handOn(pumping, st) })
	}
	<-ctx.Done()
	s.draining.Store(true)
	s.finish(h)
	wg.Wait()
	stopPumps()
	pumps.Wait()
	return errors.Join(errors.Join(errs...), s.close())
}

// handOn hands a signal on to its owner, from when it is known which pipelines it goes through: what a mask was to hide must not get out
// before that.
func (s *Service) handOn(ctx context.Context, st *stream) error {
	select {
	case <-s.routed:
		return st.dispatcher.Run(ctx)
	case <-ctx.Done():
		return nil
	}
}

func (s *Service) finish(h *http.Server) {
	ctx, cancel := context.WithTimeout(context.Background(), drainTime)
	defer cancel()
	if h.Shutdown(ctx) != nil {
		_ = h.Close()
	}
}

func (s *Service) close() error {
	var errs []error
	for range len(s.decompressors) {
		s.decompressors.get().zstd.Close()
	}
	for _, l := range []net.Listener{s.grpcAt, s.httpAt} {
		if l != nil {
			_ = l.Close() // closed already if it was served
		}
	}
	errs = append(errs, s.attestor.Close())
	for _, st := range s.streams {
		if st != nil {
			st.tail.clear()
			errs = append(errs, st.log.Close())
		}
	}
	return errors.Join(errs...)
}
