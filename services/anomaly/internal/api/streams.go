package api

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/rpc/pagination"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	"github.com/triflow/triflow/services/anomaly/internal/meter"
)

const truncationWarning = "the range may be truncated: this endpoint holds only the latest points of active streams " +
	"(--anomaly-stream-points); query /prometheus/api/v1/query_range for the full history"

func (s *server) QueryMetrics(ctx context.Context, in *anomalyv1.QueryMetricsRequest) (*anomalyv1.QueryMetricsResponse, error) {
	var violations rpc.Violations
	q := metricQuery{name: in.GetName(), service: in.GetService()}
	q.from, q.to = parseRange(&violations, in.GetStartTime(), in.GetEndTime())
	var err error
	q.limit, err = pagination.Size(in.GetPageSize(), defaultPage, maxPage)
	violations.Check("page_size", err)
	cursor, err := pagination.Decode(in, in.GetPageToken())
	if err == nil {
		q.after, err = parseCursor(cursor)
	}
	violations.Check("page_token", err)
	if err := violations.Err(); err != nil {
		return nil, err
	}
	out := &anomalyv1.QueryMetricsResponse{}
	s.monitor.ViewStreams(tenant.FromContext(ctx), func(streams iter.Seq[*meter.Stream]) {
		var found []*meter.Stream
		found, cursor = q.page(streams)
		for _, m := range found {
			out.Streams = append(out.Streams, q.row(m))
		}
		if q.mayBeIncomplete(found) {
			out.Warnings = []string{truncationWarning}
		}
	})
	out.NextPageToken = pagination.Encode(in, cursor)
	return out, nil
}

// metricQuery selects OTLP streams. Zero-valued filters match everything.
type metricQuery struct {
	name, service string
	from, to      time.Time
	limit         int
	after         streamCursor
}

// streamCursor orders streams by name and then by creation.
type streamCursor struct {
	name  string
	order uint64 // starts at 1
}

func cursorOf(s *meter.Stream) streamCursor { return streamCursor{s.Name, s.Order} }

func (c streamCursor) compare(q streamCursor) int {
	return cmp.Or(strings.Compare(c.name, q.name), cmp.Compare(c.order, q.order))
}

// String encodes the cursor.
func (c streamCursor) String() string { return strconv.FormatUint(c.order, 10) + " " + c.name }

func parseCursor(cursor string) (streamCursor, error) {
	if cursor == "" {
		return streamCursor{}, nil
	}
	order, name, found := strings.Cut(cursor, " ")
	n, err := strconv.ParseUint(order, 10, 64)
	if err != nil || !found {
		return streamCursor{}, pagination.ErrInvalidToken
	}
	return streamCursor{name, n}, nil
}

// page returns a page of streams and the next cursor, which is empty on the last page.
func (q metricQuery) page(streams iter.Seq[*meter.Stream]) (found []*meter.Stream, next string) {
	for m := range streams {
		if (q.name == "" || m.Name == q.name) && entity.MatchService(q.service, m.Resource.Entities.GetServiceId()) && cursorOf(m).compare(q.after) > 0 {
			found = append(found, m)
		}
	}
	slices.SortFunc(found, func(a, b *meter.Stream) int { return cursorOf(a).compare(cursorOf(b)) })
	if len(found) > q.limit {
		found = found[:q.limit]
		next = cursorOf(found[q.limit-1]).String()
	}
	return found, next
}

func (q metricQuery) truncates(m *meter.Stream) bool {
	return m.LastEvicted() != 0 && !q.from.After(time.Unix(0, m.LastEvicted()))
}

// mayBeIncomplete reports whether the metric store may have more points in the range. Expiry and
// restarts remove points without a record, so this includes any explicit range that is not covered.
func (q metricQuery) mayBeIncomplete(found []*meter.Stream) bool {
	if q.from.IsZero() && q.to.IsZero() {
		return slices.ContainsFunc(found, q.truncates)
	}
	return len(found) == 0 || slices.ContainsFunc(found, func(m *meter.Stream) bool {
		return q.from.Before(time.Unix(0, m.Points()[0].At))
	})
}

