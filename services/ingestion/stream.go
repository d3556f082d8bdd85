package ingestion

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/wal"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/services/ingestion/internal/pipeline"
)

// tailBytes is how much of the newest records of a signal is held in memory for those who hand it on.
const tailBytes = 32 << 20

// stream is the way of one signal: its log, its pump and its accounts.
type stream struct {
	door       *Service
	signal     otlp.Signal
	log        *wal.Log
	tail       *tailCache
	dispatcher *handoff.Pump
	consumer   handoff.Receiver
	ledger     *account
	history    versionHistory
	runner     *pipelineRunner
	routes     atomic.Pointer[[]*link]
	requests   atomic.Uint64
	dispatched atomic.Uint64 // items up to what the receiver took last
	sentItems  atomic.Uint64 // items that it took since start without pipelines, and the bytes of their requests
	sentBytes  atomic.Uint64
	rejected   rejectionCounts
}

// openStream opens the log of a signal. Where it leads beside its owner is said by reroute.
func (s *Service) openStream(signal otlp.Signal, to handoff.Receiver) (_ *stream, err error) {
	cfg, deps := s.cfg, s.deps
	log, err := wal.Open(filepath.Join(deps.Dir, signal.String()), wal.Options{
		SegmentBytes: cfg.SegmentBytes, MaxBytes: cfg.WALBytes, AsideBytes: cfg.WALQuarantineWarnBytes, Log: deps.Log, Sync: cfg.syncPolicy(),
	})
	if err != nil {
		return nil, fmt.Errorf("open log of %s: %w", signal, err)
	}
	stats := log.Stats()
	held := int64(tailBytes)
	if cfg.syncPolicy() == wal.SyncInterval {
		held = 0 // nothing is handed on that a power cut could take back
	}
	st := &stream{
		door: s, signal: signal, log: log, tail: newTailCache(stats.Position, held, 1), consumer: to,
	}
	st.history.file, st.history.walID, st.history.log = filepath.Join(deps.Dir, signal.String()+".pipelines.json"), log.ID(), deps.Log
	st.history.restore(stats.Position, signal, deps.LookupEnv)
	defer func() {
		if err != nil {
			err = fmt.Errorf("open ways of %s: %w", signal, errors.Join(err, log.Close()))
		}
	}()
	st.ledger = newLedger(log, func() wal.MarkStats { return log.Marks()[0] })
	st.ledger.onRelease = func(last time.Time) { s.senders.RecordDelivery(signalOf(signal), deps.Now().Sub(last)) }
	st.dispatched.Store(st.ledger.doneAtStart)
	if client, ok := to.(remoteConsumer); ok {
		client.OnFault(st.reportRemoteFault)
	}
	st.runner = &pipelineRunner{signal: signal, history: &st.history, destination: pipeline.Service, ledger: st.ledger, now: deps.Now}
	st.dispatcher, err = handoff.NewPump(handoff.PumpConfig{
		Sender: st.senderID(), Signal: signalOf(signal), Log: &follower{stream: st, cursor: st.ledger, primary: true, totalKnown: true, total: stats.Total},
		Receiver: st, MaxBytes: cfg.MaxUnackedBytes, Logger: deps.Log,
	})
	return st, err
}

// senderID identifies the WAL to consumers, which deduplicate by sender and position. A new WAL
// restarts its positions and therefore needs a new ID.
func (s *stream) senderID() string {
	return fmt.Sprintf("%s/%s/%016x", s.door.cfg.Name, s.signal, s.log.ID())
}

// ProtoSignal converts a signal to its protobuf enum.
func signalOf(s otlp.Signal) handoffv1.Signal { return handoffv1.Signal(s) + 1 }

// append is back when the payload, within b or made from it, is durable.
func (s *stream) append(ctx context.Context, now time.Time, tenant string, items int, b *buffer, payload []byte) error {
	digest := handoff.Digest(payload) // for the log and for who gets it; here it is still in the cache
	position, err := s.log.AppendDigested(ctx, items, digest, payload, appendTrailer(make([]byte, 0, 96), now, items, tenant))
	if err != nil {
		return err
	}
	if &payload[0] != &b.Bytes[0] { // it was made anew; it is never empty, since it has items
		b = s.door.buffers.acquire(&buffer{Bytes: payload, pool: s.door.buffers})
		defer b.Release()
	}
	s.tail.put(slot{position: position, items: items, at: now, tenant: tenant, payload: payload, digest: digest, buffer: b})
	s.tail.throttle(ctx)
	return nil
}

// Push implements handoff.Consumer. It forwards b to the consuming service.
func (s *stream) Push(ctx context.Context, b handoff.Batch) error {
	s.ledger.begin(b) // first, because b may be acknowledged before Push returns
	var err error
	if s.runner.pipelinesAt(b.Position) == nil {
		s.ledger.record(b.Position, pipeline.Fates{Led: uint64(b.Items)})
		items, bytes := uint64(b.Items), uint64(len(b.Payload))
		if err = s.consumer.Push(ctx, b); err == nil {
			s.sentItems.Add(items)
			s.sentBytes.Add(bytes)
		}
	} else {
		err = s.runner.push(ctx, []handoff.Batch{b}, s.consumer)
	}
	switch {
	case err == nil:
		s.dispatched.Store(b.TotalItems)
	case handoff.IsFinal(err):
		s.ledger.reject(b.Position)
		s.reportPushError(b, err)
	case ctx.Err() == nil:
		s.reportPushError(b, err)
	}
	return err
}

// Ledger returns the signal's WAL and delivery counters. The request counters are left unset.
func (s *stream) Ledger() *ingestionv1.SignalLedger {
	done := s.ledger.doneItems() // read first, so that it never exceeds the accepted count
	dispatched := max(done, s.dispatched.Load())
	stats := s.log.Stats()
	return &ingestionv1.SignalLedger{
		Signal: signalOf(s.signal), Accepted: stats.Total, Done: done, Backlog: stats.Total - dispatched,
		Requests: s.requests.Load(), WalBytes: uint64(stats.Bytes), Lost: stats.LostWeight,
		Refused: s.rejected.list(),
	}
}
