package soak

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric/noop"
	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"

	"github.com/triflow/triflow/internal/testing/loopback"
	"github.com/triflow/triflow/pkg/delivery/handoff"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	"github.com/triflow/triflow/test/harness/program"
)

// maxBatchBytes matches the message size limit between services.
const maxBatchBytes = 64 << 20

// receivers fakes the services downstream of ingestion, with an adjustable consumption rate.
type receivers struct {
	peers     map[string]string // address by service name
	trackers  [numSignals]*tracker
	endpoints [numSignals]endpoint

	mu      sync.Mutex // guards the fields below
	rate    rate
	changed chan struct{} // closed when rate changes
	errs    []error
}

// endpoint is the handoff server for one signal.
type endpoint struct {
	address string
	server  *grpc.Server
	served  chan struct{} // closed when Serve returns
}

// rate is in items per second per signal.
type rate float64

const (
	stopped   rate = 0
	unlimited rate = -1
)

// drainTimeout limits how long accepted items may take to reach the receivers.
const drainTimeout = 3 * time.Minute

const pollInterval = 50 * time.Millisecond

// newReceivers starts one handoff server per signal. The caller must call close.
func newReceivers(ctx context.Context) (*receivers, error) {
	ports, err := loopback.Ports(int(numSignals))
	if err != nil {
		return nil, err
	}

	r := &receivers{peers: map[string]string{}, rate: unlimited, changed: make(chan struct{})}
	for s, service := range [numSignals]string{traces: "assembly", logs: "logs", metrics: "anomaly"} {
		r.trackers[s], r.endpoints[s].address = newTracker(), "127.0.0.1:"+ports[s]
		if err := r.serve(ctx, signal(s)); err != nil {
			r.close()
			return nil, err
		}

		r.peers[service] = r.endpoints[s].address
	}
	return r, nil
}

func (r *receivers) serve(ctx context.Context, s signal) error {
	streams, err := handoff.NewServer(&receiver{parent: r, signal: s}, handoffv1.Signal(s+1), noop.Meter{})
	if err != nil {
		return err
	}

	d := &r.endpoints[s]
	listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", d.address)
	if err != nil {
		return fmt.Errorf("listen for handoff: %w", err)
	}

	server, served := grpc.NewServer(grpc.MaxRecvMsgSize(maxBatchBytes),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{PermitWithoutStream: true})), make(chan struct{})
	handoffv1.RegisterHandoffServiceServer(server, streams)
	go func() {
		defer close(served)

		_ = server.Serve(listener) // a failure shows up as lost items
	}()

	d.server, d.served = server, served
	return nil
}

// restart drops all streams and listens again on the same addresses.
func (r *receivers) restart(ctx context.Context) error {
	for s := range r.endpoints {
		r.endpoints[s].close()
		if err := r.serve(ctx, signal(s)); err != nil {
			return err
		}
	}
	return nil
}

func (r *receivers) close() {
	for s := range r.endpoints {
		r.endpoints[s].close()
	}
}

func (d *endpoint) close() {
	if d.server != nil {
		d.server.Stop()
		<-d.served
	}
}

func (r *receivers) setRate(p rate) {
	r.mu.Lock()
	defer r.mu.Unlock()

	r.rate = p
	close(r.changed)
	r.changed = make(chan struct{})
}

// drain waits until every acknowledged item is delivered and returns any violations.
func (r *receivers) drain(ctx context.Context) error {
	r.setRate(unlimited)
	var errs []error
	for _, t := range r.trackers {
		for t.lost() > 0 && program.Sleep(ctx, pollInterval) == nil {
		}

		errs = append(errs, t.check())
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return errors.Join(append(errs, r.errs...)...)
}

func (r *receivers) currentRate() (rate, <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.rate, r.changed
}

func (r *receivers) recordError(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()

	r.errs = append(r.errs, err)
}

// receiver consumes one signal.
type receiver struct {
	parent *receivers
	signal signal
	items  []uint64 // scratch buffer for sequence numbers
}

var _ handoff.Consumer = (*receiver)(nil)

// Push records and acknowledges a batch after the delay implied by the current rate.
func (r *receiver) Push(ctx context.Context, b handoff.Batch) error {
	if err := r.wait(ctx, b.Items); err != nil {
		return err
	}
	var err error
	if r.items, err = appendSequenceNumbers(r.items[:0], r.signal, b.Payload); err != nil || len(r.items) != b.Items {
		r.parent.recordError(fmt.Errorf("batch %d from %s: decoded %d of %d items: %w", b.Position, b.Sender, len(r.items), b.Items, err))
	}
	r.parent.trackers[r.signal].received(b.Position, b.Payload, r.items)
	b.Done()
	return nil
}

func (r *receiver) wait(ctx context.Context, items int) error {
	for {
		rate, changed := r.parent.currentRate()
		if rate == unlimited {
			return nil
		}
		var due <-chan time.Time
		if rate > stopped {
			timer := time.NewTimer(time.Duration(float64(items) / float64(rate) * float64(time.Second)))
			defer timer.Stop()

			due = timer.C
		}

		select {
		case <-due:
			return nil
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
