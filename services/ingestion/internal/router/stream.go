package router

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/wal"
	"github.com/triflow/triflow/pkg/tenant"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/services/ingestion/internal/pipeline"
	"github.com/triflow/triflow/services/ingestion/internal/queue"
)

// Stream delivers one signal to its consuming service and holds its routes to external destinations.
type Stream struct {
	Signal otlp.Signal

	opts       *Options
	queue      *queue.Queue
	wal        *wal.Log
	dispatcher *handoff.Dispatcher
	consumer   handoff.Consumer
	ledger     *ledger
	history    versionHistory
	runner     *pipelineRunner
	routes     atomic.Pointer[[]*Route]
	dispatched atomic.Uint64 // cumulative item count of the last batch pushed
	sent       *tenant.Map[*sentCounts]
}

// sentCounts holds the dispatched requests of one tenant, measured before any pipeline.
type sentCounts struct{ items, bytes atomic.Uint64 }

func newStream(opts *Options, signal otlp.Signal, q *queue.Queue, to handoff.Consumer, loaded bool) (_ *Stream, err error) {
	log := q.WAL()
	st := &Stream{
		Signal: signal, opts: opts, queue: q, wal: log, consumer: to,
		sent:    tenant.NewMap(func() *sentCounts { return new(sentCounts) }),
		history: versionHistory{file: filepath.Join(opts.Dir, signal.String()+".pipelines.json"), walID: log.ID(), log: opts.Log},
	}
	st.history.restore(st.minCheckpoint(), log.Stats().Position, signal, opts.LookupEnv, loaded)
	st.ledger = newLedger(log, func() wal.CheckpointStats { return log.Checkpoints()[0] })
	st.ledger.onRelease = func(last time.Time) { opts.Senders.RecordDelivery(queue.ProtoSignal(signal), opts.Now().Sub(last)) }
	st.dispatched.Store(st.ledger.doneAtStart)
	if client, ok := to.(remoteConsumer); ok {
		client.OnFault(st.reportRemoteFault)
	}

	st.runner = &pipelineRunner{signal: signal, history: &st.history, destination: pipeline.DefaultDestination, ledger: st.ledger, now: opts.Now}
	st.dispatcher, err = handoff.NewDispatcher(handoff.DispatcherConfig{
		Sender: st.senderID(), Signal: queue.ProtoSignal(signal), Source: q.PrimaryReader(st.ledger),
		Consumer: st, MaxBytes: opts.MaxUnackedBytes, Logger: opts.Log,
	})
	return st, err
}

// senderID identifies the WAL to consumers, which deduplicate by sender and position. A new WAL
// restarts its positions and therefore needs a new ID.
func (s *Stream) senderID() string {
	return fmt.Sprintf("%s/%s/%016x", s.opts.Name, s.Signal, s.wal.ID())
}

// Push implements handoff.Consumer. It forwards b to the consuming service.
func (s *Stream) Push(ctx context.Context, b handoff.Batch) error {
	s.ledger.begin(b) // first, because b may be acknowledged before Push returns
	var err error
	if s.runner.pipelinesAt(b.Position) == nil {
		s.ledger.record(b.Position, pipeline.ItemCounts{Routed: uint64(b.Items)})
		err = s.consumer.Push(ctx, b)
	} else {
		err = s.runner.push(ctx, []handoff.Batch{b}, s.consumer)
	}

	switch {
	case err == nil:
		sent := s.sent.Get(b.Tenant)
		sent.items.Add(uint64(b.Items))
		sent.bytes.Add(uint64(len(b.Payload)))
		s.dispatched.Store(b.TotalItems)
	case handoff.IsPermanent(err):
		s.ledger.reject(b.Position)
		s.reportPushError(b, err)
	case ctx.Err() == nil:
		s.reportPushError(b, err)
	}
	return err
}

// Ledger returns the signal's WAL and delivery counters. The request counters are left unset.
func (s *Stream) Ledger() *ingestionv1.SignalLedger {
	done := s.ledger.doneItems() // read first, so that it never exceeds the accepted count
	dispatched := max(done, s.dispatched.Load())
	stats := s.wal.Stats()
	return &ingestionv1.SignalLedger{
		Signal: queue.ProtoSignal(s.Signal), Accepted: stats.Total, Done: done, Backlog: stats.Total - dispatched,
		WalBytes: uint64(stats.Bytes), Lost: stats.LostWeight,
	}
}

// TenantLedger is like Ledger but counts the items of one tenant.
func (s *Stream) TenantLedger(name string) *ingestionv1.SignalLedger {
	l := s.Ledger()
	if slices.Equal(s.queue.Tenants(), []string{name}) {
		return l // also accounts for corrupt records, whose tenant is unknown
	}

	c := s.queue.Counts(name)
	l.Accepted = c.Accepted
	l.Done = c.Done
	l.Backlog = c.Accepted - c.Read
	l.Lost = min(l.GetLost(), c.Accepted)
	return l
}
