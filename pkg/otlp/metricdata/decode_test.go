package metricdata

import (
	"bytes"
	"math"
	"testing"

	"github.com/stretchr/testify/require"
	metricsv1 "go.opentelemetry.io/proto/otlp/metrics/v1"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/otlp"
)

// encode returns a request with one metric, given as JSON members. Repeated numbers are not packed.
func encode(t *testing.T, metric string) []byte {
	payload, invalid, err := otlp.Transcode(nil, otlp.SignalMetrics, []byte(`{"resourceMetrics":[{"scopeMetrics":[{"metrics":[{`+metric+`}]}]}]}`), 1<<20)
	require.NoError(t, err)
	require.Empty(t, invalid)
	return payload
}

func onlyPoint(t *testing.T, payload []byte) Point {
	var r Request
	require.NoError(t, r.Decode(payload))
	require.Equal(t, 1, r.NumPoints())
	return r.Resources[0].Scopes[0].Metrics[0].Points[0]
}

func TestPackedAndUnpackedDistributions(t *testing.T) {
	const common = `":{"dataPoints":[{"startTimeUnixNano":1,"timeUnixNano":2,"flags":1,"attributes":[{"key":"k"}],"count":3,`
	for metric, want := range map[string]proto.Message{
		`"histogram` + common + `"sum":0,"explicitBounds":[0.5],"bucketCounts":[1,2]`: &metricsv1.HistogramDataPoint{
			Count: 3, Sum: new(0.0), ExplicitBounds: []float64{0.5}, BucketCounts: []uint64{1, 2},
		},
		`"summary` + common + `"quantileValues":[{"quantile":0.5,"value":7}]`: &metricsv1.SummaryDataPoint{
			Count: 3, QuantileValues: []*metricsv1.SummaryDataPoint_ValueAtQuantile{{Quantile: 0.5, Value: 7}},
		},
		`"exponentialHistogram` + common + `"scale":-2,"zeroCount":4,"zeroThreshold":0.1,"positive":{"offset":-5,"bucketCounts":[300,0]},"negative":{"offset":1}`: &metricsv1.ExponentialHistogramDataPoint{
			Count: 3, Scale: -2, ZeroCount: 4, ZeroThreshold: 0.1,
			Positive: &metricsv1.ExponentialHistogramDataPoint_Buckets{Offset: -5, BucketCounts: []uint64{300, 0}},
			Negative: &metricsv1.ExponentialHistogramDataPoint_Buckets{Offset: 1},
		},
	} {
		unpacked, message := encode(t, metric+"}]}"), new(metricsv1.MetricsData)
		require.NoError(t, proto.Unmarshal(unpacked, message))
		packed, err := proto.Marshal(message)
		require.NoError(t, err)

		for _, payload := range [][]byte{unpacked, packed} {
			p := onlyPoint(t, payload)
			require.Equal(t, Point{Attributes: p.Attributes, Hash: p.Attributes.Hash(), NumAttributes: 1, NoRecordedValue: true, Start: 1, Time: 2, Distribution: p.Distribution}, p)
			require.True(t, proto.Equal(want, p.Distribution), p.Distribution)
		}
	}
}

func TestHashDependsOnContentOnly(t *testing.T) {
	hash := func(attributes string) uint64 {
		return onlyPoint(t, encode(t, `"gauge":{"dataPoints":[{"attributes":[`+attributes+`]}]}`)).Hash
	}
	values := []string{
		``, `"stringValue":""`, `"bytesValue":""`, `"stringValue":"1"`, `"intValue":0`, `"intValue":1`, `"doubleValue":0`, `"boolValue":true`,
		`"arrayValue":{}`, `"arrayValue":{"values":[{},{"intValue":1}]}`, `"arrayValue":{"values":[{"intValue":1},{}]}`,
		`"kvlistValue":{}`, `"kvlistValue":{"values":[{"key":"a"}]}`,
	}
	seen := map[uint64]bool{}
	for _, a := range values {
		for _, b := range values {
			h := hash(`{"key":"a","value":{` + a + `}},{"key":"b","value":{` + b + `}}`)
			require.Equal(t, h, hash(`{"value":{`+b+`},"key":"b"},{"key":"a","value":{`+a+`}}`))
			seen[h] = true
		}
	}
	require.Len(t, seen, len(values)*len(values))
}

func TestReusedRequest(t *testing.T) {
	payload := encode(t, `"name":"n","sum":{"dataPoints":[{"asInt":-1,"attributes":[{"key":"k","value":{"stringValue":"v"}}]}]}`)
	require.Equal(t, Number{Bits: math.MaxUint64, IsSet: true, IsInt: true}, onlyPoint(t, payload).Number)
	var r Request
	payload = bytes.Repeat(payload, 3)
	require.Zero(t, testing.AllocsPerRun(100, func() { _ = r.Decode(payload) }))
	require.Equal(t, 3, r.NumPoints())
	require.Error(t, r.Decode(payload[:len(payload)-1]))
	require.Empty(t, r.Resources)
}
