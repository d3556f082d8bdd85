package handoff

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cenkalti/backoff/v5"

	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
)

// Entry is a batch read from a Source.
type Entry struct {
	Position    uint64
	Total       uint64 // cumulative item count, including this entry
	Items       int
	ReceiveTime time.Time
	Tenant      string // empty if unknown
	Payload     []byte
	Checksum    uint32 // CRC-32C of Payload; 0 if unknown
	// Err is set if the entry cannot be decoded. Such entries are skipped.
	Err error
	// Free, if not nil, is called once when Payload is no longer in use.
	Free func()
}

// Source is a checkpointed WAL that a Dispatcher reads.
type Source interface {
	// Next returns the first entry after the given position, blocking until there is one or ctx is
	// done. It returns ErrSourceClosed once the source is closed.
	Next(ctx context.Context, after uint64) (Entry, error)
	// Read returns the payload of an unreleased entry. It must be safe for concurrent use. It fails
	// with the context's error, ErrSourceClosed or a read error.
	Read(ctx context.Context, position uint64) ([]byte, error)
	// Released returns the persistent checkpoint, which Release advances.
	Released() uint64
	Release(position uint64) error
}

// ErrSourceClosed is returned by a closed Source.
var ErrSourceClosed = errors.New("source is closed")

// DispatcherConfig configures a Dispatcher. Sender, Signal, Source and Consumer are required.
type DispatcherConfig struct {
	Sender   string // stable name of the WAL, 1 to 128 bytes
	Signal   handoffv1.Signal
	Source   Source
	Consumer Consumer
	// OnDone is called from one goroutine each time the checkpoint advances.
	OnDone       func(position uint64)
	MaxBatches   int           // limit on batches in flight; default 65536
	MaxBytes     int64         // limit on bytes in flight, at least the consumer's capacity; default 512 MiB
	DrainTimeout time.Duration // how long shutdown waits for batches in flight; default 2s
	Logger       *slog.Logger
}

func (c DispatcherConfig) validate() error {
	var errs []error
	check := func(ok bool, format string, args ...any) {
		if !ok {
			errs = append(errs, fmt.Errorf("dispatcher: "+format, args...))
		}
	}
	check(len(c.Sender) >= 1 && len(c.Sender) <= maxSenderBytes, "sender must be 1 to %d bytes long, got %d", maxSenderBytes, len(c.Sender))
	check(c.Signal != handoffv1.Signal_SIGNAL_UNSPECIFIED, "signal is required")
	check(c.Source != nil && c.Consumer != nil, "source and consumer are required")
	return errors.Join(errs...)
}

// DispatcherStats holds the cumulative counters of a Dispatcher.
type DispatcherStats struct {
	Pushed      uint64 // batches accepted by the consumer
	Done        uint64 // batches completed or skipped
	Retries     uint64 // failed pushes that were retried
	Undecodable uint64 // entries skipped because they could not be decoded
	Rejected    uint64 // batches skipped because of a permanent error
}

// Dispatcher pushes entries from a Source to a Consumer and releases them when they are done.
type Dispatcher struct {
	cfg      DispatcherConfig
	window   *window
	tracker  Tracker
	advanced chan struct{} // signaled when the tracker may have advanced

	pushed, done, retries, undecodable, rejected atomic.Uint64
}

// NewDispatcher validates cfg and returns a dispatcher. Call Run to start it.
func NewDispatcher(cfg DispatcherConfig) (*Dispatcher, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	if cfg.DrainTimeout <= 0 {
		cfg.DrainTimeout = 2 * time.Second
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.OnDone == nil {
		cfg.OnDone = func(uint64) {}
	}
	return &Dispatcher{cfg: cfg, window: newWindow(cfg.MaxBatches, cfg.MaxBytes), advanced: make(chan struct{}, 1)}, nil
}

// Stats returns the current counters. It is safe for concurrent use.
func (d *Dispatcher) Stats() DispatcherStats {
	return DispatcherStats{
		Pushed: d.pushed.Load(), Done: d.done.Load(), Retries: d.retries.Load(),
		Undecodable: d.undecodable.Load(), Rejected: d.rejected.Load(),
	}
}

// Run dispatches until ctx is done or the source is closed, waits up to DrainTimeout for batches in
// flight and returns nil. Batches that finish later are redelivered by the next dispatcher. Run
// must be called only once.
func (d *Dispatcher) Run(ctx context.Context) error {
	checkpointCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
	var wg sync.WaitGroup
	wg.Go(func() { d.runCheckpointer(checkpointCtx) })

	err := d.push(ctx)
	drain, cancel := context.WithTimeout(context.WithoutCancel(ctx), d.cfg.DrainTimeout)
	defer cancel()
	if err == nil && !d.window.waitIdle(drain) {
		d.cfg.Logger.Info("handoff stopped with batches in flight", "sender", d.cfg.Sender, "batches", d.tracker.Pending())
	}
	stop()
	wg.Wait()
	return err
}

// push returns nil when ctx is done or the source is closed.
func (d *Dispatcher) push(ctx context.Context) error {
	for at := d.cfg.Source.Released(); ; {
		e, err := d.cfg.Source.Next(ctx, at)
		if ctx.Err() != nil || errors.Is(err, ErrSourceClosed) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("hand off from %s: %w", d.cfg.Sender, err)
		}
		if err := d.dispatch(ctx, e); err != nil {
			return nil // ctx is done
		}

		at = e.Position
	}
}

