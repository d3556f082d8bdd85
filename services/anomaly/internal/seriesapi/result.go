package seriesapi

import (
	"fmt"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// maxResultValues limits the samples and buckets in a result so that it fits in one message.
const maxResultValues = 2_000_000

// toQueryResult converts a PromQL result, keeping at most limit series.
func toQueryResult(query string, result *promql.Result, limit int) (*anomalyv1.QueryResult, error) {
	out := new(anomalyv1.QueryResult)
	out.Warnings, out.Infos = result.Warnings.AsStrings(query, 10, 10)
	remaining := maxResultValues
	add := func(metric labels.Labels, floats []promql.FPoint, histograms []promql.HPoint) {
		if len(out.GetSeries()) == limit {
			return
		}
		row := &anomalyv1.SampleStream{Labels: metric.Map()}
		remaining -= len(floats)
		for i := 0; i < len(floats) && remaining >= 0; i++ {
			row.Times, row.Values = append(row.Times, floats[i].T), append(row.Values, floats[i].F)
		}
		for i := 0; i < len(histograms) && remaining >= 0; i++ {
			h := toHistogramSample(histograms[i].T, histograms[i].H)
			remaining -= 1 + len(h.GetBuckets())
			row.Histograms = append(row.Histograms, h)
		}
		out.Series = append(out.Series, row)
	}
	count := 0
	switch v := result.Value.(type) {
	case promql.String:
		out.Type, out.Text = anomalyv1.ResultType_RESULT_TYPE_STRING, v.V
		add(labels.EmptyLabels(), []promql.FPoint{{T: v.T}}, nil)
	case promql.Scalar:
		out.Type = anomalyv1.ResultType_RESULT_TYPE_SCALAR
		add(labels.EmptyLabels(), []promql.FPoint{{T: v.T, F: v.V}}, nil)
	case promql.Vector:
		out.Type, count = anomalyv1.ResultType_RESULT_TYPE_VECTOR, len(v)
		for _, s := range v {
			if s.H != nil {
				add(s.Metric, nil, []promql.HPoint{{T: s.T, H: s.H}})
			} else {
				add(s.Metric, []promql.FPoint{{T: s.T, F: s.F}}, nil)
			}
		}
	case promql.Matrix:
		out.Type, count = anomalyv1.ResultType_RESULT_TYPE_MATRIX, len(v)
		for _, s := range v {
			add(s.Metric, s.Floats, s.Histograms)
		}
	}
	if remaining < 0 {
		return nil, status.Error(codes.ResourceExhausted, fmt.Sprintf("result exceeds %d samples and buckets; select fewer series or increase the step", maxResultValues))
	}
	if count > limit {
		out.Warnings = append(out.Warnings, "results truncated due to limit")
	}
	return out, nil
}

// toHistogramSample converts a native histogram, omitting empty buckets.
func toHistogramSample(at int64, h *histogram.FloatHistogram) *anomalyv1.HistogramSample {
	out := &anomalyv1.HistogramSample{Time: at, Count: h.Count, Sum: h.Sum}
	for it := h.AllBucketIterator(); it.Next(); {
		if b := it.At(); b.Count != 0 {
			out.Buckets = append(out.Buckets, &anomalyv1.HistogramBucket{
				Lower: b.Lower, Upper: b.Upper, LowerInclusive: b.LowerInclusive, UpperInclusive: b.UpperInclusive, Count: b.Count,
			})
		}
	}
	return out
}
