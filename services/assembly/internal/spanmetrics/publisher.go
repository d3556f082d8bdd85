package spanmetrics

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/triflow/triflow/pkg/delivery/increments"
	"github.com/triflow/triflow/pkg/eventtime/progress"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
)

// AnomalyClient receives progress reports.
type AnomalyClient interface {
	ReportProgress(ctx context.Context, in *anomalyv1.ReportProgressRequest, opts ...grpc.CallOption) (*anomalyv1.ReportProgressResponse, error)
}

const (
	// maxSendTime is how long Publish sends a backlog before it reports progress.
	maxSendTime   = time.Second
	reportTimeout = 5 * time.Second
	// entriesPerSend is the number of entries between checks of maxSendTime.
	entriesPerSend = 32
	// maxTrackedBatches bounds the batches in the outbox whose event times are in memory.
	maxTrackedBatches = 1 << 15
)

// publisher holds the state of delivery.
type publisher struct {
	sendMu  sync.Mutex // serializes Publish
	sender  increments.Sender
	tracker progress.Tracker
	failing atomic.Bool // the last attempt to send failed

	mu     sync.Mutex // guards the fields below
	unsent []unsentBatch
	// untracked is the last entry whose event times are unknown. Progress cannot be reported until it
	// has been sent.
	untracked uint64
}

type unsentBatch struct {
	sequence uint64
	times    *progress.Batch
}

// track keeps batches pending until the entry with the given sequence number has been sent.
func (p *publisher) track(sequence uint64, batches []*progress.Batch) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.unsent) >= maxTrackedBatches {
		p.untracked = sequence
		p.tracker.Release(batches...)
		return
	}

	for _, b := range batches {
		p.unsent = append(p.unsent, unsentBatch{sequence, b})
	}
}

// report returns the progress after sending the entries up to sent, or nil if it is unknown.
func (p *publisher) report(sent uint64) *anomalyv1.ReportProgressRequest {
	p.mu.Lock()
	defer p.mu.Unlock()

	n := 0
	for ; n < len(p.unsent) && p.unsent[n].sequence <= sent; n++ {
		p.tracker.Release(p.unsent[n].times)
	}
	if p.unsent = slices.Delete(p.unsent, 0, n); sent < p.untracked {
		return nil
	}
	return p.tracker.Report(p.sender.Source, handoffv1.Signal_SIGNAL_TRACES)
}

// Publish sends committed increments for up to about a second, and then reports progress. After an
// error, the next call sends the remaining increments.
func (rec *Recorder) Publish(ctx context.Context) (err error) {
	p, s := &rec.publisher, rec.store

	p.sendMu.Lock()
	defer p.sendMu.Unlock()

	for deadline := rec.cfg.Now().Add(maxSendTime); s.sent.Load() < s.committed.Load(); {
		err = p.sender.Send(ctx, s.sent.Load()+entriesPerSend)
		if p.failing.Store(err != nil && ctx.Err() == nil); err != nil || rec.cfg.Now().After(deadline) {
			break
		}
	}

	report := p.report(s.sent.Load())
	if report == nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()

	_, reportErr := rec.cfg.Anomaly.ReportProgress(ctx, report)
	return errors.Join(err, reportErr)
}

// Flush commits all recorded batches and sends all increments.
func (rec *Recorder) Flush(ctx context.Context) error {
	if err := rec.Commit(); err != nil {
		return err
	}

	for {
		err := rec.Publish(ctx)
		if err != nil || rec.store.sent.Load() >= rec.store.committed.Load() {
			return err
		}
	}
}
