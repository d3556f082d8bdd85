package red

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/stats/exphist"
)

func TestDurationIsWithinBucketBounds(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		ns := rapid.OneOf(rapid.Uint64Range(1, 1<<50), rapid.SampledFrom([]uint64{1e9, 5e8, 2e9, 4e9, 1, 1 << 30, math.MaxUint64})).Draw(t, "ns")
		var h Histogram
		h.Add(ns)
		base := math.Exp2(1 / math.Exp2(float64(h.Scale)))
		seconds := float64(ns) / 1e9
		require.Greater(t, seconds, math.Pow(base, float64(h.First))*(1-1e-14))
		require.LessOrEqual(t, seconds, math.Pow(base, float64(h.First+1))*(1+1e-14))
	})
}

func TestUpperBoundIsInclusive(t *testing.T) {
	for exponent, ns := range map[int]uint64{0: 1e9, 1: 2e9, 5: 32e9, -1: 5e8, -2: 25e7} {
		var h Histogram
		h.Add(ns)
		require.Equal(t, exponent<<h.Scale-1, h.First)
		require.EqualValues(t, 1, h.CountUpTo(exponent))
		require.Zero(t, h.CountUpTo(exponent-1))
	}
}

func TestDownscalingPreservesCounts(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		all := rapid.SliceOfN(rapid.Uint64Range(0, 1<<60), 1, 300).Draw(t, "durations")
		var h Histogram
		want, sum, zero := map[int]uint64{}, uint64(0), uint64(0)
		for _, ns := range all {
			h.Add(ns)
			sum += ns
		}
		for _, ns := range all {
			if ns == 0 {
				zero++
				continue
			}
			want[exphist.Index(ns, h.Scale)]++
		}
		got := map[int]uint64{}
		for i, n := range h.Buckets {
			if n > 0 {
				got[h.First+i] = n
			}
		}
		require.Equal(t, want, got)
		require.LessOrEqual(t, len(h.Buckets), maxBuckets)
		require.GreaterOrEqual(t, h.Scale, 0)
		require.Equal(t, []uint64{uint64(len(all)), sum, zero}, []uint64{h.Count, h.Sum, h.Zero})
	})
}

func TestTotalsOverflowSeriesLimit(t *testing.T) {
	l := limits()
	l.Series, l.Operations = 3, 10
	b := New(l)
	n := b.Node("cart", Service)
	for i := range 4 {
		b.RecordRequest(n, fmt.Appendf(nil, "op%d", i), Request{End: at(0), Duration: 1e6, Kind: 2})
	}
	b.RecordRequest(n, []byte("op0"), Request{End: at(0), Duration: 1e6, Kind: 2})
	b.RecordSpan(n, []byte("op0"), Request{End: at(0), Duration: 1e6, Kind: 3, Status: 2})
	counts := func(all []SpanTotals) (lines []string) {
		for _, s := range all {
			lines = append(lines, fmt.Sprintf("%s %d %d: %d", s.Name, s.Kind, s.Status, s.Count))
		}
		return lines
	}
	require.Equal(t, []string{"op0 2 0: 2", "op1 2 0: 1", "op2 2 0: 1"}, counts(b.Totals("cart")))
	require.Equal(t, []string{" 2 0: 1", " 3 2: 1"}, counts(b.Totals(Other)))
	require.EqualValues(t, 2, b.Overflow())
	require.ElementsMatch(t, []string{"cart", Other}, b.Names())

	b.Expire(start().Add(2 * time.Hour))
	b.RecordRequest(b.Node("cart", Service), []byte("op9"), Request{End: at(0), Kind: 2})
	require.Equal(t, []string{"op9 2 0: 1"}, counts(b.Totals("cart")), "expired series must free capacity")
}

