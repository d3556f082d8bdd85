package main

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"net"
	"os"
	"strconv"
	"time"

	"github.com/alecthomas/kong"
	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/reflection"

	"github.com/triflow/triflow/cmd/triflow/internal/configuration"
	"github.com/triflow/triflow/cmd/triflow/internal/datadir"
	"github.com/triflow/triflow/gateway"
	"github.com/triflow/triflow/gateway/web"
	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/delivery/partition"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/rpc/discovery"
	"github.com/triflow/triflow/pkg/security/auth"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	"github.com/triflow/triflow/services/anomaly"
	"github.com/triflow/triflow/services/assembly"
	"github.com/triflow/triflow/services/diagnosis"
	"github.com/triflow/triflow/services/ingestion"
	"github.com/triflow/triflow/services/logs"
	"github.com/triflow/triflow/services/remediation"
	"github.com/triflow/triflow/services/sampling"
)

// serviceFlags is shared by the commands that run one service. Each sets port_suffix in cli.
type serviceFlags struct {
	commonFlags
	discoveryFlags
	Listen    string `name:"listen" default:"127.0.0.1:74${port_suffix}" help:"Listen address of the internal gRPC API."`
	Advertise string `name:"advertise" help:"Host to register in Consul, and at which other instances reach this one while it is active. Defaults to the host in --listen." placeholder:"HOST"`
	Admin     string `name:"admin" default:"127.0.0.1:75${port_suffix}" help:"Listen address for /healthz, /readyz and /metrics."`
}

type ingestionCmd struct {
	serviceFlags
	Ingestion ingestion.Config `embed:"" prefix:"ingestion-"`
	Access    auth.Config      `embed:""`
}

type samplingCmd struct {
	serviceFlags
	Sampling sampling.Config `embed:"" prefix:"sampling-"`
	Access   auth.Config     `embed:""`
}

type assemblyCmd struct {
	serviceFlags
	Assembly assembly.Config `embed:"" prefix:"assembly-"`
}

type logsCmd struct {
	serviceFlags
	Logs logs.Config `embed:"" prefix:"logs-"`
}

type anomalyCmd struct {
	serviceFlags
	Anomaly anomaly.Config `embed:"" prefix:"anomaly-"`
}

type diagnosisCmd struct {
	serviceFlags
	Diagnosis diagnosis.Config `embed:"" prefix:"diagnosis-"`
}

type remediationCmd struct {
	serviceFlags
	Remediation remediation.Config `embed:""`
}

// gatewayCmd runs the gateway, which has no internal gRPC API.
type gatewayCmd struct {
	commonFlags
	discoveryFlags
	Gateway gateway.Config `embed:"" prefix:"gateway-"`
	Access  auth.Config    `embed:""`
	Admin   string         `name:"admin" default:"127.0.0.1:7508" help:"Listen address for /healthz, /readyz and /metrics."`
}

// Run serves until ctx is canceled.
func (c *samplingCmd) Run(ctx context.Context) error {
	return c.serve(ctx, "sampling", func(p *process) (rpcService, error) {
		if err := p.setupAuth(c.Access, ""); err != nil {
			return nil, err
		}
		return p.sampling(c.Sampling)
	})
}

// Run serves until ctx is canceled.
func (c *assemblyCmd) Run(ctx context.Context) error {
	return c.serve(ctx, "assembly", func(p *process) (rpcService, error) {
		if !c.isConfigured("assembly") {
			return p.assembly(c.Assembly, nil)
		}

		members, err := p.members("assembly")
		if err != nil {
			return nil, err
		}
		return p.assembly(c.Assembly, members)
	})
}

// Run serves until ctx is canceled.
func (c *logsCmd) Run(ctx context.Context) error {
	return c.serve(ctx, "logs", func(p *process) (rpcService, error) { return p.logs(c.Logs) })
}

// Run serves until ctx is canceled.
func (c *anomalyCmd) Run(ctx context.Context) error {
	return c.serve(ctx, "anomaly", func(p *process) (rpcService, error) {
		if p.clickhouse != nil {
			return p.anomalyReplica(c.Anomaly)
		}
		return p.anomaly(c.Anomaly)
	})
}

// Run serves until ctx is canceled.
func (c *diagnosisCmd) Run(ctx context.Context) error {
	return c.serve(ctx, "diagnosis", func(p *process) (rpcService, error) { return p.diagnosis(c.Diagnosis) })
}

