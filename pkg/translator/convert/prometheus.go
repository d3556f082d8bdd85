package convert

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/common/model"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	metricsv1 "go.opentelemetry.io/proto/otlp/metrics/v1"

	"github.com/triflow/triflow/pkg/otlp"
)

const cumulative = metricsv1.AggregationTemporality_AGGREGATION_TEMPORALITY_CUMULATIVE

// parseMatrix reads the field "data" of a Prometheus query response.
func parseMatrix(data []byte) (model.Matrix, error) {
	var response struct {
		ResultType string
		Result     json.RawMessage
	}
	if err := json.Unmarshal(data, &response); err != nil {
		return nil, fmt.Errorf("Prometheus result: %w", err)
	}
	if response.ResultType == "streams" {
		return nil, errors.New("log query results of Loki are not supported; export the logs as OTLP")
	}
	if response.ResultType != "matrix" {
		return nil, fmt.Errorf("Prometheus result: resultType must be matrix, got %.20q; export a range such as up[1h]", response.ResultType)
	}
	return parseSeries(response.Result)
}

// isSeries reports whether text is an element of the field "data.result" of a Prometheus query response.
func isSeries(text []byte) bool {
	var series struct{ Metric map[string]string }
	return json.Unmarshal(text, &series) == nil && series.Metric != nil
}

// parseSeries reads the field "data.result" of a Prometheus query response.
func parseSeries(result []byte) (model.Matrix, error) {
	var matrix model.Matrix
	if err := json.Unmarshal(result, &matrix); err != nil {
		return nil, fmt.Errorf("Prometheus result: %w", err)
	}

	for _, s := range matrix {
		if s == nil || metricName(s) == "" {
			return nil, errors.New("Prometheus result: a series has no __name__; export raw series, without functions such as rate or sum")
		}
	}

	hasSamples := func(s *model.SampleStream) bool { return s.Values != nil || s.Histograms != nil }
	if len(matrix) > 0 && !slices.ContainsFunc(matrix, hasSamples) {
		return nil, errors.New("Prometheus result: no series has values; export a range such as up[1h]")
	}
	return matrix, nil
}

func metricName(s *model.SampleStream) string { return string(s.Metric[model.MetricNameLabel]) }

// Family returns the name of the classic histogram or summary that a metric is part of, given the
// names of all metrics. For other metrics it returns name and false.
func Family(name string, names map[string]bool) (family string, isDistribution bool) {
	for _, suffix := range []string{"_bucket", "_sum", "_count", ""} {
		base, hasSuffix := strings.CutSuffix(name, suffix)
		hasTotals := names[base+"_sum"] && names[base+"_count"]
		if hasSuffix && (hasTotals || names[base+"_bucket"]) {
			return base, true
		}
	}
	return name, false
}

// WriteMatrix converts raw samples according to "Prometheus and OpenMetrics Compatibility" in the
// OpenTelemetry specification. It infers types from names, because servers have no metadata about
// pushed or past series. All series of a histogram must be in the same call. The series target_info
// and up describe the resources of this call and of later ones.
func (w *Writer) WriteMatrix(matrix model.Matrix) error {
	w.AddTargets(matrix)

	names := map[string]bool{}
	for _, s := range matrix {
		names[metricName(s)] = true
	}

	// groups has the series that form one OTLP stream.
	groups := map[model.Fingerprint][]*model.SampleStream{}
	for _, s := range matrix {
		if metricName(s) != TargetInfo {
			key := streamLabels(s, names).Fingerprint()
			groups[key] = append(groups[key], s)
		}
	}

	for _, key := range slices.Sorted(maps.Keys(groups)) {
		if err := w.writeStream(streamLabels(groups[key][0], names), groups[key]); err != nil {
			return err
		}
	}
	return nil
}

// streamLabels returns the labels that s shares with the other series of its histogram or summary.
func streamLabels(s *model.SampleStream, names map[string]bool) model.Metric {
	family, isDistribution := Family(metricName(s), names)
	if !isDistribution {
		return s.Metric
	}

	labels := s.Metric.Clone()
	labels[model.MetricNameLabel] = model.LabelValue(family)
	delete(labels, model.BucketLabel)
	delete(labels, model.QuantileLabel)
	return labels
}

