package assembly

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// tick advances the clock, flushing and publishing on the given replicas every second.
func (e *estate) tick(seconds int, in ...*bench) {
	for range seconds {
		e.advance(time.Second)
		for _, b := range in {
			require.NoError(b.t, b.flusher.settle(context.Background()))
			require.NoError(b.t, b.publisher.observe(context.Background()))
		}
	}
}

// publishedRates returns front's request rates by step end, in seconds, starting at from.
func (b *bench) passedOn(from int) map[int]float64 {
	rates := make(map[int]float64)
	for _, p := range b.watch.points {
		if at := int(p.GetTime().AsTime().Sub(t0()).Seconds()); at >= from && p.GetSeries().GetName() == "service.request.rate" && p.GetSeries().GetLabels()["service"] == "front" {
			rates[at] = p.GetValue()
		}
	}
	return rates
}

func TestOneReplicaPublishesMergedSteps(t *testing.T) {
	e := newEstate(t, 3)
	defer e.close()
	alone := e.single(t)
	defer alone.close()
	all := append([]*bench{alone}, e.nodes...)
	e.tick(10, all...)
	for i := range uint64(12) {
		spans := shopAt(i+1, 20_000+int(i*i))
		if i%4 == 0 {
			failing(spans[0].ScopeSpans[0].Spans[0], "late")
		}
		alone.push(i+1, spans...)
		e.nodes[i%3].push(i+1, spans...)
	}
	e.tick(20, all...)
	want, got := alone.watch.at(t0().Add(25*time.Second)), e.nodes[0].watch.at(t0().Add(25*time.Second))
	require.InDelta(t, 12.0/5, want["service.request.rate front "].GetValue(), 1e-9)
	require.Len(t, got, len(want))
	for name, p := range want {
		require.Equal(t, p.String(), got[name].String())
	}
	require.Empty(t, e.nodes[1].watch.points)
	require.Empty(t, e.nodes[2].watch.points)
}

// Each of three replicas receives one request per second.
func TestReplicaFailureDoesNotLowerRates(t *testing.T) {
	e := newEstate(t, 3)
	defer e.close()
	trace, second := uint64(0), 10
	pass := func(seconds int, in ...*bench) {
		for range seconds {
			e.tick(1, in...)
			second++
			for _, b := range in {
				trace++
				b.push(trace, shopAt(trace, (second-1)*1000)...)
			}
		}
	}
	first, next, third := e.nodes[0], e.nodes[1], e.nodes[2]
	pass(60, e.nodes...)
	for _, rate := range first.passedOn(25) {
		require.InDelta(t, 3, rate, 1e-9)
	}

	third.close()
	e.begin(third)
	began := second
	pass(30, e.nodes...)
	for at, rate := range first.passedOn(25) {
		require.InDelta(t, 3, rate, 1e-9, "the step that ends at %d s", at)
	}
	require.Contains(t, first.passedOn(began), began+10)

	e.conns[first.node].set(true, false)
	gone := second
	pass(120, next, third)
	require.NotEmpty(t, next.passedOn(0), "the next replica takes over")
	for at := range next.passedOn(0) {
		require.Greater(t, at, gone+40, "publishing pauses until traffic is rebalanced")
	}
	require.Empty(t, third.watch.points)
}
