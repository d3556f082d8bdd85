package ingestion

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"time"

	"github.com/redis/go-redis/v9"
	"go.opentelemetry.io/otel/metric"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/triflow/triflow/internal/ctxtime"
	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/membudget"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/security/auth"
	"github.com/triflow/triflow/pkg/security/origin"
	"github.com/triflow/triflow/pkg/storage/diskspace"
	"github.com/triflow/triflow/pkg/storage/wal"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/services/ingestion/internal/admission"
	"github.com/triflow/triflow/services/ingestion/internal/api"
	"github.com/triflow/triflow/services/ingestion/internal/attestation"
	"github.com/triflow/triflow/services/ingestion/internal/buffer"
	"github.com/triflow/triflow/services/ingestion/internal/fault"
	"github.com/triflow/triflow/services/ingestion/internal/limits"
	"github.com/triflow/triflow/services/ingestion/internal/queue"
	"github.com/triflow/triflow/services/ingestion/internal/receiver"
	"github.com/triflow/triflow/services/ingestion/internal/router"
	"github.com/triflow/triflow/services/ingestion/internal/runtimecfg"
	"github.com/triflow/triflow/services/ingestion/internal/senderstats"
)

// Deps holds the dependencies of the service.
type Deps struct {
	Log   *slog.Logger
	Meter metric.Meter
	// Memory is the memory budget of the process. It may be nil.
	Memory *membudget.Budget
	Now    func() time.Time
	// Dir is the service's data directory. It must exist.
	Dir string
	// DiskErr returns an error while the disk is too full to accept requests. Optional.
	DiskErr func() error
	// Rand returns numbers in [0, 1) for load shedding and jitter. It must be safe for concurrent
	// use.
	Rand func() float64
	// LookupEnv resolves environment variables in the routes file. Optional.
	LookupEnv func(name string) (value string, ok bool)
	// Auth provides TLS listeners and authenticates senders. Nil disables both.
	Auth *auth.Authenticator
	// Guard validates the Host header of OTLP/HTTP requests. It may be nil.
	Guard *origin.Guard
	// Listen opens the OTLP listeners. It defaults to Auth.Listen.
	Listen func(address string) (net.Listener, error)
	// LocalListener also serves OTLP over gRPC, to a sender in the same process. Optional.
	LocalListener net.Listener
	// Traces, Logs and Metrics are the consuming services.
	Traces, Logs, Metrics handoff.Consumer
	// Assembly and Sampling add detail to the quality and data flow APIs. Optional.
	Assembly api.AssemblyClient
	Sampling api.SamplingClient
	// Anomaly receives the backlog, without which it cannot detect silence. Optional.
	Anomaly router.AnomalyClient
	// Redis makes tenant limits global. Without it they apply per instance.
	Redis redis.UniversalClient
	// Documents is required for settings of the form document:NAME.
	Documents runtimecfg.DocumentWatcher
	// Dial connects to an attestation peer and returns a function that closes the connection.
	Dial func(address string) (grpc.ClientConnInterface, func() error, error)
}

const (
	// minReserve is the smallest fraction of request memory set aside for tenants within their share.
	minReserve = 0.1
	// rateLimitBurst is how long unused rate limit tokens accumulate.
	rateLimitBurst      = 2 * time.Second
	maintenanceInterval = 200 * time.Millisecond
)

// Service is the ingestion service.
type Service struct {
	cfg  Config
	deps Deps

	buffers   *buffer.Pool
	faults    *fault.Registry
	senders   *senderstats.Tracker
	admission *admission.Controller
	settings  []*runtimecfg.Setting
	queues    [3]*queue.Queue // by signal
	router    *router.Router
	attestor  *attestation.Attestor
	receiver  *receiver.Receiver
	api       *api.Server

	grpcListener, httpListener net.Listener
}

// New opens the listeners and the WALs. The caller must call Run, which serves and then closes them.
func New(cfg Config, deps Deps) (*Service, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}

	if cfg.MaxBytes == 0 {
		cfg.MaxBytes = cfg.defaultMaxBytes(deps.Memory.Share(membudget.Requests), diskspace.Stat(deps.Dir))
	}

	s := &Service{
		cfg:     cfg,
		deps:    deps,
		buffers: &buffer.Pool{},
		faults:  newFaultRegistry(deps),
		senders: senderstats.NewTracker(senderstats.DefaultLimits()),
	}
	// Configuration and port errors surface before the WALs are touched.
	for _, step := range []func() error{s.initAdmission, s.initRouter, s.listen, s.openQueues, s.initAttestor, s.initReceiver, s.initAPI} {
		if err := step(); err != nil {
			return nil, errors.Join(err, s.close())
		}
	}

	deps.Memory.Track(membudget.Requests, s.admission.InFlightBytes)

	for _, q := range s.queues {
		deps.Memory.Track(membudget.WALCache, q.CacheBytes)
	}
	return s, nil
}

