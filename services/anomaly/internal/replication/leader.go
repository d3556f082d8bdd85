package replication

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/internal/ctxtime"
	"github.com/triflow/triflow/pkg/storage/diskspace"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	"github.com/triflow/triflow/pkg/storage/table"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	"github.com/triflow/triflow/services/anomaly/internal/monitor"
	"github.com/triflow/triflow/services/anomaly/internal/sharedlog"
)

const (
	// maxQueuedBytes and maxQueued limit the records that are not yet applied. Writes wait beyond them.
	maxQueuedBytes, maxQueued = 32 << 20, 4096
	// An entry is written when a caller waits for it, after maxDelay, or when it has entryBytes.
	maxDelay   = 500 * time.Millisecond
	entryBytes = 8 << 20
	// retryInterval is the time between attempts to write or apply an entry.
	retryInterval = 500 * time.Millisecond
)

var errStopped = errors.New("the instance is no longer active")

// queued is a record that waits to be written and applied.
type queued struct {
	data   []byte
	urgent bool   // whether its sender waits for it before it sends more
	done   func() // called once it is applied
}

func (q queued) weight() int64 { return min(int64(len(q.data)), maxQueuedBytes) }

// Leader writes to the log for one term. It is safe for concurrent use.
type Leader struct {
	follower *Follower
	opts     Options
	log      *sharedlog.Writer
	epoch    uint64
	monitor  *monitor.Monitor

	queue   chan queued
	space   *semaphore.Weighted // bytes of the queue
	failure atomic.Pointer[error]
	stopped chan struct{}

	baselines time.Time // modification time of the last uploaded file; used by one goroutine at a time
}

// Lead stops following, excludes all earlier Leaders, applies everything that they acknowledged and
// downloads their baselines. The caller must call Recover before Run, and Close in any case. All
// errors are temporary and wrap table.ErrUnavailable.
func (f *Follower) Lead(ctx context.Context) (*Leader, error) {
	if err := f.acquire(ctx); err != nil {
		return nil, fmt.Errorf("%w: %w", table.ErrUnavailable, err)
	}

	l := &Leader{
		follower: f, opts: f.opts, queue: make(chan queued, maxQueued), space: semaphore.NewWeighted(maxQueuedBytes), stopped: make(chan struct{}),
	}
	if err := l.claim(ctx); err != nil {
		f.release()
		if !errors.Is(err, table.ErrUnavailable) {
			err = fmt.Errorf("%w: %w", table.ErrUnavailable, err)
		}
		return nil, err
	}
	return l, nil
}

func (l *Leader) claim(ctx context.Context) (err error) {
	// An instance that cannot catch up must not add an epoch with each attempt.
	if err := l.follower.catchUp(ctx); err != nil {
		return err
	}
	if l.log, err = l.opts.Shared.Claim(ctx, l.opts.Now()); err != nil {
		return err
	}

	l.epoch = l.log.Position().Epoch
	_, err = l.opts.Shared.LatestSnapshot(ctx, seriesSnapshot)
	first := errors.Is(err, sharedlog.ErrNoSnapshot)
	if err != nil && !first {
		return err
	}
	if err := l.follower.catchUp(ctx); err != nil {
		return err
	}
	if first {
		// Other instances start from a snapshot, so one must exist before anything is acknowledged.
		l.opts.Log.Info("storing the first snapshot of the metric store in ClickHouse")
		if err := l.Store().SetLogPosition(l.log.Position().Bytes()); err != nil {
			return err
		}
		if err := l.snapshotStore(ctx); err != nil {
			return err
		}
	}
	if position, err := l.follower.position(); err != nil || position != l.log.Position() {
		return errors.Join(err, fmt.Errorf("the metric store is at %v instead of %v", position, l.log.Position()))
	}
	return l.downloadBaselines(ctx)
}

// Store returns the metric store, which is valid until Close. The caller must not write to it.
func (l *Leader) Store() *metricstore.Store { return l.follower.writer.Store }