func TestSlowestExemplarIsCollectedOnce(t *testing.T) {
	b := New(limits())
	b.RecordRequest(b.Node("cart", Service), []byte("get"), Request{End: at(0), Duration: 1e6, Kind: 2})
	for i, ns := range []uint64{5, 9, 7} {
		b.OfferExemplar("cart", []byte("get"), 2, 0, Exemplar{Trace: id.Trace{byte(i + 1)}, Duration: ns})
	}
	b.OfferExemplar("cart", []byte("unknown"), 2, 0, Exemplar{Trace: id.Trace{9}, Duration: 99})
	b.OfferExemplar("nobody", nil, 2, 0, Exemplar{Trace: id.Trace{9}, Duration: 99})
	require.Equal(t, id.Trace{2}, b.Totals("cart")[0].Exemplar.Trace)
	require.True(t, b.Totals("cart")[0].Exemplar.Trace.IsZero())
}

func TestEdgeTotalsByConnectionType(t *testing.T) {
	b := New(limits())
	b.RecordCall(Edge{"cart", "orders"}, Database, Request{End: at(0), Duration: 4e6}, Request{Duration: 4e6})
	b.RecordCall(Edge{"cart", "stock"}, Service, Request{End: at(0), Duration: 9e6}, Request{Duration: 5e6, Error: true})
	b.RecordCall(Edge{"cart", "stock"}, Service, Request{End: at(0), Duration: 1e6, Asynchronous: true}, Request{Duration: 2e6})
	b.OfferCallExemplar(Edge{"cart", "stock"}, Direct, Exemplar{Trace: id.Trace{1}}, Exemplar{Trace: id.Trace{2}})
	b.OfferCallExemplar(Edge{"cart", "nobody"}, Direct, Exemplar{Trace: id.Trace{3}}, Exemplar{Trace: id.Trace{3}})
	got := map[string]Traffic{}
	for _, e := range b.EdgeTotals() {
		got[fmt.Sprint(e.Server, e.Connection)] = e.Traffic
	}
	require.Len(t, got, 3)
	require.EqualValues(t, 4e6, got[fmt.Sprint("orders", ToDatabase)].Server.Sum)
	require.EqualValues(t, 1, got[fmt.Sprint("stock", Direct)].Failed)
	require.EqualValues(t, 9e6, got[fmt.Sprint("stock", Direct)].Client.Sum)
	require.Equal(t, id.Trace{2}, got[fmt.Sprint("stock", Direct)].Server.Exemplar.Trace)
	require.True(t, got[fmt.Sprint("stock", Messaging)].Server.Exemplar.Trace.IsZero())
	require.EqualValues(t, 2e6, got[fmt.Sprint("stock", Messaging)].Server.Sum)
}

func TestLongRunningOperationDetection(t *testing.T) {
	b, s := New(limits()), Last(time.Minute, start().Add(time.Second))
	n := b.Node("cart", Service)
	slow := Request{End: at(0), Duration: 30e9, Kind: 2}
	request := func(longRunning bool) {
		b.RecordRequest(n, []byte("watch"), slow)
		b.RecordSlow(n, SlowSpan{Name: []byte("watch"), Kind: 2, LongRunning: longRunning})
	}
	request(false)
	require.False(t, b.Operations("cart", s)[0].LongRunning)
	request(true)
	require.True(t, b.Operations("cart", s)[0].LongRunning)
	b.RecordRequest(n, []byte("watch"), slow)
	b.RecordRequest(n, []byte("get"), Request{End: at(0), Duration: 1e6, Kind: 2})
	longest, ok := b.Nodes(s)[0].Duration.Quantile(1)
	require.True(t, ok)
	require.InDelta(t, 30e9, longest, 1e9, "requests before the classification still count")
	require.EqualValues(t, 3, b.Nodes(s)[0].Duration.Count())
	require.EqualValues(t, 4, b.Nodes(s)[0].Requests)
	request(false)
	require.False(t, b.Operations("cart", s)[0].LongRunning)
}

func BenchmarkRecordSpan(b *testing.B) {
	agg := New(Limits{Step: 5 * time.Second, Services: 1000, Operations: 500, Edges: 10000, Series: 50_000})
	n, name := agg.Node("cart", Service), []byte("call stock")
	b.ReportAllocs()
	for i := uint64(0); b.Loop(); i++ {
		agg.RecordSpan(n, name, Request{End: at(0), Duration: 1e6 + i%1e6, Kind: 3})
	}
}
