package api

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/common/model"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/rpc/pagination"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	"github.com/triflow/triflow/services/anomaly/internal/monitor"
	"github.com/triflow/triflow/services/anomaly/internal/otlpseries"
)

const inactiveWarning = "this endpoint lists only active streams; query /prometheus/api/v1/query_range for the others"

const truncationWarning = "the range is truncated: this endpoint returns only the latest points of a stream; " +
	"query /prometheus/api/v1/query_range for the full history"

func (s *server) QueryMetrics(ctx context.Context, in *anomalyv1.QueryMetricsRequest) (*anomalyv1.QueryMetricsResponse, error) {
	var violations rpc.Violations
	from, to := parseRange(&violations, in.GetStartTime(), in.GetEndTime())
	size, cursor := pagination.Parse(&violations, in, defaultPage, maxPage)
	after, err := parseCursor(cursor)
	violations.Check("page_token", err)
	if err := violations.Err(); err != nil {
		return nil, err
	}

	q := newStreamQuery(in.GetService(), from, to)
	streams, next := page(s.streams(ctx, q, func(name string) bool { return in.GetName() == "" || name == in.GetName() }), after, size)
	out := &anomalyv1.QueryMetricsResponse{NextPageToken: pagination.Encode(in, next)}
	if len(streams) == 0 && !(from.IsZero() && to.IsZero()) {
		out.Warnings = []string{inactiveWarning}
	}

	for _, stream := range streams {
		stored, err := s.readStream(ctx, stream, q)
		if err != nil {
			return nil, toStatus(err)
		}

		converted := metricStream(stream.StreamRef, stored)
		if err := holdMessage(ctx, converted); err != nil {
			return nil, err
		}

		out.Streams = append(out.Streams, converted)
		if stored.truncated {
			out.Warnings = []string{truncationWarning}
		}
	}
	return out, nil
}

// streamQuery selects the OTLP streams of a service, which may be empty, and their points in
// (after, until] in Unix milliseconds.
type streamQuery struct {
	service      string
	after, until int64
}

// newStreamQuery selects [from, to). A zero time is no bound.
func newStreamQuery(service string, from, to time.Time) streamQuery {
	q := streamQuery{service, justBefore(from) / int64(time.Millisecond), math.MaxInt64}
	if !to.IsZero() {
		q.until = justBefore(to) / int64(time.Millisecond)
	}
	return q
}

// streams returns the active streams that match q and whose metric name is accepted.
func (s *server) streams(ctx context.Context, q streamQuery, accept func(name string) bool) []monitor.ActiveStream {
	var matching []monitor.ActiveStream
	for _, stream := range s.monitor.Streams(tenant.FromContext(ctx)) {
		if accept(stream.Name) && entity.MatchService(q.service, stream.Resource.Value().ServiceID) {
			matching = append(matching, stream)
		}
	}
	return matching
}

// storedPoints holds the selected points of a stream, preceded by those that their increases need.
type storedPoints struct {
	points    []metricstore.Point
	after     int64 // the selected points are after this time in Unix milliseconds
	truncated bool
}

// readStream returns the latest points that q selects.
func (s *server) readStream(ctx context.Context, stream monitor.ActiveStream, q streamQuery) (storedPoints, error) {
	limit, start := s.monitor.HistoryPoints(), stream.First-1
	if q.after > 0 {
		start = min(start, q.after)
	}
	// The additional point is the predecessor of the first selected one.
	points, err := s.store.ReadLatestPoints(ctx, stream.StreamRef, start, min(q.until, stream.Last), limit+1)
	out := storedPoints{points: points, after: q.after}
	if len(points) > limit && points[0].Time > q.after {
		out.after = points[0].Time
		out.truncated = true
	}
	return out, err
}

// streamCursor orders streams by name and then by creation.
type streamCursor struct {
	name  string
	order uint64 // starts at 1
}

func cursorOf(s monitor.ActiveStream) streamCursor { return streamCursor{s.Name, s.Order} }

func (c streamCursor) compare(q streamCursor) int {
	if order := strings.Compare(c.name, q.name); order != 0 {
		return order
	}
	return cmp.Compare(c.order, q.order)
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
func page(streams []monitor.ActiveStream, after streamCursor, size int) (found []monitor.ActiveStream, next string) {
	for _, s := range streams {
		if cursorOf(s).compare(after) > 0 {
			found = append(found, s)
		}
	}
	slices.SortFunc(found, func(a, b monitor.ActiveStream) int { return cursorOf(a).compare(cursorOf(b)) })

	if len(found) > size {
		found = found[:size]
		next = cursorOf(found[size-1]).String()
	}
	return found, next
}

var metricTypes = map[otlp.MetricKind]anomalyv1.MetricType{
	otlp.MetricGauge:       anomalyv1.MetricType_METRIC_TYPE_GAUGE,
	otlp.MetricSum:         anomalyv1.MetricType_METRIC_TYPE_SUM,
	otlp.MetricHistogram:   anomalyv1.MetricType_METRIC_TYPE_HISTOGRAM,
	otlp.MetricExponential: anomalyv1.MetricType_METRIC_TYPE_EXPONENTIAL_HISTOGRAM,
	otlp.MetricSummary:     anomalyv1.MetricType_METRIC_TYPE_SUMMARY,
}

func metricStream(ref *metricstore.StreamRef, stored storedPoints) *anomalyv1.MetricStream {
	out := &anomalyv1.MetricStream{
		Name: ref.Name, Labels: otlpseries.Labels(ref), Scope: ref.Scope(), Unit: ref.Unit,
		Type: metricTypes[ref.Kind], Monotonic: ref.Type == model.MetricTypeCounter,
		Resource: ref.ResourceAttributes(), Entities: otlpseries.Entities(ref), Truncated: stored.truncated,
	}
	if ref.Delta {
		out.Temporality = anomalyv1.Temporality_TEMPORALITY_DELTA
	} else if ref.Kind != otlp.MetricGauge {
		out.Temporality = anomalyv1.Temporality_TEMPORALITY_CUMULATIVE
	}

	out.Points, out.Stats = metricPoints(ref, stored)
	return out
}
