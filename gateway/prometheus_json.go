package gateway

import (
	"github.com/prometheus/common/model"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

type result struct {
	Type   string `json:"resultType"`
	Result any    `json:"result"`
}

// queryData converts a query result to types that marshal as Prometheus JSON.
func queryData(in *anomalyv1.QueryResult) result {
	switch in.GetType() {
	case anomalyv1.ResultType_RESULT_TYPE_SCALAR:
		s := in.GetSeries()[0]
		return result{"scalar", model.Scalar{Value: model.SampleValue(s.GetValues()[0]), Timestamp: model.Time(s.GetTimes()[0])}}
	case anomalyv1.ResultType_RESULT_TYPE_STRING:
		return result{"string", model.String{Value: in.GetText(), Timestamp: model.Time(in.GetSeries()[0].GetTimes()[0])}}
	case anomalyv1.ResultType_RESULT_TYPE_VECTOR:
		out := make(model.Vector, 0, len(in.GetSeries()))
		for _, s := range in.GetSeries() {
			sample := &model.Sample{Metric: metricOf(s.GetLabels())}
			for i, t := range s.GetTimes() {
				sample.Timestamp, sample.Value = model.Time(t), model.SampleValue(s.GetValues()[i])
			}
			for _, h := range s.GetHistograms() {
				sample.Timestamp, sample.Histogram = model.Time(h.GetTime()), histogramOf(h)
			}
			out = append(out, sample)
		}
		return result{"vector", out}
	}
	out := make(model.Matrix, 0, len(in.GetSeries()))
	for _, s := range in.GetSeries() {
		stream := &model.SampleStream{Metric: metricOf(s.GetLabels())}
		for i, t := range s.GetTimes() {
			stream.Values = append(stream.Values, model.SamplePair{Timestamp: model.Time(t), Value: model.SampleValue(s.GetValues()[i])})
		}
		for _, h := range s.GetHistograms() {
			stream.Histograms = append(stream.Histograms, model.SampleHistogramPair{Timestamp: model.Time(h.GetTime()), Histogram: histogramOf(h)})
		}
		out = append(out, stream)
	}
	return result{"matrix", out}
}

func metricOf(labels map[string]string) model.Metric {
	m := make(model.Metric, len(labels))
	for name, value := range labels {
		m[model.LabelName(name)] = model.LabelValue(value)
	}
	return m
}

func histogramOf(h *anomalyv1.HistogramSample) *model.SampleHistogram {
	out := &model.SampleHistogram{Count: model.FloatString(h.GetCount()), Sum: model.FloatString(h.GetSum())}
	for _, b := range h.GetBuckets() {
		out.Buckets = append(out.Buckets, &model.HistogramBucket{
			Boundaries: boundaries(b), Lower: model.FloatString(b.GetLower()), Upper: model.FloatString(b.GetUpper()), Count: model.FloatString(b.GetCount()),
		})
	}
	return out
}

// boundaries encodes which bounds are inclusive: 0 upper, 1 lower, 2 neither, 3 both.
func boundaries(b *anomalyv1.HistogramBucket) int32 {
	switch {
	case b.GetLowerInclusive() && b.GetUpperInclusive():
		return 3
	case b.GetLowerInclusive():
		return 1
	case b.GetUpperInclusive():
		return 0
	}
	return 2
}