// Run serves until ctx is canceled.
func (c *remediationCmd) Run(ctx context.Context) error {
	return c.serve(ctx, "remediation", func(p *process) (rpcService, error) {
		if err := p.enableIngestionFanout(); err != nil {
			return nil, err
		}
		return p.remediation(c.Remediation)
	})
}

// Run serves until ctx is canceled.
func (c *ingestionCmd) Run(ctx context.Context) error {
	return c.serve(ctx, "ingestion", func(p *process) (rpcService, error) {
		if err := p.setupAuth(c.Access, ""); err != nil {
			return nil, err
		}

		traces, err := p.remoteConsumer("assembly", handoffv1.Signal_SIGNAL_TRACES)
		if err != nil {
			return nil, err
		}

		logs, err := p.remoteConsumer("logs", handoffv1.Signal_SIGNAL_LOGS)
		if err != nil {
			return nil, err
		}
		// Metrics are not partitioned, because one instance of anomaly is active.
		metrics := handoff.NewClient(p.conn("anomaly"), handoff.ClientOptions{
			Signal: handoffv1.Signal_SIGNAL_METRICS, Logger: p.logger("ingestion").With("peer", "anomaly"),
		})
		p.add(stageWorkers, "stream to anomaly", metrics.Run, nil)
		s, err := p.ingestion(c.Ingestion, consumers{traces, logs, metrics})
		if err != nil {
			return nil, err
		}

		grpcAddr, httpAddr := s.Addrs()
		p.log.Info("receiving OTLP", "grpc.address", grpcAddr.String(), "http.address", httpAddr.String())
		return s, nil
	})
}

// remoteConsumer returns a consumer that partitions a signal across the instances of a service.
func (p *process) remoteConsumer(service string, signal handoffv1.Signal) (handoff.Consumer, error) {
	members, err := p.members(service)
	if err != nil {
		return nil, err
	}

	r := partition.New(partition.Config{
		Name: fmt.Sprintf("%.64s-%08x", hostname(), crc32.ChecksumIEEE([]byte(p.flags.Data))), Signal: signal, Members: members,
		Store: partition.NewRaftStore(p.conn("sampling"), service), Dial: p.dialAddress, Logger: p.logger("ingestion").With("peer", service),
	})
	p.add(stageWorkers, "stream to "+service, r.Run, nil) // stops after ingestion, which writes to it
	return r, nil
}

// Run serves until ctx is canceled.
func (c *gatewayCmd) Run(ctx context.Context, k *kong.Context) (err error) {
	// The gateway stores only a copy of the generated token, so a temporary directory is sufficient.
	c.Data, _ = datadir.Resolve(c.Data)

	p, err := newProcess("gateway", c.commonFlags, os.Stderr)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.close()) }()
	if _, err := p.connect(c.discoveryFlags); err != nil {
		return err
	}
	if err := p.enableIngestionFanout(); err != nil {
		return err
	}
	if err := p.setupAuth(c.Access, ""); err != nil {
		return err
	}

	g, err := p.gateway(c.Gateway, configuration.Effective(k))
	if err != nil {
		return err
	}
	if err := p.serveAdmin(c.Admin); err != nil {
		return err
	}
	return p.run(ctx, func(context.Context) {
		p.log.Info("serving", "triflow.service", "gateway", "server.address", g.Addr().String())
		if !web.IsEmbedded() {
			p.log.Warn(web.MissingMessage)
		}
	})
}

// rpcService is a service with a gRPC API.
type rpcService interface {
	Register(grpc.ServiceRegistrar)
}

// serve runs one service and its gRPC server until ctx is canceled.
func (f *serviceFlags) serve(ctx context.Context, service string, build func(*process) (rpcService, error)) (err error) {
	if f.Data, err = datadir.Resolve(f.Data); err != nil {
		return err
	}

	p, err := newProcess(service, f.commonFlags, os.Stderr)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.close()) }()

	agent, err := p.connect(f.discoveryFlags)
	if err != nil {
		return err
	}

	listener, err := p.internalTLS.Listen(f.Listen)
	if err != nil {
		return fmt.Errorf("listen: %w", err)
	}
	defer listener.Close()

	p.rpcAddress = func() (string, error) { return forwardingAddress(ctx, listener.Addr(), f.Advertise) }
	if err := p.serveAdmin(f.Admin); err != nil {
		return err
	}
	if err := p.refuseReplicas(ctx, service); err != nil {
		return err
	}

	svc, err := build(p)
	if err != nil {
		return err
	}

	srv, err := newRPCServer(p, service, svc)
	if err != nil {
		return err
	}
	p.add(stageFrontend, "rpc", func(ctx context.Context) error { return srv.serve(ctx, listener) }, nil)
	if agent != nil {
		host, port, err := advertisedAddress(listener.Addr(), f.Advertise)
		if err != nil {
			return err
		}

		registration := discovery.Registration{
			ID: consulName(service) + "@" + net.JoinHostPort(host, strconv.Itoa(port)), Name: consulName(service), Address: host, Port: port,
			Meta: map[string]string{"version": buildVersion()},
		}
		p.add(stageFrontend, "consul", func(ctx context.Context) error {
			return discovery.KeepRegistered(ctx, agent, registration, p.ready, p.log)
		}, nil)
	}
	return p.run(ctx, func(context.Context) {
		p.log.Info("serving", "triflow.service", service, "server.address", listener.Addr().String())
	})
}