// dispatch delivers one entry. It fails only if ctx is done.
func (d *Dispatcher) dispatch(ctx context.Context, e Entry) error {
	// The closures must not capture e, or they would pin a payload that the consumer has freed.
	position, bytes, free := e.Position, int64(len(e.Payload)), sync.OnceFunc(e.free())
	if err := d.window.acquire(ctx, bytes, nil); err != nil {
		free()
		return err
	}
	d.tracker.Begin(position)
	var retained atomic.Bool // the consumer called Retain
	release := func() {
		if !retained.Load() {
			free()
		}
	}
	finish := sync.OnceFunc(func() {
		release()
		d.finish(position, bytes)
	})
	if e.Err != nil {
		d.undecodable.Add(1)
		d.cfg.Logger.Error("skipping undecodable WAL record", "sender", d.cfg.Sender, "position", position, "error", e.Err)
		finish()
		return nil
	}

	b := Batch{
		Sender: d.cfg.Sender, Position: position, TotalItems: e.Total, Items: e.Items, Signal: d.cfg.Signal,
		ReceiveTime: e.ReceiveTime, Tenant: e.Tenant, Payload: e.Payload, Checksum: e.Checksum, Done: finish,
		Reload: func(ctx context.Context) ([]byte, error) { return d.cfg.Source.Read(ctx, position) },
		Retain: func() func() {
			retained.Store(true)
			return free
		},
	}
	err := d.pushWithRetry(ctx, b)
	switch {
	case err == nil:
		d.pushed.Add(1)
	case IsPermanent(err):
		d.rejected.Add(1)
		d.cfg.Logger.Error("batch permanently rejected", "sender", d.cfg.Sender, "position", position, "items", b.Items, "error", err)
		finish()
	default:
		d.window.release(bytes) // still pending in the tracker, so the WAL retains it
		release()
		return err
	}
	return nil
}

// pushWithRetry retries until b is accepted or permanently rejected, or ctx is done.
func (d *Dispatcher) pushWithRetry(ctx context.Context, b Batch) error {
	_, err := backoff.Retry(ctx, func() (struct{}, error) {
		return struct{}{}, stopIfPermanent(d.cfg.Consumer.Push(ctx, b))
	}, backoff.WithBackOff(newBackoff()), backoff.WithMaxElapsedTime(0), backoff.WithNotify(func(err error, wait time.Duration) {
		d.retries.Add(1)
		d.cfg.Logger.Warn("push failed; retrying", "sender", d.cfg.Sender, "position", b.Position, "error", err, "wait", wait)
	}))
	return err
}

func stopIfPermanent(err error) error {
	if err != nil && IsPermanent(err) {
		return backoff.Permanent(err)
	}
	return err
}

func (e Entry) free() func() {
	if e.Free == nil {
		return func() {}
	}
	return e.Free
}

func (d *Dispatcher) finish(position uint64, bytes int64) {
	d.tracker.Done(position)
	d.done.Add(1)

	select {
	case d.advanced <- struct{}{}:
	default:
	}
	d.window.release(bytes)
}

// runCheckpointer advances the checkpoint. It has its own goroutine so that Done never waits for
// I/O.
func (d *Dispatcher) runCheckpointer(ctx context.Context) {
	last := d.cfg.Source.Released()
	for ended := false; !ended; {
		select {
		case <-d.advanced:
		case <-ctx.Done():
			ended = true // checkpoint one last time
		}

		position := d.tracker.Position()
		if position <= last {
			continue
		}
		if err := d.cfg.Source.Release(position); err != nil {
			d.cfg.Logger.Warn("failed to advance WAL checkpoint", "sender", d.cfg.Sender, "position", position, "error", err)
			continue
		}

		last = position
		d.cfg.OnDone(position)
	}
}
