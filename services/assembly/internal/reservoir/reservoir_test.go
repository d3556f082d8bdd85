package reservoir

import (
	"encoding/binary"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/services/assembly/internal/model"
)

var epoch = time.Unix(1_800_000_000, 0)

func newOffer(n int, start time.Duration, spanBytes int) Offer {
	o := Offer{Key: model.TraceKey{Tenant: "a"}, Start: epoch.Add(start)}
	binary.BigEndian.PutUint64(o.Key.ID[:], uint64(n))
	o.Encode = func() model.Spans { return model.Spans{Request: make([]byte, spanBytes)} }

	return o
}

func sampleAll(r *Reservoir, limit int) []Trace {
	return r.Sample("a", epoch.UnixMilli(), epoch.Add(24*time.Hour).UnixMilli(), limit)
}

func TestSampleIsIndependentOfOrderAndRepresentsAll(t *testing.T) {
	const total, failures = 5000, 5

	var samples [][]Trace

	for range 2 {
		r := New(32 << 20)

		for _, n := range rand.Perm(total) {
			o := newOffer(n, time.Second, 100)
			o.Failed = n < failures
			r.Add(o, epoch)
		}

		samples = append(samples, sampleAll(r, 16))
	}

	require.Equal(t, samples[0], samples[1])
	require.Len(t, samples[0], 16)

	weights := map[bool]float64{}
	for _, trace := range samples[0] {
		weights[trace.Failed] += trace.Weight
	}

	require.InDelta(t, failures, weights[true], 1e-6)
	require.InDelta(t, total-failures, weights[false], 1e-6)
}

func TestLateSpansJoinOnlyHeldTraces(t *testing.T) {
	r := New(32 << 20)
	r.Add(newOffer(1, time.Second, 10), epoch)

	for n := 1; n <= 2; n++ {
		late := newOffer(n, time.Minute, 10)
		late.Late = true
		r.Add(late, epoch)
	}

	sample := sampleAll(r, 10)
	require.Len(t, sample, 1)
	require.Len(t, sample[0].Spans, 2)
}

func TestOldestTracesLeaveAtTheLimit(t *testing.T) {
	const maxBytes, windows = 1 << 20, 2000

	r := New(maxBytes)

	for n := range 10 * windows {
		r.Add(newOffer(n, time.Second+time.Duration(n)*time.Second, 2000), epoch)
		require.LessOrEqual(t, r.SizeBytes(), int64(maxBytes))
	}

	last := epoch.Add(10 * windows * time.Second)
	require.Empty(t, r.Sample("a", epoch.UnixMilli(), epoch.Add(time.Hour).UnixMilli(), 10))
	require.NotEmpty(t, r.Sample("a", last.Add(-10*time.Minute).UnixMilli(), last.Add(-9*time.Minute).UnixMilli(), 10))
}

func TestExpiredAndForgottenTracesAreReleased(t *testing.T) {
	r := New(32 << 20)
	first, second := newOffer(1, time.Second, 10), newOffer(2, time.Minute, 10)
	all := func(tenant string) []Trace { return r.Sample(tenant, 0, epoch.Add(time.Hour).UnixMilli(), 10) }

	r.Add(first, epoch)
	r.Add(second, epoch.Add(time.Minute))
	require.Empty(t, all("another tenant"))

	r.Expire(epoch.Add(maxAge + time.Second))
	r.Forget("another tenant")
	require.Len(t, all("a"), 1)

	r.Forget("a")
	require.Empty(t, all("a"))
	require.Zero(t, r.SizeBytes())
}
