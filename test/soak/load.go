package soak

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/triflow/triflow/test/harness/program"
)

// load aggregates the results of all senders to one process.
type load struct {
	target   *program.Ingestion
	trackers *[numSignals]*tracker

	accepted, rejected atomic.Int64 // items; rejections count once per attempt
	exports            atomic.Int64 // accepted requests
	powerOff           atomic.Bool  // if set, acknowledgements are ignored

	mu    sync.Mutex // guards codes
	codes map[string]int
}

func newLoad(target *program.Ingestion, r *receivers) *load {
	return &load{target: target, trackers: &r.trackers, codes: map[string]int{}}
}

// String summarizes the results.
func (l *load) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return fmt.Sprintf("%d items accepted in %d exports, %d rejected with %v", l.accepted.Load(), l.exports.Load(), l.rejected.Load(), l.codes)
}

// awaitRejection waits for the first rejection, which requires a full WAL.
func (l *load) awaitRejection(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, drainTimeout, errors.New("no export was rejected"))
	defer cancel()

	for l.rejected.Load() == 0 {
		if err := program.Sleep(ctx, pollInterval); err != nil {
			return err
		}
	}
	return nil
}

// sender is one connection.
type sender struct {
	load   *load
	client client
	export *export
	first  uint64 // first sequence number of the current export
}

func (l *load) sender(w protocol, e *export) (*sender, error) {
	c, err := w.open(l.target)
	if err != nil {
		return nil, err
	}
	return &sender{load: l, client: c, export: e.clone()}, nil
}

// renew assigns unused sequence numbers to the export.
func (s *sender) renew() {
	s.first = s.load.trackers[s.export.signal].allocate(s.export.items())
	s.export.renumber(s.first)
}

// send makes one attempt and returns the rejection, if any.
func (s *sender) send(ctx context.Context) (*rejection, error) {
	err := s.client.send(ctx, s.export)
	var rejected *rejection
	switch {
	case err == nil && s.load.powerOff.Load():
		return nil, nil
	case err == nil:
		s.load.trackers[s.export.signal].acknowledged(s.first, s.export.items())
		s.load.accepted.Add(int64(s.export.items()))
		s.load.exports.Add(1)
		return nil, nil
	case errors.As(err, &rejected):
		s.export = s.export.clone() // after an early rejection, gRPC may still be reading the old body
		s.load.rejected.Add(int64(s.export.items()))
		s.load.mu.Lock()
		s.load.codes[rejected.code]++
		s.load.mu.Unlock()
		return rejected, nil
	}
	return nil, err
}

// runWithRetry sends exports until stopCtx is canceled, retrying each as OTLP specifies. It
// finishes the current export before returning.
func (s *sender) runWithRetry(ctx, stopCtx context.Context) error {
	defer s.client.close()

	for stopCtx.Err() == nil {
		s.renew()

		for {
			rejected, err := s.send(ctx)
			if err != nil {
				return err
			}
			if rejected == nil {
				break
			}
			if err := program.Sleep(ctx, rejected.delay); err != nil {
				return fmt.Errorf("export was never accepted; last rejection: %w", rejected)
			}
		}
	}
	return nil
}

// runWithoutRetry sends perSecond items per second until stopCtx is canceled, discarding rejected
// exports. A rate of 0 is unlimited.
func (s *sender) runWithoutRetry(ctx, stopCtx context.Context, perSecond float64) error {
	defer s.client.close()

	due := time.Now()
	for {
		if perSecond > 0 {
			due = due.Add(time.Duration(float64(s.export.items()) / perSecond * float64(time.Second)))
		}
		if program.Sleep(stopCtx, time.Until(due)) != nil {
			return nil
		}
		s.renew()
		if _, err := s.send(ctx); err != nil {
			return err
		}
	}
}
