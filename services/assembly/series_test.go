package assembly

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// at returns the points with timestamp t, by series.
func (w *watcher) at(t time.Time) map[string]*anomalyv1.Point {
	w.mu.Lock()
	defer w.mu.Unlock()
	all := make(map[string]*anomalyv1.Point)
	for _, p := range w.points {
		l := p.GetSeries().GetLabels()
		if p.GetTime().AsTime().Equal(t) {
			all[p.GetSeries().GetName()+" "+l["service"]+l["client"]+" "+l["server"]] = p
		}
	}
	return all
}

// tick advances the clock by n seconds, flushing and publishing after each.
func (b *bench) tick(n int) {
	for range n {
		b.wait(time.Second)
		require.NoError(b.t, b.publisher.observe(context.Background()))
	}
}

func TestStepsArePublished(t *testing.T) {
	b := newBench(t)
	defer b.close()
	b.tick(10)
	parts := shopAt(1, 20_000)
	failing(parts[0].ScopeSpans[0].Spans[0], "late")
	b.push(1, parts...)
	b.push(2, shopAt(2, 20_100)...)
	b.tick(15)
	step := b.watch.at(t0().Add(25 * time.Second))
	require.InDelta(t, 0.4, step["service.request.rate front "].GetValue(), 1e-9)
	require.InDelta(t, 0.5, step["service.error.ratio front "].GetValue(), 1e-9)
	require.InEpsilon(t, 0.1, step["service.latency.p90 front "].GetValue(), 0.05)
	require.InEpsilon(t, 0.03, step["service.self_time.p90 front "].GetValue()-0.02, 0.1, "30 ms outside the call and 20 ms in the network")
	require.InDelta(t, 0.5, step["service.own_error.ratio front "].GetValue(), 1e-9)
	require.InDelta(t, 1, step["service.root.ratio front "].GetValue(), 1e-9)
	require.InDelta(t, 0, step["service.root.ratio cart "].GetValue(), 1e-9)
	require.InEpsilon(t, 0.02, step["service.self_time.p90 cart "].GetValue(), 0.05, "the query is not self time")
	require.InDelta(t, 0.4, step["edge.request.rate front cart"].GetValue(), 1e-9)
	require.InDelta(t, 1, step["edge.fanout front cart"].GetValue(), 1e-9)
	require.InEpsilon(t, 0.03, step["edge.latency.p90 cart postgresql@orders"].GetValue(), 0.05)
	require.Equal(t, float64(2), step["service.latency.p90 front "].GetWeight())
	require.NotContains(t, step, "service.request.rate postgresql@orders ")

	silent := b.watch.at(t0().Add(30 * time.Second))
	require.Zero(t, silent["service.request.rate front "].GetValue())
	require.Zero(t, silent["edge.request.rate front cart"].GetValue())
	require.Len(t, silent, 4, "rates of two services and two edges")
}

func TestLongPollsAreExcludedFromEdgeLatency(t *testing.T) {
	b := newBench(t)
	defer b.close()
	b.tick(10)
	for i := range uint64(20) { // most are long polls
		b.push(i+1,
			from("front", span(i+1, 1, 0, "GET /", serving, 19_000, 22_000), span(i+1, 2, 1, "call feed", calling, 19_000, 22_000),
				with(span(i+1, 5, 1, "poll orders", calling, 19_000, 22_000), text("messaging.system", "sqs"), text("messaging.operation.type", "receive"))),
			from("feed", span(i+1, 3, 2, "feed.Subscribe", serving, 19_000, 22_000)))
	}
	b.push(100,
		from("front", span(100, 1, 0, "GET /", serving, 21_000, 21_100), span(100, 2, 1, "call feed", calling, 21_000, 21_050),
			with(span(100, 5, 1, "send orders", calling, 21_000, 21_050), text("messaging.system", "sqs"))),
		from("feed", span(100, 3, 2, "feed.Get", serving, 21_000, 21_050)))
	b.tick(15)
	step := b.watch.at(t0().Add(25 * time.Second))
	for _, edge := range []string{"front feed", "front sqs"} {
		require.InEpsilon(t, 0.05, step["edge.latency.p90 "+edge].GetValue(), 0.05, edge)
		require.InDelta(t, 21.0/5, step["edge.request.rate "+edge].GetValue(), 1e-9, edge)
	}
}

func TestPointsAreRetriedWithoutDuplicates(t *testing.T) {
	b := newBench(t)
	defer b.close()
	b.tick(10)
	b.push(1, shopAt(1, 20_000)...)
	b.watch.down = true
	b.wait(15 * time.Second)
	require.ErrorIs(t, b.publisher.observe(context.Background()), errDown)
	require.Empty(t, b.watch.points)
	b.watch.down = false
	b.tick(2)
	seen := make(map[string]bool)
	for _, p := range b.watch.points {
		key := p.GetSeries().String() + p.GetTime().String()
		require.False(t, seen[key])
		seen[key] = true
	}
	require.Contains(t, b.watch.at(t0().Add(25*time.Second)), "service.request.rate cart ")
}

func TestFirstPartialStepIsSkipped(t *testing.T) {
	b := newBench(t)
	defer b.close()
	b.clock.advance(2 * time.Second)
	b.push(1, shopAt(1, 10_000)...)
	b.tick(20)
	for _, p := range b.watch.points {
		require.True(t, p.GetTime().AsTime().After(timestamppb.New(t0().Add(15*time.Second)).AsTime()))
	}
}
