package anomaly

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/rpc/pagination"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

func TestRequestValidation(t *testing.T) {
	r := newHarness(t, nil)
	observe := func(change func(*anomalyv1.Point)) func() error {
		return func() error {
			good, bad := point("a", nil, begin, 1), point("b", map[string]string{}, begin, 1)
			change(bad)
			_, err := r.Observe(t.Context(), &anomalyv1.ObserveRequest{Points: []*anomalyv1.Point{good, bad}})
			return err
		}
	}
	count := func(n int) func() error {
		return func() error {
			_, err := r.Observe(t.Context(), &anomalyv1.ObserveRequest{Points: make([]*anomalyv1.Point, n)})
			return err
		}
	}
	list := func(in *anomalyv1.ListAnomaliesRequest) func() error {
		return func() error { _, err := r.ListAnomalies(t.Context(), in); return err }
	}
	query := func(in *anomalyv1.QuerySeriesRequest) func() error {
		return func() error { _, err := r.QuerySeries(t.Context(), in); return err }
	}
	metrics := func(in *anomalyv1.QueryMetricsRequest) func() error {
		return func() error { _, err := r.QueryMetrics(t.Context(), in); return err }
	}
	outside := &timestamppb.Timestamp{Nanos: -1}
	for name, c := range map[string]struct {
		call func() error
		want string
	}{
		"no points":       {count(0), "points: must have 1 to 10000 entries, got 0"},
		"many points":     {count(10_001), "points: must have 1 to 10000 entries, got 10001"},
		"no name":         {observe(func(p *anomalyv1.Point) { p.Series.Name = "" }), "points[1].series.name: must be 1 to 256 bytes, got 0"},
		"no series":       {observe(func(p *anomalyv1.Point) { p.Series = nil }), "points[1].series.name: must be 1 to 256 bytes, got 0"},
		"long name":       {observe(func(p *anomalyv1.Point) { p.Series.Name = strings.Repeat("x", 257) }), "points[1].series.name: must be 1 to 256 bytes, got 257"},
		"no time":         {observe(func(p *anomalyv1.Point) { p.Time = nil }), "points[1].time: missing or out of range"},
		"long value":      {observe(func(p *anomalyv1.Point) { p.Series.Labels["k"] = strings.Repeat("x", 1025) }), "points[1].series.labels: key and value must be at most 256 and 1024 bytes, got 1 and 1025"},
		"long key":        {observe(func(p *anomalyv1.Point) { p.Series.Labels[strings.Repeat("x", 257)] = "" }), "points[1].series.labels: key and value must be at most 256 and 1024 bytes, got 257"},
		"page size":       {list(&anomalyv1.ListAnomaliesRequest{PageSize: 1001}), "page_size: must be between 1 and 1000, got 1001"},
		"page token":      {list(&anomalyv1.ListAnomaliesRequest{PageToken: "?"}), "page_token"},
		"start time":      {list(&anomalyv1.ListAnomaliesRequest{StartTime: outside}), "start_time"},
		"empty span":      {list(&anomalyv1.ListAnomaliesRequest{StartTime: timestamppb.New(begin), EndTime: timestamppb.New(begin)}), "end_time: must be after start_time"},
		"series end time": {query(&anomalyv1.QuerySeriesRequest{EndTime: outside}), "end_time"},
		"metrics start":   {metrics(&anomalyv1.QueryMetricsRequest{StartTime: outside}), "start_time"},
		"metrics size":    {metrics(&anomalyv1.QueryMetricsRequest{PageSize: -1}), "page_size: must be between 1 and 1000, got -1"},
		"metrics token":   {metrics(&anomalyv1.QueryMetricsRequest{PageToken: pagination.Encode(&anomalyv1.QueryMetricsRequest{}, "bad cursor")}), "page_token"},
		"many labels": {observe(func(p *anomalyv1.Point) {
			for i := range 33 {
				p.Series.Labels[strings.Repeat("x", i+1)] = ""
			}
		}), "points[1].series.labels: must have at most 32 entries, got 33"},
	} {
		t.Run(name, func(t *testing.T) {
			err := c.call()
			require.Equal(t, codes.InvalidArgument, status.Code(err))
			require.ErrorContains(t, err, c.want)
		})
	}
	require.Empty(t, r.s.series, "an invalid request must not be partially applied")
}

func TestNonFinitePointsAreIgnored(t *testing.T) {
	r := newHarness(t, nil)
	out, err := r.Observe(t.Context(), &anomalyv1.ObserveRequest{Points: []*anomalyv1.Point{
		point("a", nil, begin, math.NaN()), point("a", nil, begin, math.Inf(1)), point("a", nil, begin, 1),
	}})
	require.NoError(t, err)
	require.EqualValues(t, 1, out.GetAccepted())
	require.EqualValues(t, 2, out.GetIgnored())
}

func TestListAnomaliesPaginationAndFilters(t *testing.T) {
	r := newHarness(t, nil)
	for _, s := range []string{"a", "b", "c"} {
		r.feed("edge.error.ratio", map[string]string{"client": "front", "server": s}, 50, append(repeat(0, 20), repeat(0.5, 3)...)...)
	}
	var got []string
	in := &anomalyv1.ListAnomaliesRequest{PageSize: 2, Service: "front"}
	for {
		out := r.list(in)
		for _, a := range out.GetAnomalies() {
			got = append(got, a.GetService())
		}
		if in.PageToken = out.GetNextPageToken(); in.PageToken == "" {
			break
		}
	}
	require.Equal(t, []string{"c", "b", "a"}, got)

	count := func(in *anomalyv1.ListAnomaliesRequest) int { return len(r.list(in).GetAnomalies()) }
	require.Equal(t, 1, count(&anomalyv1.ListAnomaliesRequest{Service: "b"}))
	require.Equal(t, 0, count(&anomalyv1.ListAnomaliesRequest{Service: "d"}))
	require.NoError(t, r.s.sweep(t.Context(), r.deps.Now())) // resolves the anomaly of a
	first := begin.Add(23 * 5 * time.Second)
	require.Equal(t, 1, count(&anomalyv1.ListAnomaliesRequest{EndTime: timestamppb.New(first)}))
	require.Equal(t, 2, count(&anomalyv1.ListAnomaliesRequest{StartTime: timestamppb.New(first.Add(1))}))
}

func TestQuerySeriesTimeRange(t *testing.T) {
	r := newHarness(t, nil)
	r.feed("service.request.rate", serviceLabels("pay"), 50, 1, 2, 3, 4)
	out, err := r.QuerySeries(t.Context(), &anomalyv1.QuerySeriesRequest{
		Service: "pay", StartTime: timestamppb.New(begin.Add(10 * time.Second)), EndTime: timestamppb.New(begin.Add(20 * time.Second)),
	})
	require.NoError(t, err)
	require.Len(t, out.GetSeries(), 1)
	require.Equal(t, []float64{2, 3}, out.GetSeries()[0].GetValues())
}

func TestConfigValidation(t *testing.T) {
	require.NoError(t, settings.Defaults[Config]().Validate())
	err := Config{Threshold: math.NaN()}.Validate()
	for _, field := range []string{
		"threshold", "baseline-points", "min-baseline", "history-points", "stream-points", "max-series", "max-anomalies", "resolve-timeout", "series-ttl", "replay-window", "journal-bytes",
	} {
		require.ErrorContains(t, err, "anomaly."+field+" must be")
	}
	_, err = New(Config{}, Deps{})
	require.Error(t, err)
}
