package partition

import (
	"context"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/internal/ctxtime"
	"github.com/triflow/triflow/pkg/delivery/handoff"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
)

const (
	// lateAfter is the time without a heartbeat after which a sender is late.
	lateAfter = 2 * heartbeatInterval
	// forgetAfter is how long a Fence waits for a late sender. It exceeds the time to fail over, so
	// an instance that senders cannot reach loses its partitions first.
	forgetAfter = 30 * time.Second
	// connectDelay is the longest reconnection backoff of a sender. A new process does not know
	// which senders exist before then.
	connectDelay = 6 * time.Second
	// maxSenders bounds the tracked senders. Heartbeats of further senders fail.
	maxSenders = 10_000
)

// FenceConfig configures a Fence. All fields are required.
type FenceConfig struct {
	// Server receives the streams. NewFence sets its admission check.
	Server *handoff.Server
	Store  Store
	// Revoke makes the consumer discard its unfinished work for the matching senders, without
	// acknowledging it. None of them push during the call. When it returns nil, all their finished work
	// has been acknowledged or reported as progress. It fails only if ctx is done.
	Revoke func(ctx context.Context, match func(sender string) bool) error
	Now    func() time.Time
	Logger *slog.Logger
}

// Fence enforces the assignment at a consumer. It rejects streams for partitions that have moved
// since the sender's epoch, revokes the work of those partitions, and tracks whether all senders are
// delivering. It is safe for concurrent use.
type Fence struct {
	handoffv1.UnimplementedPartitionServiceServer
	cfg      FenceConfig
	started  time.Time
	latest   *latestAssignment // streams from earlier epochs are rejected
	applied  *latestAssignment // the work of earlier epochs is revoked
	draining atomic.Bool

	mu          sync.Mutex // guards the fields below
	senders     map[string]*senderState
	interrupted time.Time
	stranded    time.Time // result of StrandedUntil for the senders that were forgotten
}

type senderState struct {
	epoch uint64
	heard time.Time
	// lateSince is when the sender was first found to be late, or zero. It is not derived from heard,
	// because this process may have been paused in between.
	lateSince time.Time
}

// NewFence returns a fence. Call Run to start it.
func NewFence(cfg FenceConfig) *Fence {
	f := &Fence{cfg: cfg, started: cfg.Now(), latest: newLatestAssignment(), applied: newLatestAssignment(), senders: make(map[string]*senderState)}
	cfg.Server.SetAdmission(f.admit)
	return f
}

// Run applies new assignments until ctx is done.
func (f *Fence) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { // an instance that was removed or is unreachable receives no heartbeats
		for range ctxtime.TicksFromNow(ctx, heartbeatInterval) {
			if stored, _, err := f.cfg.Store.Load(ctx); err == nil { // senders report errors
				f.latest.update(stored)
			}
		}
	})

	for ctx.Err() == nil {
		next, changed := f.latest.get()
		if previous, _ := f.applied.get(); next != previous {
			if f.revoke(ctx, func(sender string) bool { return movedAfter(next, sender, previous.GetEpoch()) }) != nil {
				break
			}
			f.mu.Lock()
			f.interrupted = f.cfg.Now()
			f.mu.Unlock()
			f.applied.update(next)
			f.cfg.Logger.Info("applied partition assignment", "epoch", next.GetEpoch())
		}

		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return nil
}

// Drain revokes the work of all senders and admits no further streams, so that other instances can
// continue after a shutdown without repeating anything. It fails if ctx is done first.
func (f *Fence) Drain(ctx context.Context) error {
	f.draining.Store(true)
	return f.revoke(ctx, func(string) bool { return true })
}

func (f *Fence) revoke(ctx context.Context, match func(sender string) bool) (err error) {
	f.cfg.Server.Disconnect(match, func() { err = f.cfg.Revoke(ctx, match) })
	return err
}

