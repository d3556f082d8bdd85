package evidenceapi

import (
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

// historyPoints is the history of an OTLP stream: 6 minutes at 1 s, or 30 hours at 5 minutes.
const historyPoints = 360

func (r *reader) readMetrics(ctx context.Context) error {
	others, anomalyIDs, err := r.streamSelector(ctx)
	if err != nil {
		return err
	}

	// A bad state need not have an anomaly, so other metrics must not displace the state metrics.
	for _, s := range []selector{r.stateSelector(ctx), others} {
		truncated, err := r.readStreams(ctx, s)
		if err != nil {
			return err
		}

		if truncated {
			warning := fmt.Sprintf("Only %d metric series were read, beginning with those of the affected services and those with anomalies.", maxStreams)
			r.reportLimit(warning, slices.Concat(r.in.GetServices(), anomalyIDs))
		}
	}

	r.out.Series = slices.DeleteFunc(r.out.Series, func(s *evidencev1.Series) bool { return len(s.GetTimes()) == 0 })
	if r.in.GetOmitTelemetryRates() {
		return nil
	}

	return r.readFamilies(ctx, entity.Metrics, itemsFamily(entity.Metrics))
}

// readStreams adds up to maxStreams of the selected streams that the response does not have yet, and reports
// whether there are more.
func (r *reader) readStreams(ctx context.Context, s selector) (truncated bool, err error) {
	if len(s) == 0 {
		return false, nil
	}

	isRead := map[uint64]bool{}
	for _, series := range r.out.GetSeries() {
		isRead[series.GetId()] = true
	}

	q := metricstore.StreamQuery{Start: r.start, End: r.end, Matchers: s, Limit: maxStreams}
	q.Keep = func(id uint64) bool { return !isRead[id] }

	streams, truncated, err := r.store.ReadStreams(ctx, q)
	if err != nil {
		return false, err
	}

	byID := map[uint64]*evidencev1.Series{}
	for i := range streams {
		r.prepend(byID, &streams[i], len(streams[i].Times))
	}

	if r.history {
		err = r.store.ViewDerived(ctx, itemsSelector(entity.Metrics), func(items []metricstore.DerivedSeries) error {
			return r.readMetricHistory(ctx, q, items, byID)
		})
	}
	return truncated, err
}

// readMetricHistory reads increasingly long periods backward, each only for the streams that still
// lack points, and skips time without any metrics. Streams that ended before the first period are
// omitted.
func (r *reader) readMetricHistory(ctx context.Context, q metricstore.StreamQuery, items []metricstore.DerivedSeries, byID map[uint64]*evidencev1.Series) error {
	points := map[uint64]int{}
	isNew := q.Keep
	for i, length := range []time.Duration{10 * time.Minute, time.Hour, 5 * time.Hour, 24 * time.Hour} {
		q.End = r.lastWindow(ctx, items, q.Start)
		if q.End == 0 {
			break
		}

		q.Start = q.End - length.Milliseconds()
		q.Keep = func(id uint64) bool {
			if i == 0 {
				return isNew(id)
			}
			return byID[id] != nil && points[id] < historyPoints
		}

		streams, _, err := r.store.ReadStreams(ctx, q)
		if err != nil {
			return err
		}

		for _, s := range streams {
			r.prepend(byID, &s, historyPoints-points[s.ID])
			points[s.ID] += len(s.Times)
		}
	}
	alignStarts(byID, points)
	return nil
}

// alignStarts limits the history of each metric of an instance to the time that all its streams cover.
// A rare route has its points further apart, and would otherwise be the whole baseline of their sum.
func alignStarts(byID map[uint64]*evidencev1.Series, points map[uint64]int) {
	key := func(s *evidencev1.Series) [3]string {
		return [3]string{s.GetResource().GetServiceId(), s.GetResource().GetInstance(), s.GetName()}
	}
	starts := map[[3]string]int64{}
	for id, s := range byID {
		if points[id] >= historyPoints {
			starts[key(s)] = max(starts[key(s)], s.GetTimes()[0])
		}
	}

	for _, s := range byID {
		n, _ := slices.BinarySearch(s.GetTimes(), starts[key(s)])
		if n > 0 {
			s.InitialTotal = nil
		}

		s.Times = s.GetTimes()[n:]
		for _, column := range []*[]float64{&s.Values, &s.Counts, &s.P50, &s.P90} {
			*column = (*column)[min(n, len(*column)):]
		}
	}
}

// prepend inserts the last n points of a stream at the start of its series in the response.
func (r *reader) prepend(byID map[uint64]*evidencev1.Series, s *metricstore.Stream, n int) {
	out := byID[s.ID]
	if out == nil {
		owner := *s.Resource
		if owner.Dependency == entity.Queue {
			owner = owner.WithTopic(s.Attributes["topic"])
		}

		out = &evidencev1.Series{Id: s.ID, Resource: resourceOf(&owner).proto(), Name: s.Name, Unit: s.Unit, Attributes: s.Attributes, Rate: s.Rate}
		byID[s.ID], r.out.Series = out, append(r.out.Series, out)
	}

	out.InitialTotal = nil
	if s.Rate && n >= len(s.Times) {
		out.InitialTotal = proto.Float64(s.InitialTotal)
	}

	out.Times, out.Values = prependLast(out.Times, s.Times, n), prependLast(out.Values, s.Values, n)
	out.Counts = prependLast(out.Counts, s.Counts, n)
	out.P50 = prependLast(out.P50, s.P50, n)
	out.P90 = prependLast(out.P90, s.P90, n)
}

func prependLast[T any](dst, earlier []T, n int) []T {
	return slices.Concat(earlier[max(0, len(earlier)-n):], dst)
}
