package soak

import (
	"context"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/triflow/triflow/test/harness/program"
)

// durationEnv overrides the default overload duration of 16s.
const durationEnv = "TRIFLOW_TEST_SOAK"

func TestIntegrationOverloadStaysWithinMemoryLimit(t *testing.T) {
	duration := 16 * time.Second
	if text := os.Getenv(durationEnv); text != "" {
		var err error
		duration, err = time.ParseDuration(text)
		require.NoError(t, err, durationEnv)
	}

	r, err := newReceivers(t.Context())
	require.NoError(t, err)
	t.Cleanup(r.close)
	p, err := program.StartIngestion(binaryPath, program.IngestionOptions{Dir: t.TempDir(), Peers: r.peers, Args: sizes.args()})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, p.Kill()) })
	ready, cancel := context.WithTimeout(t.Context(), readyTimeout)
	defer cancel()
	require.NoError(t, p.WaitReady(ready))

	o := &overloadTest{t: t, target: p, receivers: r}
	capacity := o.capacity(duration / 8)
	t.Logf("capacity: %.0f items/s", capacity)

	for _, rate := range []rate{rate(capacity / 2 / float64(numSignals)), stopped} {
		r.setRate(rate)

		l := o.offer(capacity, duration/2)
		t.Logf("receivers limited to %.0f items/s each: %v", rate, l)
	}
	o.drain()

	peak, err := p.PeakRSS()
	require.NoError(t, err)

	// The memory limit does not count the mapped binary, whose resident part depends on the page cache.
	mapped, err := p.MappedRSS()
	require.NoError(t, err)

	t.Logf("peak RSS %d MiB, of which %d MiB are mapped files, limit %d MiB", peak/mib, mapped/mib, sizes.memory()/mib)
	require.LessOrEqual(t, peak-mapped, sizes.memory())
	require.NoError(t, p.Stop())
}

type overloadTest struct {
	t         *testing.T
	target    *program.Ingestion
	receivers *receivers
}

// Items are about 400 bytes each.
const (
	smallItems, largeItems = 50, 8000
	itemTextBytes          = 300
	smallSenders           = 30
	largeSenders           = 6
)

// restarts is how many times the receivers drop their streams during a load, forcing redelivery.
const restarts = 3

// newSenders returns the senders that ignore backpressure.
func (o *overloadTest) newSenders(l *load) (small, large []*sender) {
	for i := range smallSenders + largeSenders {
		items := smallItems
		if i >= smallSenders {
			items = largeItems
		}

		e, err := newExport(signal(i)%numSignals, items, itemTextBytes)
		require.NoError(o.t, err)
		s, err := l.sender(allProtocols()[i/int(numSignals)%len(allProtocols())], e)
		require.NoError(o.t, err)
		if i < smallSenders {
			small = append(small, s)
		} else {
			large = append(large, s)
		}
	}
	return small, large
}

// capacity measures the accepted items per second with unthrottled senders and receivers.
func (o *overloadTest) capacity(duration time.Duration) float64 {
	l := newLoad(o.target, o.receivers)
	small, large := o.newSenders(l)
	group, ctx := errgroup.WithContext(o.t.Context())
	stopCtx, cancel := context.WithTimeout(ctx, duration)
	defer cancel()

	for _, s := range append(small, large...) {
		group.Go(func() error { return s.runWithoutRetry(ctx, stopCtx, 0) })
	}
	require.NoError(o.t, group.Wait(), "triflow output: %s", o.target.Output())
	return float64(l.accepted.Load()) / duration.Seconds()
}

// offer sends perSecond items per second, half in small exports, alongside retrying and stalled
// clients. It then unthrottles the receivers and waits for the retrying clients to finish.
func (o *overloadTest) offer(perSecond float64, duration time.Duration) *load {
	l := newLoad(o.target, o.receivers)
	small, large := o.newSenders(l)
	group, ctx := errgroup.WithContext(o.t.Context())
	stopCtx, cancel := context.WithCancel(ctx)
	group.Go(func() error {
		defer cancel()
		defer o.receivers.setRate(unlimited)

		for range restarts {
			if err := program.Sleep(ctx, duration/restarts); err != nil {
				return err
			}
			if err := o.receivers.restart(ctx); err != nil {
				return err
			}
		}
		return l.awaitRejection(ctx)
	})

	for _, s := range small {
		group.Go(func() error { return s.runWithoutRetry(ctx, stopCtx, perSecond/2/smallSenders) })
	}

	for _, s := range large {
		group.Go(func() error { return s.runWithoutRetry(ctx, stopCtx, perSecond/2/largeSenders) })
	}

	for i := range 4 {
		group.Go(func() error { return stall(stopCtx, o.target, i%2 == 0) })
	}

	retryCtx, cancelRetry := context.WithTimeout(ctx, duration+2*drainTimeout)
	defer cancelRetry()

	for i, w := range allProtocols() {
		e, err := newExport(signal(i)%numSignals, smallItems, itemTextBytes)
		require.NoError(o.t, err)
		s, err := l.sender(w, e)
		require.NoError(o.t, err)
		group.Go(func() error { return s.runWithRetry(retryCtx, stopCtx) })
	}
	require.NoError(o.t, group.Wait(), "triflow output: %s", o.target.Output())
	return l
}

// drain waits until all acknowledged items are delivered and checks the ledger.
func (o *overloadTest) drain() {
	ctx, cancel := context.WithTimeout(o.t.Context(), drainTimeout)
	defer cancel()
	require.NoError(o.t, o.receivers.drain(ctx))
	ledger, err := o.target.Ledger(ctx)
	require.NoError(o.t, err)

	for s, tracker := range o.receivers.trackers {
		o.t.Log(tracker)
		require.EqualValues(o.t, tracker.acked.size, ledger[s].GetAccepted(), "ledger: %v", ledger)
		require.Zero(o.t, ledger[s].GetLost())
	}
}