// admit waits until the epoch of a stream is applied, and rejects the stream if its partition has
// moved since.
func (f *Fence) admit(ctx context.Context, sender string) error {
	var epoch uint64
	if values := metadata.ValueFromIncomingContext(ctx, epochKey); len(values) > 0 {
		epoch, _ = strconv.ParseUint(values[0], 10, 64) // an invalid epoch is treated as outdated
	}

	for {
		applied, changed := f.applied.get()
		if latest, _ := f.latest.get(); latest.GetEpoch() >= epoch && movedAfter(latest, sender, epoch) {
			return status.Errorf(codes.Aborted, "partition %s has moved since epoch %d; the current epoch is %d", sender, epoch, latest.GetEpoch())
		}
		if applied.GetEpoch() >= epoch && !f.draining.Load() {
			return nil
		}

		select {
		case <-changed:
		case <-ctx.Done():
			return status.Error(codes.Aborted, "stream ended before it was admitted")
		}
	}
}

// Heartbeat implements handoffv1.PartitionServiceServer.
func (f *Fence) Heartbeat(_ context.Context, in *handoffv1.HeartbeatRequest) (*handoffv1.HeartbeatResponse, error) {
	f.latest.update(in.GetAssignment())
	latest, _ := f.latest.get()
	r, now := new(handoffv1.HeartbeatResponse), f.cfg.Now()
	if latest == nil {
		return r, nil
	}
	if latest.GetEpoch() > in.GetAssignment().GetEpoch() {
		r.Assignment = latest
	}
	f.mu.Lock()
	defer f.mu.Unlock()

	s := f.senders[in.GetSender()]
	if s == nil {
		if len(f.senders) >= maxSenders {
			return nil, status.Errorf(codes.ResourceExhausted, "the limit of %d senders is reached", maxSenders)
		}

		s = new(senderState)
		f.senders[in.GetSender()] = s
	}
	if s.late(now, latest) {
		f.interrupted = now
	}

	s.epoch, s.heard = in.GetAssignment().GetEpoch(), now
	return r, nil
}

func (s *senderState) late(now time.Time, latest *handoffv1.Assignment) bool {
	return now.Sub(s.heard) > lateAfter || s.epoch < latest.GetEpoch()
}

// LastInterruption returns the latest time at which data for this instance may have been delayed:
// the assignment was changing, or a sender was silent or followed an earlier epoch. That is the
// current time during an interruption, and zero if there is no assignment.
func (f *Fence) LastInterruption() time.Time {
	applied, _ := f.applied.get()
	latest, _ := f.latest.get()
	if latest == nil {
		return time.Time{}
	}

	now := f.cfg.Now()
	f.mu.Lock()
	defer f.mu.Unlock()
	if applied != latest || now.Sub(f.started) < connectDelay {
		f.interrupted = now
	}

	for name, s := range f.senders {
		switch {
		case !s.late(now, latest):
			s.lateSince = time.Time{}
			continue
		case s.lateSince.IsZero():
			s.lateSince = now
		case now.Sub(s.lateSince) > forgetAfter:
			f.stranded = s.strandedUntil(f.stranded, now, latest)
			delete(f.senders, name)
		}

		f.interrupted = now
	}
	return f.interrupted
}

// StrandedUntil returns the latest time at which a silent sender may have accepted data that no consumer
// has. That is the case if it has missed a change of the assignment: the previous owners discarded its
// unfinished data, and it has not resent it. The result is zero if there is no such sender.
func (f *Fence) StrandedUntil() time.Time {
	latest, _ := f.latest.get()
	now := f.cfg.Now()
	f.mu.Lock()
	defer f.mu.Unlock()

	until := f.stranded
	for _, s := range f.senders {
		until = s.strandedUntil(until, now, latest)
	}
	return until
}

// strandedUntil returns the later of known and the result of Fence.StrandedUntil for s.
func (s *senderState) strandedUntil(known, now time.Time, latest *handoffv1.Assignment) time.Time {
	if until := s.heard.Add(lateAfter); s.epoch < latest.GetEpoch() && now.After(until) && until.After(known) {
		return until
	}
	return known
}