func (w *Writer) writeStream(labels model.Metric, series []*model.SampleStream) error {
	name := string(labels[model.MetricNameLabel])
	attributes := pointAttributes(labels)
	points := collectPoints(name, series)

	target := w.targets[targetOf(labels)]
	scope := &commonv1.InstrumentationScope{Name: string(labels["otel_scope_name"]), Version: string(labels["otel_scope_version"])}
	origins := map[*targetInfo]origin{}

	for _, at := range slices.Sorted(maps.Keys(points)) {
		info := target.infoAt(at)
		if _, ok := origins[info]; !ok {
			from, err := newOrigin(resourceAttributes(labels, target, info), scope)
			if err != nil {
				return err
			}

			origins[info] = from
		}

		metric := points[at].metric(name, attributes, uint64(at.UnixNano()))
		if metric.Data == nil {
			continue
		}
		if err := w.write(otlp.SignalMetrics, origins[info], at.Time(), metric); err != nil {
			return err
		}
	}
	return nil
}

// point has the samples of one stream at one time.
type point struct {
	value, sum, count *float64
	// buckets has cumulative counts by upper bound.
	buckets, quantiles []keyedValue
	native             *model.SampleHistogram
}

type keyedValue struct{ key, value float64 }

func collectPoints(family string, series []*model.SampleStream) map[model.Time]*point {
	points := map[model.Time]*point{}
	pointAt := func(t model.Time) *point {
		if points[t] == nil {
			points[t] = new(point)
		}
		return points[t]
	}

	for _, s := range series {
		suffix := strings.TrimPrefix(metricName(s), family)
		bound, boundErr := strconv.ParseFloat(string(s.Metric[model.BucketLabel]), 64)
		quantile, quantileErr := strconv.ParseFloat(string(s.Metric[model.QuantileLabel]), 64)

		for _, sample := range s.Histograms {
			pointAt(sample.Timestamp).native = sample.Histogram
		}

		for _, sample := range s.Values {
			value := float64(sample.Value)
			if math.IsNaN(value) {
				continue
			}

			switch p := pointAt(sample.Timestamp); {
			case suffix == "_sum":
				p.sum = &value
			case suffix == "_count":
				p.count = &value
			case suffix == "_bucket" && boundErr == nil:
				p.buckets = append(p.buckets, keyedValue{key: bound, value: value})
			case quantileErr == nil && len(series) > 1:
				p.quantiles = append(p.quantiles, keyedValue{key: quantile, value: value})
			case suffix == "":
				p.value = &value
			}
		}
	}
	return points
}

// metric returns a metric with one point, or without data if the samples are incomplete.
func (p *point) metric(name string, attributes []*commonv1.KeyValue, unixNano uint64) *metricsv1.Metric {
	m := &metricsv1.Metric{Name: name}

	switch {
	case p.buckets != nil:
		out := p.histogram()
		out.Attributes = attributes
		out.TimeUnixNano = unixNano
		m.Data = histogramData(cumulative, out)
	case p.native != nil:
		if out, ok := exponentialHistogram(p.native); ok {
			out.Attributes = attributes
			out.TimeUnixNano = unixNano
			m.Data = exponentialData(cumulative, out)
		} else { // responses omit empty buckets, so custom bounds cannot be restored
			m.Data = histogramData(cumulative, &metricsv1.HistogramDataPoint{
				Attributes: attributes, TimeUnixNano: unixNano, Count: uint64(p.native.Count), Sum: new(float64(p.native.Sum)),
			})
		}
	case p.count != nil && p.sum != nil:
		out := &metricsv1.SummaryDataPoint{Attributes: attributes, TimeUnixNano: unixNano, Count: uint64(*p.count), Sum: *p.sum}
		for _, q := range sortedByKey(p.quantiles) {
			out.QuantileValues = append(out.QuantileValues, &metricsv1.SummaryDataPoint_ValueAtQuantile{Quantile: q.key, Value: q.value})
		}

		m.Data = summaryData(out)
	case p.value != nil:
		points := []*metricsv1.NumberDataPoint{{
			Attributes: attributes, TimeUnixNano: unixNano, Value: &metricsv1.NumberDataPoint_AsDouble{AsDouble: *p.value},
		}}
		if strings.HasSuffix(name, "_total") {
			m.Data = &metricsv1.Metric_Sum{Sum: &metricsv1.Sum{DataPoints: points, AggregationTemporality: cumulative, IsMonotonic: true}}
		} else {
			m.Data = &metricsv1.Metric_Gauge{Gauge: &metricsv1.Gauge{DataPoints: points}}
		}
	}
	return m
}
