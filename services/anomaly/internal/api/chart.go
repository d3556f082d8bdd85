package api

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/prometheus/promql"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/anomaly/detect"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	"github.com/triflow/triflow/pkg/storage/metricstore/promapi"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

const (
	maxChartSeries, maxChartSteps = 50, 2000
	// baselineSteps is the number of points before a chart from which the detector learns.
	baselineSteps = 120
)

// rangeQuerier is the part of metricstore.Store that prepares PromQL range queries.
type rangeQuerier interface {
	RangeQuery(ctx context.Context, query string, r metricstore.Range, lookback time.Duration) (promql.Query, error)
}

func (s *server) ChartMetrics(ctx context.Context, in *anomalyv1.ChartMetricsRequest) (*anomalyv1.ChartMetricsResponse, error) {
	var violations rpc.Violations
	violations.Check("start_time", in.GetStartTime().CheckValid())
	violations.Check("end_time", in.GetEndTime().CheckValid())
	start, end, step := in.GetStartTime().AsTime(), in.GetEndTime().AsTime(), in.GetStep().AsDuration()
	switch {
	case end.Before(start):
		violations.Add("end_time", "must not be before start_time")
	case step < time.Second || step > 365*24*time.Hour:
		violations.Add("step", fmt.Sprintf("must be between 1s and one year, got %v", step))
	case end.Sub(start)/step > maxChartSteps:
		violations.Add("step", fmt.Sprintf("%v results in %d steps, exceeding the limit of %d", step, end.Sub(start)/step, maxChartSteps))
	}
	if err := violations.Err(); err != nil {
		return nil, err
	}

	r := metricstore.Range{Start: start, End: end, Step: step}
	if in.GetDetect() {
		r.Start = start.Add(-baselineSteps * step)
	}

	prepare := func(ctx context.Context, query string) (promql.Query, error) {
		return s.promQL.RangeQuery(ctx, query, r, 0)
	}
	var out *anomalyv1.ChartMetricsResponse
	err := promapi.Exec(ctx, in.GetQuery(), prepare, func(result *promql.Result) error {
		out = chartOf(in, result)
		return nil
	})
	return out, err
}

// chartOf converts the result of a range query, which may begin before the chart.
func chartOf(in *anomalyv1.ChartMetricsRequest, result *promql.Result) *anomalyv1.ChartMetricsResponse {
	start := in.GetStartTime().AsTime()
	out := &anomalyv1.ChartMetricsResponse{Warnings: slices.Concat(result.Warnings.AsStrings(in.GetQuery(), 10, 10))}
	matrix, _ := result.Matrix() // the type of every range query

	var series []promql.Series
	hasHistograms := false
	for _, s := range matrix {
		if len(s.Histograms) > 0 {
			hasHistograms = true
		}
		if len(s.Floats) > 0 && s.Floats[len(s.Floats)-1].T >= start.UnixMilli() {
			series = append(series, s)
		}
	}
	if hasHistograms {
		out.Warnings = append(out.Warnings, "native histograms cannot be charted; apply histogram_quantile or histogram_count")
	}
	if len(series) > maxChartSeries {
		out.Warnings = append(out.Warnings, fmt.Sprintf("showing %d of %d series; aggregate them or use topk", maxChartSeries, len(series)))
	}

	for _, stream := range series[:min(len(series), maxChartSeries)] {
		chart := &anomalyv1.ChartSeries{Labels: stream.Metric.Map()}
		for _, p := range stream.Floats {
			chart.Points = append(chart.Points, &anomalyv1.ChartPoint{Time: timestamppb.New(time.UnixMilli(p.T)), Value: p.F})
		}
		if in.GetDetect() {
			addBands(chart)
		}
		trimChart(chart, start)
		out.Series = append(out.Series, chart)
	}
	return out
}

// trimChart removes the points and the anomalies that end before start.
func trimChart(chart *anomalyv1.ChartSeries, start time.Time) {
	isEarlyPoint := func(p *anomalyv1.ChartPoint) bool { return p.GetTime().AsTime().UnixMilli() < start.UnixMilli() }
	chart.Points = slices.DeleteFunc(chart.Points, isEarlyPoint)

	isEarlyAnomaly := func(a *anomalyv1.AnomalousPeriod) bool { return a.GetEndTime().AsTime().Before(start) }
	chart.Anomalies = slices.DeleteFunc(chart.Anomalies, isEarlyAnomaly)
}

// addBands runs a new detector over the points of a series.
func addBands(chart *anomalyv1.ChartSeries) {
	detector := detect.New(detect.Untyped, detect.DefaultOptions())
	var period *anomalyv1.AnomalousPeriod
	var lastChange int64
	for i, p := range chart.GetPoints() {
		if i == 0 || p.GetValue() != chart.GetPoints()[i-1].GetValue() {
			lastChange = p.GetTime().AsTime().UnixNano()
		}

		r := detector.Add(detect.Point{At: p.GetTime().AsTime().UnixNano(), Value: p.GetValue()})
		if r.Scored {
			p.Band = &anomalyv1.Band{Expected: r.Expected, Lower: r.Lower, Upper: r.Upper}
		}

		a := detector.Open()
		if a == nil {
			period = nil
			continue
		}
		// PromQL repeats the last sample of a series for five minutes, which is not an anomaly.
		if a.Pattern == detect.Flatline || a.Start > lastChange {
			continue
		}
		if period == nil {
			period = new(anomalyv1.AnomalousPeriod)
			chart.Anomalies = append(chart.Anomalies, period)
		}

		period.StartTime, period.EndTime = timestamppb.New(time.Unix(0, a.Start)), timestamppb.New(time.Unix(0, a.Last))
	}
}