// rpcServer serves the internal gRPC API of a service, with health checks and reflection.
type rpcServer struct {
	server  *grpc.Server
	health  *health.Server
	streams *handoff.Server  // nil unless the service consumes a signal
	fence   *partition.Fence // nil unless it consumes spans
	ready   func() error
}

// healthInterval is how often the gRPC health status is refreshed.
const healthInterval = 500 * time.Millisecond

func newRPCServer(p *process, service string, svc rpcService) (*rpcServer, error) {
	s := &rpcServer{server: rpc.NewServer(p.interceptors), health: health.NewServer(), ready: p.ready}
	svc.Register(s.server)
	if receiver, ok := svc.(handoff.Consumer); ok {
		signals := map[string]handoffv1.Signal{
			"assembly": handoffv1.Signal_SIGNAL_TRACES, "logs": handoffv1.Signal_SIGNAL_LOGS, "anomaly": handoffv1.Signal_SIGNAL_METRICS,
		}
		var err error
		if s.streams, err = handoff.NewServer(p.pauseWhenFull(receiver), signals[service], p.meter(service)); err != nil {
			return nil, err
		}
		handoffv1.RegisterHandoffServiceServer(s.server, s.streams)
	}
	if owner, ok := svc.(*assembly.Service); ok {
		s.fence = partition.NewFence(partition.FenceConfig{
			Server: s.streams, Store: partition.NewRaftStore(p.conn("sampling"), service), Revoke: owner.Revoke, Now: now, Logger: p.logger(service),
		})
		owner.SetDeliveryStatus(s.fence)
		handoffv1.RegisterPartitionServiceServer(s.server, s.fence)
		p.add(stageFrontend, "partitions", s.fence.Run, nil)
	}
	if f := p.feeds[service]; f != nil && p.clickhouse == nil { // otherwise, svc is a replica that registers it
		f.Register(s.server)
	}
	p.processServer().Register(s.server)
	healthv1.RegisterHealthServer(s.server, s.health)
	reflection.Register(s.server)
	return s, nil
}

// serve runs until ctx is canceled, then waits up to drainTimeout for calls in progress.
func (s *rpcServer) serve(ctx context.Context, listener net.Listener) error {
	served := make(chan error, 1)
	go func() { served <- s.server.Serve(listener) }()

	tick := time.NewTicker(healthInterval)
	defer tick.Stop()

	for {
		status := healthv1.HealthCheckResponse_SERVING
		if s.ready() != nil {
			status = healthv1.HealthCheckResponse_NOT_SERVING
		}
		s.health.SetServingStatus("", status)

		select {
		case err := <-served:
			return err
		case <-tick.C:
			continue
		case <-ctx.Done():
		}
		break
	}
	s.health.Shutdown()
	if s.fence != nil {
		handover, cancel := context.WithTimeout(context.WithoutCancel(ctx), handoverTimeout)
		_ = s.fence.Drain(handover) // after a timeout, the next owner repeats the unreported work
		cancel()
	}
	if s.streams != nil {
		s.streams.Drain()
	}

	forceStop := time.AfterFunc(drainTimeout, s.server.Stop)
	defer forceStop.Stop()
	s.server.GracefulStop()
	if err := <-served; !errors.Is(err, grpc.ErrServerStopped) { // shutdown can precede Serve
		return err
	}
	return nil
}

const (
	drainTimeout = 2 * time.Second
	// handoverTimeout is how long a shutdown waits for the flush in progress, to report its result.
	handoverTimeout = 5 * time.Second
)
