package api

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/membudget"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	"github.com/triflow/triflow/services/anomaly/internal/derive"
	"github.com/triflow/triflow/services/anomaly/internal/monitor"
	"github.com/triflow/triflow/services/anomaly/internal/otlpseries"
)

const maxSeries = 1000

func (s *server) QuerySeries(ctx context.Context, in *anomalyv1.QuerySeriesRequest) (*anomalyv1.QuerySeriesResponse, error) {
	var violations rpc.Violations
	from, to := parseRange(&violations, in.GetStartTime(), in.GetEndTime())
	if err := violations.Err(); err != nil {
		return nil, err
	}

	q := monitor.Query{Service: in.GetService(), After: justBefore(from), Until: math.MaxInt64, Limit: maxSeries}
	if in.GetEndTime() != nil {
		q.Until = justBefore(to)
	}

	rows, err := s.derivedSeries(ctx, in, q)
	if err != nil {
		return nil, toStatus(err)
	}

	q.Limit -= len(rows)
	ofStreams, err := s.streamSeries(ctx, in.GetName(), newStreamQuery(in.GetService(), from, to), q.Limit)
	if err != nil {
		return nil, toStatus(err)
	}

	rows = append(rows, ofStreams...)
	slices.SortStableFunc(rows, func(a, b *anomalyv1.SeriesPoints) int {
		return strings.Compare(a.GetSeries().GetName(), b.GetSeries().GetName())
	})
	return &anomalyv1.QuerySeriesResponse{Series: rows}, nil
}

// justBefore returns the Unix nanosecond before t, clamped to the non-negative range of an int64.
func justBefore(t time.Time) int64 { return max(1, int64(t.Sub(time.Unix(0, 0)))) - 1 }

func (s *server) derivedSeries(ctx context.Context, in *anomalyv1.QuerySeriesRequest, q monitor.Query) (rows []*anomalyv1.SeriesPoints, err error) {
	var names []string
	for _, name := range derive.Names() {
		if in.GetName() == "" || name == in.GetName() {
			names = append(names, name)
		}
	}

	q.Names = names
	if in.GetStartTime() == nil {
		q.After = s.monitor.DefaultStart(tenant.FromContext(ctx), q.Service, q.Until)
	}

	found, err := s.monitor.Derived(ctx, q)
	keys := slices.SortedFunc(maps.Keys(found), derive.Key.Compare)
	for _, key := range keys {
		row := &anomalyv1.SeriesPoints{Series: &anomalyv1.Series{Name: key.Name, Labels: key.Labels()}, Unit: key.Unit()}
		for _, p := range found[key] {
			appendPoint(row, p.At, p.Value)
		}

		if err := holdMessage(ctx, row); err != nil {
			return nil, err
		}

		rows = append(rows, row)
	}
	return rows, err
}

// streamSeries returns up to limit series of OTLP metrics that have points. name may be empty.
func (s *server) streamSeries(ctx context.Context, name string, q streamQuery, limit int) (rows []*anomalyv1.SeriesPoints, err error) {
	streams := s.streams(ctx, q, func(metric string) bool { return name == "" || strings.HasPrefix(name, metric) })
	slices.SortFunc(streams, compareStreams)

	for _, stream := range streams {
		if len(rows) >= limit {
			break
		}

		stored, err := s.readStream(ctx, stream, q)
		if err != nil {
			return nil, err
		}

		samples := slices.DeleteFunc(stream.Samples(stored.points), func(x metricstore.Sample) bool { return x.Time <= stored.after })
		for _, series := range otlpseries.Of(stream.StreamRef) {
			points := series.AppendPoints(nil, samples)
			matchesName := name == "" || series.Name() == name
			if !matchesName || len(points) == 0 {
				continue
			}

			row := &anomalyv1.SeriesPoints{Series: &anomalyv1.Series{Name: series.Name(), Labels: otlpseries.Labels(stream.StreamRef)}, Unit: series.Unit()}
			for _, p := range points {
				appendPoint(row, p.At, p.Value)
			}

			if err := holdMessage(ctx, row); err != nil {
				return nil, err
			}

			rows = append(rows, row)
		}
	}
	return rows[:min(len(rows), limit)], nil
}

// compareStreams orders streams by metric name and then by ID.
func compareStreams(a, b monitor.ActiveStream) int {
	if c := strings.Compare(a.Name, b.Name); c != 0 {
		return c
	}
	return cmp.Compare(a.ID, b.ID)
}

// holdMessage reserves the memory of a part of a response.
func holdMessage(ctx context.Context, m proto.Message) error {
	// A point takes about five times its encoded size. The gateway decodes another copy, and encodes that as JSON.
	const copies = 16

	return membudget.Hold(ctx, copies*int64(proto.Size(m)))
}

func appendPoint(row *anomalyv1.SeriesPoints, unixNano int64, value float64) {
	row.Times, row.Values = append(row.Times, timestamppb.New(time.Unix(0, unixNano))), append(row.Values, value)
}
