package otlp

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"
	metricsv1 "go.opentelemetry.io/proto/otlp/metrics/v1"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/otlp/internal/schema"
	"github.com/triflow/triflow/pkg/otlp/internal/wire"
)

func TestBucketMismatch(t *testing.T) {
	type explicit = metricsv1.HistogramDataPoint
	type exponential = metricsv1.ExponentialHistogramDataPoint
	sides := func(counts ...uint64) *metricsv1.ExponentialHistogramDataPoint_Buckets {
		return &metricsv1.ExponentialHistogramDataPoint_Buckets{BucketCounts: counts}
	}

	for name, c := range map[string]struct {
		point       proto.Message
		field, text string
	}{
		"no buckets":             {&explicit{Count: 7}, "", ""},
		"one bucket":             {&explicit{Count: 7, BucketCounts: []uint64{7}}, "", ""},
		"bounds without buckets": {&explicit{ExplicitBounds: []float64{1}}, "bucket_counts", "0 bucket counts, want 2 for 1 bounds"},
		"count too small":        {&explicit{Count: 2, BucketCounts: []uint64{1, 2}, ExplicitBounds: []float64{1}}, "count", "count is 2, want 3, the sum of its bucket counts"},
		"counts beyond 64 bits":  {&explicit{BucketCounts: []uint64{math.MaxUint64, 1}, ExplicitBounds: []float64{1}}, "count", "sum of bucket counts overflows uint64"},
		"no value recorded":      {&explicit{Flags: 1, Count: 2, BucketCounts: []uint64{1}}, "", ""},
		"empty":                  {&exponential{}, "", ""},
		"both sides and zero":    {&exponential{Count: 600, ZeroCount: 100, Positive: sides(300, 0), Negative: sides(200)}, "", ""},
		"count without buckets":  {&exponential{Count: 1}, "count", "count is 1, want 0, the sum of its bucket counts"},
		"zeros beyond 64 bits":   {&exponential{ZeroCount: math.MaxUint64, Positive: sides(1)}, "count", "sum of bucket counts overflows uint64"},
	} {
		t.Run(name, func(t *testing.T) {
			id := schema.HistogramPoint
			if _, ok := c.point.(*exponential); ok {
				id = schema.ExponentialPoint
			}

			b, err := proto.Marshal(c.point)
			require.NoError(t, err)

			field, text := sumBuckets(b, id, Range{Len: uint32(len(b))}).mismatch()
			require.Equal(t, []string{c.field, c.text}, []string{field, text})
		})
	}
}

func TestBucketsWithDuplicateFields(t *testing.T) {
	fixed := func(b []byte, num protowire.Number, v uint64) []byte {
		return protowire.AppendFixed64(protowire.AppendTag(b, num, protowire.Fixed64Type), v)
	}
	unpacked := fixed(fixed(fixed(fixed(nil, 4, 9), 4, 3), 6, 1), 6, 2)
	unpacked = fixed(unpacked, 7, math.Float64bits(0.5))
	side := func(b []byte) []byte { return wire.AppendBytes(nil, 8, b) }
	twice := append(fixed(fixed(fixed(nil, 7, 9), 7, 1), 4, 6), side([]byte("\x10\x02"))...) // unpacked
	twice = append(twice, side([]byte("\x12\x01\x03"))...)                                   // packed, in a second occurrence of the message
	for id, b := range map[schema.MessageID][]byte{schema.HistogramPoint: unpacked, schema.ExponentialPoint: twice} {
		field, text := sumBuckets(b, id, Range{Len: uint32(len(b))}).mismatch()
		require.Empty(t, field+text)
	}
}
