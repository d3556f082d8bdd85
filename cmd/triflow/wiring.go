package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"os"

	"github.com/triflow/triflow/gateway"
	"github.com/triflow/triflow/gateway/web"
	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/remediation/playbook"
	"github.com/triflow/triflow/pkg/rpc/election"
	"github.com/triflow/triflow/pkg/storage/migration"
	"github.com/triflow/triflow/pkg/storage/table"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	gatewayv1 "github.com/triflow/triflow/proto/gen/triflow/gateway/v1"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/anomaly"
	"github.com/triflow/triflow/services/assembly"
	"github.com/triflow/triflow/services/diagnosis"
	"github.com/triflow/triflow/services/ingestion"
	"github.com/triflow/triflow/services/logs"
	"github.com/triflow/triflow/services/remediation"
	"github.com/triflow/triflow/services/sampling"
)

// This file wires the services. Each constructor creates one service and adds it to the process.
// Services call each other through generated clients on p.conn, which is in-process or remote.

func (p *process) sampling(cfg sampling.Config) (*sampling.Service, error) {
	dir, err := p.dir("sampling")
	if err != nil {
		return nil, err
	}

	agentAccess, err := p.authFor(cfg.OpAMP)
	if err != nil {
		return nil, err
	}

	samplerAccess, err := p.authFor(cfg.RemoteGRPC, cfg.RemoteHTTP)
	if err != nil {
		return nil, err
	}

	s, err := sampling.New(cfg, sampling.Deps{
		Log: p.logger("sampling"), Meter: p.meter("sampling"), Memory: p.memory.Budget, Now: now, Dir: dir, IsShortLived: p.memory.IsShortLived,
		Access: samplerAccess, AgentAccess: agentAccess, Guard: p.guard, Peers: p.internalTLS, Listen: p.listen, Dial: p.dialAddress,
	})
	if err != nil {
		return nil, err
	}
	p.add(stageSampling, "sampling", s.Run, s.Ready)
	return s, nil
}

// samplingClient returns a sampling client, with a shared decision cache if Redis is configured.
func (p *process) samplingClient() samplingv1.SamplingServiceClient {
	client := samplingv1.NewSamplingServiceClient(p.conn("sampling"))
	if p.redis == nil {
		return client
	}
	return sampling.NewCachedClient(client, p.redis, p.log)
}

func (p *process) anomalyDeps() (anomaly.Deps, error) {
	dir, err := p.dir("anomaly")
	if err != nil {
		return anomaly.Deps{}, err
	}
	return anomaly.Deps{
		Log: p.logger("anomaly"), Meter: p.meter("anomaly"), Memory: p.memory.Budget, Disk: p.volume.Budget, Now: now, Dir: dir,
		Logs: logsv1.NewLogsServiceClient(p.conn("logs")), Events: evidencev1.NewLogEvidenceServiceClient(p.conn("logs")),
		OnChange: p.addFeed("anomaly", dir).Publish,
	}, nil
}

// anomaly adds the only instance of the anomaly service, which keeps its state in the data directory.
func (p *process) anomaly(cfg anomaly.Config) (*anomaly.Service, error) {
	deps, err := p.anomalyDeps()
	if err != nil {
		return nil, err
	}

	s, err := anomaly.New(cfg, deps)
	if err != nil {
		return nil, err
	}
	p.add(stageAnomaly, "anomaly", s.Run, s.Ready)
	return s, nil
}

// anomalyReplica adds an instance of the anomaly service that shares its state through ClickHouse.
func (p *process) anomalyReplica(cfg anomaly.Config) (rpcService, error) {
	deps, err := p.anomalyDeps()
	if err != nil {
		return nil, err
	}

	r, err := anomaly.NewReplica(cfg, deps, p.clickhouse)
	if err != nil {
		return nil, err
	}
	p.add(stageAnomaly, "anomaly log", r.Run, nil)
	p.add(stageFrontend, "anomaly streams", func(ctx context.Context) error {
		<-ctx.Done()
		r.Drain()
		return nil
	}, nil)
	return p.addReplica("anomaly", stageWorkers, election.Options{
		APIs: anomaly.APIs(), Eligible: r.Ready,
		Open: func(ctx context.Context, resign context.CancelCauseFunc) (election.Service, error) {
			return r.Activate(ctx, resign)
		},
	})
}