func (q metricQuery) row(m *meter.Stream) *anomalyv1.MetricStream {
	out := &anomalyv1.MetricStream{
		Name: m.Name, Labels: m.Labels(), Scope: m.Scope, Unit: m.Unit, Monotonic: m.Monotonic,
		Type: metricTypes[m.Type], Temporality: temporality(m), Stats: streamStats(m),
		Resource: m.Resource.Attributes, Entities: m.Resource.Entities, Truncated: q.truncates(m),
	}
	for _, p := range m.Points() {
		at := time.Unix(0, p.At)
		if (q.from.IsZero() || !at.Before(q.from)) && (q.to.IsZero() || at.Before(q.to)) {
			out.Points = append(out.Points, metricPoint(m.Identity, p))
		}
	}
	return out
}

var metricTypes = [...]anomalyv1.MetricType{
	meter.Gauge:                anomalyv1.MetricType_METRIC_TYPE_GAUGE,
	meter.Sum:                  anomalyv1.MetricType_METRIC_TYPE_SUM,
	meter.Histogram:            anomalyv1.MetricType_METRIC_TYPE_HISTOGRAM,
	meter.ExponentialHistogram: anomalyv1.MetricType_METRIC_TYPE_EXPONENTIAL_HISTOGRAM,
	meter.Summary:              anomalyv1.MetricType_METRIC_TYPE_SUMMARY,
}

func temporality(m *meter.Stream) anomalyv1.Temporality {
	switch {
	case m.Type == meter.Gauge:
		return anomalyv1.Temporality_TEMPORALITY_UNSPECIFIED
	case m.Delta:
		return anomalyv1.Temporality_TEMPORALITY_DELTA
	}
	return anomalyv1.Temporality_TEMPORALITY_CUMULATIVE
}

func streamStats(m *meter.Stream) *anomalyv1.StreamStats {
	f := m.Stats
	out := &anomalyv1.StreamStats{
		FiniteCount: f.Finite, NonFiniteCount: f.NonFinite, Gaps: f.Gaps, Resets: f.Resets, Duplicates: f.Duplicates, Late: f.Late,
	}
	if f.Finite > 0 && m.IsNumeric() {
		out.FiniteMean = &f.Mean
	}
	for q, field := range map[float64]**float64{0.5: &out.P50, 0.9: &out.P90, 0.99: &out.P99} {
		if v, ok := m.Quantile(q); ok {
			*field = &v
		}
	}
	return out
}

func metricPoint(identity meter.Identity, p meter.Point) *anomalyv1.MetricPoint {
	out := &anomalyv1.MetricPoint{Time: timestamppb.New(time.Unix(0, p.At)), Marks: marks(p)}
	if p.Start != 0 {
		out.StartTime = timestamppb.New(time.Unix(0, p.Start))
	}
	switch {
	case p.Gap:
	case !identity.IsNumeric():
		out.Count = &p.Count
		if p.HasSum {
			out.Sum = &p.Sum
		}
	case p.Number.IsInt:
		out.Value = &anomalyv1.MetricPoint_AsInt{AsInt: p.Number.Int}
	default:
		out.Value = &anomalyv1.MetricPoint_AsDouble{AsDouble: p.Number.Double}
	}
	if p.HasDelta {
		out.DeltaCount = &p.DeltaCount
	}
	if p.HasDeltaSum {
		out.DeltaSum = &p.DeltaSum
	}
	return out
}

func marks(p meter.Point) (out []anomalyv1.PointMark) {
	for _, m := range []struct {
		set  bool
		mark anomalyv1.PointMark
	}{
		{p.Gap, anomalyv1.PointMark_POINT_MARK_GAP},
		{p.NonFinite, anomalyv1.PointMark_POINT_MARK_NON_FINITE},
		{p.First, anomalyv1.PointMark_POINT_MARK_FIRST},
		{p.Reset, anomalyv1.PointMark_POINT_MARK_RESET},
	} {
		if m.set {
			out = append(out, m.mark)
		}
	}
	return out
}
