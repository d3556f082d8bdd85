package router

import (
	"context"
	"time"

	"github.com/triflow/triflow/pkg/delivery/handoff"
)

// maxBatcherBytes limits the payloads that one batcher holds.
const maxBatcherBytes = 16 << 20

// batcher groups a route's requests by tenant and time window so that they can be aggregated.
type batcher struct {
	route  *Route
	buffer batchBuffer        // owned by run
	in     chan handoff.Batch // unbuffered, so a completed push is in the buffer
	done   chan struct{}      // closed when run returns
}

func newBatcher(rt *Route) *batcher {
	return &batcher{
		route: rt, buffer: batchBuffer{limits: batchLimits{Window: rt.window, Bytes: maxBatcherBytes}},
		in: make(chan handoff.Batch), done: make(chan struct{}),
	}
}

// push takes ownership of b, blocking while the route is busy. It returns handoff.ErrStopped after
// run has returned.
func (bt *batcher) push(ctx context.Context, b handoff.Batch) error {
	select {
	case bt.in <- b:
		return nil
	case <-bt.done:
		return handoff.ErrStopped
	case <-ctx.Done():
		return ctx.Err()
	}
}

// run exports groups as they become due, or immediately once draining is closed. Batches still
// buffered when ctx is canceled remain unacknowledged.
func (bt *batcher) run(ctx context.Context, draining <-chan struct{}) {
	defer close(bt.done)

	timer := time.NewTimer(0)
	defer timer.Stop()

	for mode := Due; ; {
		batches, wait := bt.buffer.Next(bt.route.stream.opts.Now(), mode)
		if batches != nil {
			if !bt.flush(ctx, batches) {
				return
			}
			continue
		}
		timer.Stop()
		if wait > 0 {
			timer.Reset(wait)
		}

		select {
		case b := <-bt.in:
			bt.buffer.Add(b, bt.route.stream.opts.Now())
		case <-timer.C:
		case <-draining:
			mode, draining = Drain, nil
		case <-ctx.Done():
			return
		}
	}
}

// flush exports batches, split by pipeline version. It returns false if ctx is canceled or the
// exporter has stopped.
func (bt *batcher) flush(ctx context.Context, batches []handoff.Batch) bool {
	for _, part := range bt.route.runner.history.split(batches) {
		err := bt.route.export(ctx, part)
		if err == nil {
			continue
		}
		if !handoff.IsPermanent(err) {
			return false
		}
		bt.route.stream.opts.Log.Error("batches rejected permanently", "destination", bt.route.Name, "position", part[0].Position, "batches", len(part), "error", err)

		for _, b := range part {
			b.Done()
		}
	}
	return true
}