// assembly adds the assembly service. members lists its replicas and is nil for a single instance.
func (p *process) assembly(cfg assembly.Config, members assembly.Members) (*assembly.Service, error) {
	dir, err := p.dir("assembly")
	if err != nil {
		return nil, err
	}

	s, err := assembly.New(cfg, assembly.Deps{
		Log: p.logger("assembly"), Meter: p.meter("assembly"), Memory: p.memory.Budget, Disk: p.volume.Budget, Now: now, Rand: rand.Float64, Dir: dir, Node: newNodeID(),
		Sampling: p.samplingClient(), LookupEnv: os.LookupEnv,
		Anomaly: anomalyv1.NewAnomalyServiceClient(p.conn("anomaly")), Series: anomalyv1.NewSeriesServiceClient(p.conn("anomaly")),
		Members: members, Dial: p.dialAddress, ClickHouse: p.clickhouse,
	})
	if err != nil {
		return nil, err
	}
	p.add(stageWorkers, "assembly", s.Run, s.Ready)
	return s, nil
}

// newNodeID returns an ID that is unique across processes and restarts.
func newNodeID() string { return fmt.Sprintf("%.48s-%08x", hostname(), rand.Uint32()) }

func hostname() string {
	name, err := os.Hostname()
	if err != nil {
		return "localhost"
	}
	return name
}

func (p *process) logs(cfg logs.Config) (*logs.Service, error) {
	dir, err := p.dir("logs")
	if err != nil {
		return nil, err
	}

	s, err := logs.New(cfg, logs.Deps{
		Log: p.logger("logs"), Meter: p.meter("logs"), Memory: p.memory.Budget, Disk: p.volume.Budget, Now: now, Dir: dir, ClickHouse: p.clickhouse,
		Traces:      assemblyv1.NewAssemblyServiceClient(p.conn("assembly")),
		SpanMetrics: anomalyv1.NewSeriesServiceClient(p.conn("anomaly")),
		Series:      anomalyv1.NewSeriesServiceClient(p.conn("anomaly")),
		Anomaly:     anomalyv1.NewAnomalyServiceClient(p.conn("anomaly")),
	})
	if err != nil {
		return nil, err
	}
	p.add(stageWorkers, "logs", s.Run, s.Ready)
	return s, nil
}

func (p *process) diagnosis(cfg diagnosis.Config) (rpcService, error) {
	return p.addSingleton("diagnosis", diagnosis.APIs(), func(dir string, shared *table.Shared) (election.Service, error) {
		return diagnosis.New(cfg, diagnosis.Deps{
			Log: p.logger("diagnosis"), Meter: p.meter("diagnosis"), Now: now, Dir: dir, Shared: shared,
			Stores:   diagnosis.NewStores(p.conn("anomaly"), p.conn("assembly"), p.conn("logs")),
			Anomaly:  anomalyv1.NewAnomalyServiceClient(p.conn("anomaly")),
			OnChange: p.feeds["diagnosis"].Publish, InputEnd: p.inputEnd,
		})
	})
}