func (s *Service) initAdmission() (err error) {
	requestBytes := s.cfg.InFlightBytes
	if requestBytes == 0 {
		requestBytes = max(s.deps.Memory.Share(membudget.Requests), 2*int64(s.cfg.MaxBytes))
	}
	s.deps.Memory.Override(membudget.Requests, requestBytes)

	s.admission, err = admission.New(admission.Settings{
		Bytes:     requestBytes,
		Reserve:   max(minReserve, min(0.5, float64(s.cfg.MaxBytes)/float64(requestBytes))),
		Threshold: loadShedThreshold,
		Tenants:   maxTenants,
		Burst:     rateLimitBurst,
		Random:    s.deps.Rand,
	})
	if err != nil || s.cfg.Limits == "" {
		return err
	}
	return s.addSetting("ingestion.limits", s.cfg.Limits, s.settingDeps(), func(text []byte) error {
		parsed, err := admission.ParseLimits(text)
		if err != nil {
			return err
		}
		return s.admission.SetLimits(s.deps.Now(), parsed)
	})
}

func (s *Service) initRouter() error {
	s.router = router.New(router.Options{
		Name: s.cfg.Name, Dir: s.deps.Dir, WALBytes: s.cfg.WALBytes,
		MaxUnackedBytes: cmp.Or(s.cfg.InFlightBytes, defaultUnackedBytes), LoadShedThreshold: loadShedThreshold,
		Log: s.deps.Log, Now: s.deps.Now, Rand: s.deps.Rand, LookupEnv: s.deps.LookupEnv,
		Faults: s.faults, Senders: s.senders,
	})
	if s.cfg.Routes == "" {
		return s.router.Load(nil)
	}

	// Cached routes may lack a mask that was added since, so telemetry waits in the WAL.
	deps := s.settingDeps()
	deps.ConfirmCache = true

	return s.addSetting("ingestion.routes", s.cfg.Routes, deps, s.router.Load)
}

func (s *Service) settingDeps() runtimecfg.Deps {
	return runtimecfg.Deps{Log: s.deps.Log, Now: s.deps.Now, Dir: s.deps.Dir, Documents: s.deps.Documents}
}

func (s *Service) addSetting(name, location string, deps runtimecfg.Deps, apply func([]byte) error) error {
	setting, err := runtimecfg.Open(name, location, apply, deps)
	if err == nil {
		s.settings = append(s.settings, setting)
	}
	return err
}

func (s *Service) listen() (err error) {
	if s.deps.Listen == nil {
		s.deps.Listen = s.deps.Auth.Listen
	}
	if s.grpcListener, err = s.deps.Listen(s.cfg.GRPC); err != nil {
		return fmt.Errorf("listen for OTLP over gRPC on %s: %w", s.cfg.GRPC, err)
	}
	if s.httpListener, err = s.deps.Listen(s.cfg.HTTP); err != nil {
		return fmt.Errorf("listen for OTLP over HTTP on %s: %w", s.cfg.HTTP, err)
	}
	return nil
}

func (s *Service) openQueues() (err error) {
	segmentBytes := max(diskspace.Stat(s.deps.Dir).LimitFileBytes(s.cfg.segmentBytes()), s.cfg.minSegmentBytes())
	opts := wal.Options{SegmentBytes: segmentBytes, MaxBytes: s.cfg.WALBytes, Sync: s.cfg.syncPolicy(), Log: s.deps.Log}
	cacheBytes := s.deps.Memory.Share(membudget.WALCache) / int64(len(s.queues))

	for i := range s.queues {
		signal := otlp.Signal(i).String()
		if s.queues[i], err = queue.Open(filepath.Join(s.deps.Dir, signal), opts, maxTenants, cacheBytes, s.buffers); err != nil {
			return fmt.Errorf("open %s WAL: %w", signal, err)
		}
	}
	return s.router.Open(s.queues, [3]handoff.Consumer{s.deps.Traces, s.deps.Logs, s.deps.Metrics})
}

func (s *Service) initAttestor() (err error) {
	keyFile := s.cfg.AttestationKey
	if keyFile == "" {
		keyFile = filepath.Join(s.deps.Dir, "attestation.key")
	}

	s.attestor, err = attestation.New(attestation.Config{
		Name: s.cfg.Name, PeersFile: s.cfg.AttestationPeers, Batches: attestationBatches, KeyFile: keyFile,
	}, attestation.Deps{
		Log: s.deps.Log, Meter: s.deps.Meter, Now: s.deps.Now, Rand: s.deps.Rand, Dial: s.deps.Dial,
		Faults: s.faults, Senders: s.senders,
	})
	return err
}

