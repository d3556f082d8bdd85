package red

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// In an M/M/∞ queue, concurrency is Poisson-distributed with mean rate × duration, so the idle
// fraction is e^-mean. Splitting the requests between two aggregators yields two such queues, whose
// merged load must match the total.
func TestLoadMatchesQueueingTheory(t *testing.T) {
	const length = 110 * time.Second
	for _, mean := range []float64{0.05, 0.5, 2, 8} {
		for _, duration := range []time.Duration{2 * time.Millisecond, 100 * time.Millisecond, 3 * time.Second} {
			b, rng := New(limits()), rand.New(rand.NewPCG(1, 2))
			n := b.Node("cart", Service)
			parts := []*Aggregator{New(limits()), New(limits())}
			rate := mean / duration.Seconds()
			requests := 0
			for now := -60.0; ; requests++ { // warm up to a steady state
				if now += rng.ExpFloat64() / rate; now > length.Seconds() {
					break
				}
				end := now + rng.ExpFloat64()*duration.Seconds()
				r := Request{End: at(time.Duration(end * 1e9)), Duration: uint64((end - now) * 1e9)}
				b.RecordRequest(n, []byte("get"), r)
				part := parts[requests*7/3%2]
				part.RecordRequest(part.Node("cart", Service), []byte("get"), r)
			}
			window := Last(length, start().Add(length))
			own, operations := b.Loads("cart", window)
			require.Equal(t, own, operations["get"])
			require.Equal(t, own, b.Nodes(window)[0].Load)
			noise := 4 * math.Sqrt(2*mean*duration.Seconds()/length.Seconds()) // four standard deviations
			require.InDelta(t, mean, own.Mean, noise+0.1*mean, "mean %v of %v", mean, duration)
			require.GreaterOrEqual(t, own.Peak, own.Mean)
			require.InDelta(t, 1-math.Exp(-mean), own.Utilisation, min(noise, 0.3)+0.08, "mean %v of %v", mean, duration)

			all := parts[0].Snapshot(window, "cart")
			all.Merge(parts[1].Snapshot(window, "cart"))
			require.InDelta(t, own.Mean, all.Nodes[0].Load.Mean, 1e-9)
			require.GreaterOrEqual(t, all.Nodes[0].Load.Peak, own.Peak-1e-9)
			require.InDelta(t, 1-math.Exp(-mean), all.Operations[0].Load.Utilisation, min(noise, 0.3)+0.08, "mean %v of %v in parts", mean, duration)
		}
	}
}

func TestLongRequestLoadsEveryOverlappingStep(t *testing.T) {
	for _, window := range []time.Duration{time.Minute, 30 * time.Minute} {
		b := New(limits())
		for range 3 {
			b.RecordRequest(b.Node("cart", Service), []byte("watch"), Request{End: at(time.Hour), Duration: uint64(window / 2)})
		}
		l, _ := b.Loads("cart", Last(window, start().Add(time.Hour)))
		require.InDelta(t, 1.5, l.Mean, 1e-9)
		require.InDelta(t, 3, l.Peak, 1e-9)
		require.InDelta(t, 0.5, l.Utilisation, 0.01)
	}
}

func TestRequestLongerThanRingLoadsAllSteps(t *testing.T) {
	b := New(limits())
	b.RecordRequest(b.Node("cart", Service), []byte("watch"), Request{End: at(0), Duration: math.MaxUint64})
	for _, window := range []time.Duration{time.Minute, time.Hour} {
		l, _ := b.Loads("cart", Last(window, start()))
		require.InDelta(t, 1, l.Mean, 1e-9)
		require.InDelta(t, 1, l.Peak, 1e-9)
		require.InDelta(t, 1, l.Utilisation, 0.02)
	}
}
