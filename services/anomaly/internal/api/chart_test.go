package api

import (
	"context"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/prometheus/prometheus/promql"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/storage/metricstore"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// sampler answers every query with the given number of series.
type sampler struct {
	series int
	value  func(time.Time) float64
}

func (s sampler) RangeQuery(_ context.Context, _ string, r metricstore.Range, _ time.Duration) (promql.Query, error) {
	matrix := make(promql.Matrix, s.series)
	for i := range matrix {
		for at := r.Start; !at.After(r.End); at = at.Add(r.Step) {
			matrix[i].Floats = append(matrix[i].Floats, promql.FPoint{T: at.UnixMilli(), F: s.value(at)})
		}
	}
	return constantQuery{matrix: matrix}, nil
}

type constantQuery struct {
	promql.Query
	matrix promql.Matrix
}

func (q constantQuery) Exec(context.Context) *promql.Result { return &promql.Result{Value: q.matrix} }
func (constantQuery) Close()                                {}

func TestChartMetrics(t *testing.T) {
	start := time.Date(2026, 1, 2, 10, 0, 0, 0, time.UTC)
	faultStart, faultEnd := start.Add(30*time.Minute), start.Add(40*time.Minute)
	noise := rand.New(rand.NewPCG(1, 2))
	value := func(at time.Time) float64 {
		if at.After(start.Add(55 * time.Minute)) { // the lookback after the last sample
			return 100.5
		}
		if !at.Before(faultStart) && !at.After(faultEnd) {
			return 150 + noise.NormFloat64()
		}
		return 100 + noise.NormFloat64()
	}
	req := &anomalyv1.ChartMetricsRequest{
		Query: "x", StartTime: timestamppb.New(start), EndTime: timestamppb.New(start.Add(time.Hour)), Step: durationpb.New(5 * time.Second), Detect: true,
	}
	got, err := (&server{promQL: sampler{1, value}}).ChartMetrics(t.Context(), req)
	require.NoError(t, err)

	series := got.GetSeries()[0]
	require.Len(t, series.GetPoints(), 721)
	require.InDelta(t, 100, series.GetPoints()[0].GetBand().GetExpected(), 2, "the baseline precedes the chart")
	require.Len(t, series.GetAnomalies(), 1)
	require.WithinDuration(t, faultStart, series.GetAnomalies()[0].GetStartTime().AsTime(), time.Minute)
	require.WithinDuration(t, faultEnd, series.GetAnomalies()[0].GetEndTime().AsTime(), 2*time.Minute)

	req.Detect = false
	got, err = (&server{promQL: sampler{51, value}}).ChartMetrics(t.Context(), req)
	require.NoError(t, err)
	require.Len(t, got.GetSeries(), 50)
	require.Nil(t, got.GetSeries()[0].GetPoints()[100].GetBand())
	require.Equal(t, []string{"showing 50 of 51 series; aggregate them or use topk"}, got.GetWarnings())

	req.Step = durationpb.New(time.Second)
	_, err = new(server).ChartMetrics(t.Context(), req)
	require.ErrorContains(t, err, "3600 steps")
}