func (p *process) remediation(cfg remediation.Config, playbooks ...playbook.File) (rpcService, error) {
	// "triflow all" checks its own OTLP addresses before it starts.
	var checkSenders func(context.Context) error
	if p.service == "remediation" && !cfg.AllowUnauthenticated {
		checkSenders = p.checkSenders
	}

	return p.addSingleton("remediation", remediation.APIs(), func(dir string, shared *table.Shared) (election.Service, error) {
		s, err := remediation.New(cfg, remediation.Deps{
			Log: p.logger("remediation"), Meter: p.meter("remediation"), Now: now, Dir: dir, Shared: shared, Rand: rand.Uint32,
			Diagnosis: p.conn("diagnosis"), Assembly: p.conn("assembly"), Sampling: p.conn("sampling"), Ingestion: p.conn("ingestion"),
			Playbooks: playbooks, GatewayURL: func() string { return p.gatewayURL }, OnChange: p.feeds["remediation"].Publish,
			Damage: p.data.DamagedControlState(), CountDamagedStores: p.data.CountDamagedStores, CheckSenders: checkSenders,
		})
		if err == nil {
			p.data.RecordControlStores()
		}
		return s, err
	})
}

// consumers holds the downstream service for each signal.
type consumers struct{ traces, logs, metrics handoff.Consumer }

func (p *process) ingestion(cfg ingestion.Config, downstream consumers) (*ingestion.Service, error) {
	dir, err := p.dir("ingestion")
	if err != nil {
		return nil, err
	}

	access, err := p.authFor(cfg.GRPC, cfg.HTTP)
	if err != nil {
		return nil, err
	}

	s, err := ingestion.New(cfg, ingestion.Deps{
		Log: p.logger("ingestion"), Meter: p.meter("ingestion"), Memory: p.memory.Budget, Now: now, Rand: rand.Float64, Dir: dir, DiskErr: p.volume.Err,
		LookupEnv: os.LookupEnv, Auth: access, Guard: p.guard, Traces: downstream.traces, Logs: downstream.logs, Metrics: downstream.metrics, Dial: p.dialAddress,
		Assembly: assemblyv1.NewAssemblyServiceClient(p.conn("assembly")),
		Anomaly:  anomalyv1.NewAnomalyServiceClient(p.conn("anomaly")),
		Sampling: samplingv1.NewAgentServiceClient(p.conn("sampling")), Redis: p.redis, Listen: p.listen, LocalListener: p.demoListener,
		Documents: samplingv1.NewDocumentServiceClient(p.conn("sampling")),
	})
	if err != nil {
		return nil, err
	}
	p.add(stageIngestion, "ingestion", s.Run, s.Ready)
	return s, nil
}

func (p *process) gateway(cfg gateway.Config, effective []*gatewayv1.Setting) (*gateway.Gateway, error) {
	conn, err := p.connectGateway()
	if err != nil {
		return nil, err
	}

	access, err := p.gatewayAuth(cfg.Listen)
	if err != nil {
		return nil, err
	}

	assets, _ := web.Files()
	g, err := gateway.New(cfg, gateway.Deps{
		Log: p.logger("gateway"), Interceptors: p.interceptors, Conn: conn, Access: access, Guard: p.guard, Listen: p.listen,
		Feeds: p.gatewayFeeds(), Settings: effective, UI: assets, Admin: p.admin(p.metrics.Handler()), Version: buildVersion(), Memory: p.memory.Budget,
	})
	if err != nil {
		return nil, err
	}
	p.add(stageFrontend, "gateway", g.Run, g.Ready)
	p.gatewayURL = p.scheme() + "://" + linkAddress(g.Addr().String())

	return g, nil
}

// scheme returns the URL scheme of the public listeners.
func (p *process) scheme() string {
	if p.auth.TLSEnabled() {
		return "https"
	}
	return "http"
}

// linkAddress replaces a wildcard host in a listen address with the host name.
func linkAddress(listen string) string {
	if host, port, err := net.SplitHostPort(listen); err == nil && net.ParseIP(host).IsUnspecified() {
		return net.JoinHostPort(hostname(), port)
	}
	return listen
}

// migrations returns the migrations of the services that have had a data directory in a release without markers.
func migrations() map[string]migration.Service {
	return map[string]migration.Service{
		"anomaly": anomaly.Migration(), "assembly": assembly.Migration(), "diagnosis": diagnosis.Migration(),
		"ingestion": ingestion.Migration(), "logs": logs.Migration(), "remediation": remediation.Migration(),
		"sampling": sampling.Migration(),
	}
}
