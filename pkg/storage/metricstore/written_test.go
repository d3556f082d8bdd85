package metricstore

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/otlp/metricdata/metricdatatest"
)

// streamFollower keeps the samples of a stream, and reads them only when Follows requires it.
type streamFollower struct {
	ref     *StreamRef
	last    int64
	samples []Sample
}

func (h *harness) readSamples(ref *StreamRef) []Sample {
	points, err := h.ReadPoints(h.ctx, ref, 0, math.MaxInt64)
	require.NoError(h.t, err)
	return ref.Samples(points)
}

// randomExports returns exports with resets, NaN, repetitions and a few that are out of order.
func randomExports(random *rand.Rand) (all []batch) {
	const step = 10 * time.Second
	var start time.Duration
	var total uint64
	for at := step; at <= 30*step; at += step {
		switch random.IntN(10) {
		case 0:
			total = 0
			start = at - step/2
		case 1:
			total = 0 // without a new start time
		}

		added := random.Uint64N(5)
		total += added
		value := float64(total)
		if random.IntN(10) == 0 {
			value = math.NaN()
		}

		b := newBatch().gauge("level", at, value, nil).sum("total", cumulative, start, at, value).sum("delta", delta, at-step, at, float64(added))
		all = append(all, b.histograms("total", cumulative, start, at, total).histograms("delta", delta, at-step, at, added))
	}

	for range 3 {
		i, j := random.IntN(len(all)), random.IntN(len(all))
		all[i], all[j] = all[j], all[i]
		all = slices.Insert(all, random.IntN(len(all)), all[i])
	}
	return all
}

func TestWrittenSamplesEqualThoseThatAreRead(t *testing.T) {
	for seed := range uint64(10) {
		h, random := newHarness(t, 1000), rand.New(rand.NewPCG(seed, 1))
		followers, followed := map[uint64]*streamFollower{}, 0
		for i, b := range randomExports(random) {
			if i == 20 {
				h.restart()
			}
			var written Written
			_, err := h.Write(h.ctx, Batch{Metrics: metricdatatest.FromPdata(b.Metrics), Received: baseTime.Add(day), Written: &written})
			require.NoError(t, err)

			unread := map[*streamFollower]bool{}
			for _, p := range written.Points {
				if followers[p.Stream.ID] == nil {
					followers[p.Stream.ID] = &streamFollower{ref: p.Stream}
				}

				f := followers[p.Stream.ID]
				switch {
				case !p.Finite:
					continue
				case !p.Follows(f.last):
					unread[f] = true
				case p.HasSample:
					f.samples = append(f.samples, p.Sample)
					followed++
				}

				f.last = max(f.last, p.Time)
			}

			for _, f := range followers {
				stored := h.readSamples(f.ref)
				if unread[f] {
					f.samples = stored
				}
				// Samples contain NaN, so they are compared as text.
				require.Equal(t, fmt.Sprint(stored), fmt.Sprint(f.samples), "seed %d, export %d, %s", seed, i, f.ref.Name)
			}
		}
		require.NotZero(t, followed)

		listed, err := h.ListStreams(h.ctx, 0, math.MaxInt64)
		require.NoError(t, err)
		var ids []uint64
		for _, ref := range listed {
			ids = append(ids, h.DecodeStreamRef(h.ctx, ref.AppendEncoded(nil)).ID)
		}
		require.ElementsMatch(t, slices.Collect(maps.Keys(followers)), ids)
	}
}
