package increments_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/klauspost/compress/s2"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/internal/testing/incrementstest"
	"github.com/triflow/triflow/pkg/delivery/increments"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/storage/codec/labelcodec"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

func parse(t *testing.T, e increments.Entry) *anomalyv1.AddIncrementsRequest {
	request := new(anomalyv1.AddIncrementsRequest)
	require.NoError(t, proto.Unmarshal(e.Data, request))
	return request
}

func TestRetractionsCancelExactly(t *testing.T) {
	var a increments.Accumulator
	handle := func() *increments.Series {
		return increments.NewSeries("shop", "duration", "service", "cart", "failed", "")
	}
	a.Observe(handle(), 5000, 2e9, 1.5)

	for _, window := range []int64{5000, 10_000} {
		a.Observe(handle(), window, 100_000_001, 1.25)
		a.Observe(handle(), window, 100_000_001, -1.25)
	}

	want := &anomalyv1.IncrementSeries{Name: "duration", Labels: map[string]string{"service": "cart"}, Increments: []*anomalyv1.Increment{{
		Time: 5000, Count: 1.5, Distribution: &anomalyv1.Distribution{Sum: 3, BucketIndexes: []int32{16}, BucketCounts: []float64{1.5}},
	}}}
	require.EqualExportedValues(t, []*anomalyv1.IncrementSeries{want}, incrementstest.Decode(parse(t, a.Flush(0)[0])))

	a.Add(handle(), 5000, 1)
	a.Add(handle(), 5000, -1)
	require.Empty(t, a.Flush(1))
}

func TestHandlesAreReusedAcrossFlushes(t *testing.T) {
	var a increments.Accumulator
	s := increments.NewSeries("shop", "duration", "service", "cart", "Zone", "a")
	want := &anomalyv1.SeriesUpdate{
		Labels: labelcodec.Append(nil, labels.FromStrings("__name__", "duration", "service", "cart", "Zone", "a")),
		Increments: []*anomalyv1.Increment{{Time: 5000, Count: 1, Distribution: &anomalyv1.Distribution{
			Sum: -1.5, ZeroCount: 1, BucketIndexes: []int32{-16, 16}, BucketCounts: []float64{1, -1},
		}}},
		Exemplars: []*anomalyv1.SpanExemplar{{TraceId: new(id.Trace{1})[:], SpanId: new(id.Span{2})[:], Value: 2, Time: 4000}},
	}

	for range 2 {
		a.Observe(s, 5000, 0, 1)
		a.Observe(s, 5000, 5e8, 1)
		a.Observe(s, 5000, 2e9, -1)

		for _, value := range []byte{1, 2, 0} {
			a.OfferExemplar(s, 5000, increments.Exemplar{Trace: id.Trace{1}, Span: id.Span{value}, Value: float64(value), Time: 4000})
		}

		var got []*anomalyv1.SeriesUpdate
		err := new(increments.Decoder).Each(parse(t, a.Flush(0)[0]), func(u *anomalyv1.SeriesUpdate) { got = append(got, proto.CloneOf(u)) })
		require.NoError(t, err)
		require.EqualExportedValues(t, []*anomalyv1.SeriesUpdate{want}, got)
	}
}

func TestFlushSplitsByTenantAndSize(t *testing.T) {
	var a increments.Accumulator
	a.Add(increments.NewSeries("b", "total"), 5000, 1)

	for s, i := increments.NewSeries("a", "total"), int64(70_000); i > 0; i-- {
		a.Add(s, i*5000, 1)
	}

	entries := a.Flush(10)
	require.Len(t, entries, 3)

	last := make(map[string]int64)
	for i, e := range entries {
		require.Equal(t, uint64(11+i), e.Sequence)

		for _, increment := range incrementstest.Decode(parse(t, e))[0].GetIncrements() {
			last[e.Tenant] += 5000
			require.Equal(t, last[e.Tenant], increment.GetTime())
		}
	}
	require.Equal(t, map[string]int64{"a": 70_000 * 5000, "b": 5000}, last)
}

func TestMalformedBlockDoesNotAffectOthers(t *testing.T) {
	const series = 2000
	var a increments.Accumulator
	for i := range series {
		a.Add(increments.NewSeries("a", strings.Repeat("x", 100), "i", fmt.Sprint(i)), 5000, 1)
	}

	valid := parse(t, a.Flush(0)[0]).GetBlocks()
	require.Greater(t, len(valid), 1)

	for name, block := range map[string][]byte{
		"not compressed": {9, 9},
		"too large":      {0xff, 0xff, 0xff, 0x7f},
		"unknown item":   s2.Encode(nil, []byte{0, 99, 0}),
		"truncated":      s2.Encode(nil, []byte{0, 2, 0}),
	} {
		visited := 0
		request := &anomalyv1.AddIncrementsRequest{Blocks: append([][]byte{block}, valid...)}
		err := new(increments.Decoder).Each(request, func(*anomalyv1.SeriesUpdate) { visited++ })
		require.ErrorIs(t, err, increments.ErrMalformed, name)
		require.Equal(t, series, visited, name)
	}
}
