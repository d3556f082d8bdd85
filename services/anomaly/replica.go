package anomaly

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/prometheus/prometheus/storage"
	"google.golang.org/grpc"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/storage/clickhouse"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	"github.com/triflow/triflow/pkg/storage/table"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	"github.com/triflow/triflow/services/anomaly/internal/anomalystore"
	"github.com/triflow/triflow/services/anomaly/internal/replication"
	"github.com/triflow/triflow/services/anomaly/internal/sharedlog"
)

// Replica is one of several instances that share their state through ClickHouse. It keeps a copy of
// the metric store, and runs the service while it is active. It is safe for concurrent use.
type Replica struct {
	cfg      Config
	deps     Deps
	db       *clickhouse.DB
	follower *replication.Follower
	active   atomic.Pointer[Active] // nil on a standby
}

// APIs returns the gRPC services that an Active registers.
func APIs() []*grpc.ServiceDesc {
	return []*grpc.ServiceDesc{
		&anomalyv1.AnomalyService_ServiceDesc, &anomalyv1.SeriesService_ServiceDesc,
		&evidencev1.SeriesEvidenceService_ServiceDesc, &evidencev1.AlertEvidenceService_ServiceDesc,
		&handoffv1.HandoffService_ServiceDesc,
	}
}

// NewReplica opens the metric store in deps.Dir. It does not connect to db.
func NewReplica(cfg Config, deps Deps, db *clickhouse.DB) (*Replica, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}

	r, m := &Replica{cfg: cfg, deps: deps, db: db}, newMetrics(deps.Meter)
	var err error
	r.follower, err = replication.Open(replication.Options{
		Shared: sharedlog.New(db), Store: storeOptions(cfg, deps, r.view), BaselinesPath: anomalystore.SnapshotPath(anomaliesDir(deps)),
		Log: deps.Log, Now: deps.Now,
		Ingest: m.ingest, Failures: m.replicationFailures, QueueFull: m.replicationQueueFull,
	})
	if err != nil {
		return nil, err
	}
	return r, nil
}

func (r *Replica) view(stored metricstore.Source) metricstore.Source {
	if a := r.active.Load(); a != nil {
		return a.service.view(stored)
	}
	return standbySource{stored}
}

// standbySource fails the queries that outlast a term, which would lack the computed series.
type standbySource struct{ metricstore.Source }

// Querier implements storage.Queryable.
func (standbySource) Querier(_, _ int64) (storage.Querier, error) { return nil, metricstore.ErrClosed }

// ExemplarQuerier implements storage.ExemplarQueryable.
func (standbySource) ExemplarQuerier(context.Context) (storage.ExemplarQuerier, error) {
	return nil, metricstore.ErrClosed
}

// Run keeps the metric store current while the replica is a standby. When ctx is canceled and the
// replica is not active, it closes the store.
func (r *Replica) Run(ctx context.Context) error { return r.follower.Run(ctx) }

// Ready returns nil if the metric store is current enough for Activate to be quick.
func (r *Replica) Ready() error { return r.follower.Ready() }

// Drain ends the streams from ingestion, so that a gRPC server can stop.
func (r *Replica) Drain() {
	if a := r.active.Load(); a != nil {
		a.streams.Drain()
	}
}

// Active is the service on the active replica.
type Active struct {
	service *Service
	leader  *replication.Leader
	streams *handoff.Server
	resign  context.CancelCauseFunc
}

// Activate takes over from the previous active replica, with all data that it acknowledged. The caller
// must run the result. resign is called when another replica takes over. Temporary errors wrap
// table.ErrUnavailable or table.ErrSuperseded.
func (r *Replica) Activate(ctx context.Context, resign context.CancelCauseFunc) (*Active, error) {
	leader, err := r.follower.Lead(ctx)
	if err != nil {
		return nil, err
	}

	s := &Service{deps: r.deps, metrics: newMetrics(r.deps.Meter), spanView: r.cfg.spanView(), store: leader.Store(), ingester: leader}
	s.closers = []func() error{leader.Close, func() error { r.active.Store(nil); return nil }}
	a := &Active{service: s, leader: leader, resign: resign}
	if err := r.open(ctx, a); err != nil {
		return nil, errors.Join(err, s.close())
	}

	s.closers = append(s.closers, leader.SaveBaselines)
	r.active.Store(a)
	return a, nil
}

func (r *Replica) open(ctx context.Context, a *Active) (err error) {
	s := a.service
	if err := s.openDetection(ctx, r.cfg, &table.Shared{DB: r.db, Log: r.deps.Log, OnSuperseded: a.resign}); err != nil {
		return err
	}
	if err := a.leader.Recover(ctx, s.monitor); err != nil {
		return err
	}
	if a.streams, err = handoff.NewServer(s, handoffv1.Signal_SIGNAL_METRICS, r.deps.Meter); err != nil {
		return err
	}
	return s.openExport(r.cfg)
}

// Register registers the APIs with r.
func (a *Active) Register(r grpc.ServiceRegistrar) {
	a.service.Register(r)
	handoffv1.RegisterHandoffServiceServer(r, a.streams)
}

// Run serves until ctx is canceled, which resign must do. The replica is then a standby again.
func (a *Active) Run(ctx context.Context) error {
	var writes sync.WaitGroup
	writes.Go(func() {
		a.leader.Run(ctx, a.resign)
		a.streams.Drain()
	})
	a.service.run(ctx)
	writes.Wait()
	// Saving only shortens the next activation, so an outage of ClickHouse is not a failure to stop.
	if err := a.service.close(); err != nil {
		a.service.deps.Log.Warn("failed to save the state of detection", "error", err)
	}
	return nil
}