// Recover schedules the increments after the checkpoint of m for evaluation, because their anomalies
// may not have been stored. It must be called once.
func (l *Leader) Recover(ctx context.Context, m *monitor.Monitor) error {
	l.monitor = m
	err := l.opts.Shared.Replay(ctx, sharedlog.ParsePosition(m.LogPosition()), l.log.Position(), func(e sharedlog.Entry) error {
		return forEachRecord(e, func(tenant string, request proto.Message) error {
			if in, ok := request.(*anomalyv1.AddIncrementsRequest); ok {
				m.StageIncrements(tenant, in)
			}
			return nil
		})
	})
	if err != nil {
		return err
	}
	m.SetLogPosition(l.log.Position().Bytes())
	return nil
}

// Run writes and applies the queued records and stores snapshots, until ctx is done. It calls resign
// if another instance has become the Leader. Records that remain queued are never acknowledged.
func (l *Leader) Run(ctx context.Context, resign context.CancelCauseFunc) {
	var snapshots sync.WaitGroup
	defer snapshots.Wait()
	snapshots.Go(func() { l.snapshotLoop(ctx) })
	defer close(l.stopped)

	for {
		records := l.collect(ctx)
		if ctx.Err() != nil {
			return
		}
		if err := l.commit(ctx, records); err != nil {
			resign(err)
			return
		}

		for _, r := range records {
			l.space.Release(r.weight())
			r.done()
		}
	}
}

// collect waits for the records of the next entry. Grouping them limits the rate of inserts.
func (l *Leader) collect(ctx context.Context) (records []queued) {
	var due <-chan time.Time
	size := 0
	urgent := false
	for size < entryBytes && len(records) < maxQueued {
		if urgent && len(l.queue) == 0 {
			break
		}

		select {
		case r := <-l.queue:
			records = append(records, r)
			size = size + len(r.data)
			urgent = urgent || r.urgent
			if due == nil {
				due = time.After(maxDelay)
			}
		case <-due:
			return records
		case <-ctx.Done():
			return nil
		}
	}
	return records
}

// commit writes and applies an entry. It cannot skip one, because the store ignores a request that
// follows a later one of the same sender. It therefore retries until the term ends.
func (l *Leader) commit(ctx context.Context, records []queued) error {
	var metrics, other []byte
	for _, r := range records {
		if r.data[0] == kindMetrics {
			metrics = append(metrics, r.data...)
		} else {
			other = append(other, r.data...)
		}
	}

	e := l.log.Next(l.opts.Now(), metrics, other)
	if err := l.retry(ctx, "append", func() error { return l.log.Write(ctx, e) }); err != nil {
		return err
	}
	return l.retry(ctx, "apply", func() error { return apply(ctx, e, l.follower.writer, l.monitor) })
}

func (l *Leader) retry(ctx context.Context, operation string, attempt func() error) error {
	report := l.follower.reporter(operation)
	for {
		err := attempt()
		if err == nil || errors.Is(err, table.ErrSuperseded) {
			l.failure.Store(nil)
			return err
		}
		l.failure.Store(&err)
		report(ctx, err)
		if err := ctxtime.Sleep(ctx, retryInterval); err != nil {
			return err
		}
	}
}

// enqueue adds a request to the next entry. It waits while the queue is full.
func (l *Leader) enqueue(ctx context.Context, kind byte, tenant string, request proto.Message, done func()) error {
	if err := diskspace.CheckWritable(l.opts.Store.Dir); err != nil {
		return err
	}

	data, err := encodeRecord(kind, tenant, request)
	if err != nil {
		return err
	}

	r := queued{data: data, urgent: kind == kindIncrements, done: done}
	if !l.space.TryAcquire(r.weight()) {
		l.opts.QueueFull.Add(ctx, 1)
		if err := l.space.Acquire(ctx, r.weight()); err != nil {
			return err
		}
	}

	select {
	case l.queue <- r:
		return nil
	case <-l.stopped:
		err = errStopped
	case <-ctx.Done():
		err = ctx.Err()
	}
	l.space.Release(r.weight())
	return err
}

// Close resumes following. It must be called once, and not during Run.
func (l *Leader) Close() error {
	l.follower.release()
	return nil
}