func (s *Service) initReceiver() (err error) {
	s.receiver, err = receiver.New(receiver.Config{
		MaxBytes: s.cfg.MaxBytes, TenantHeader: s.cfg.TenantHeader, CORSOrigins: s.cfg.CORSOrigins,
	}, receiver.Deps{
		Log: s.deps.Log, Meter: s.deps.Meter, Now: s.deps.Now, Auth: s.deps.Auth, Guard: s.deps.Guard,
		Admission: s.admission, Queues: s.queues, Buffers: s.buffers, DiskErr: s.deps.DiskErr,
		Senders: s.senders, Faults: s.faults, OnAccept: s.attestor.Offer, LocalListener: s.deps.LocalListener,
	})
	return err
}

func (s *Service) initAPI() error {
	s.api = api.New(api.Deps{
		Now: s.deps.Now, Receiver: s.receiver, Router: s.router, Admission: s.admission,
		Senders: s.senders, Faults: s.faults, Settings: s.settings, Queues: s.queues, Attestor: s.attestor,
		Assembly: s.deps.Assembly, Sampling: s.deps.Sampling, GlobalLimits: s.deps.Redis != nil,
		AcceptsAnonymousSenders: s.deps.Auth.HasGeneratedToken(),
	})
	if err := registerMetrics(s.deps.Meter, s); err != nil {
		return fmt.Errorf("register metrics: %w", err)
	}
	return nil
}

// maxFaults is the capacity of the fault registry.
const maxFaults = 1000

// newFaultRegistry returns a registry that logs the first occurrence of each fault.
func newFaultRegistry(deps Deps) *fault.Registry {
	return fault.NewRegistry(maxFaults, func(f fault.Finding, first bool) {
		if first {
			deps.Log.Warn("fault detected", "fault.class", f.Class.String(), "fault.kind", f.Kind, "fault.subject", f.Subject,
				"signal", f.Signal.String(), "exception.message", f.Text)
		}
	})
}

// Register registers the ingestion and attestation gRPC services.
func (s *Service) Register(r grpc.ServiceRegistrar) {
	ingestionv1.RegisterIngestionServiceServer(r, s.api)
	s.attestor.Register(r)
}

// Addrs returns the OTLP listen addresses.
func (s *Service) Addrs() (grpc, http net.Addr) { return s.grpcListener.Addr(), s.httpListener.Addr() }

// Ready returns an error once shutdown has begun.
func (s *Service) Ready() error {
	if s.receiver.Draining() {
		return errors.New("ingestion is shutting down")
	}
	return nil
}

// Run serves until ctx is canceled or a component fails. It drains the receiver before it stops
// delivery, then closes the WALs. Undelivered data remains in them for the next start.
func (s *Service) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	backgroundCtx, stopBackground := context.WithCancel(context.WithoutCancel(ctx))
	defer stopBackground()
	var inputs, background errgroup.Group
	start := func(ctx context.Context, group *errgroup.Group, run func(context.Context) error) {
		group.Go(func() error {
			defer cancel()
			return run(ctx)
		})
	}

	start(ctx, &inputs, func(ctx context.Context) error { return s.receiver.Serve(ctx, s.grpcListener, s.httpListener) })

	for _, setting := range s.settings {
		start(ctx, &inputs, setting.Run)
	}
	start(backgroundCtx, &background, s.router.Run)
	start(backgroundCtx, &background, s.api.Run)
	start(backgroundCtx, &background, s.maintain)
	if s.deps.Anomaly != nil {
		start(ctx, &background, func(ctx context.Context) error { return s.router.ReportBacklogs(ctx, s.deps.Anomaly) })
	}
	if s.deps.Redis != nil {
		start(backgroundCtx, &background, limits.NewQuotaSyncer(s.admission, s.deps.Redis, s.deps.Log, s.deps.Now, s.deps.Rand).Run)
	}
	if s.attestor != nil {
		start(backgroundCtx, &background, s.attestor.Run)
	}

	err := inputs.Wait()
	stopBackground()
	return errors.Join(err, background.Wait(), s.close())
}

// maintain runs the components' periodic tasks until ctx is canceled.
func (s *Service) maintain(ctx context.Context) error {
	backlog := limits.BacklogMonitor{Controller: s.admission, Queues: s.queues, WALBytes: s.cfg.WALBytes}
	for range ctxtime.TicksFromNow(ctx, maintenanceInterval) {
		backlog.Update(maintenanceInterval)
		s.router.TrimBacklogs()
		now := s.deps.Now()
		s.api.SampleRates(now)

		for _, f := range s.senders.Expire(now) {
			s.faults.Report(now, f)
		}
	}
	return nil
}

func (s *Service) close() error {
	for _, l := range []net.Listener{s.grpcListener, s.httpListener} {
		if l != nil {
			_ = l.Close() // already closed if it was served
		}
	}

	err := s.attestor.Close()
	for _, q := range s.queues {
		if q != nil {
			err = errors.Join(err, q.Close())
		}
	}
	return err
}

// AttestationPublicKey returns the base64 public key of a key file, creating the file if it is
// missing.
func AttestationPublicKey(path string) (string, error) { return attestation.PublicKey(path) }
