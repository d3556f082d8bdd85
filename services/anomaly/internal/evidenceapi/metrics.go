package evidenceapi

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

const (
	// minHistoryPoints is the history from which no earlier period of an OTLP stream is read: an hour at the default interval.
	minHistoryPoints = 60
	// maxHistoryPoints limits the history of an OTLP stream. It is 6 minutes at an interval of 1 s.
	maxHistoryPoints = 360
)

func (r *reader) readMetrics(ctx context.Context) error {
	// A bad state need not have an anomaly, so other metrics must not displace the state metrics.
	hasMoreStates, err := r.readStreams(ctx, r.stateSelector(ctx))
	if err != nil {
		return err
	}

	hasMoreOthers, err := r.readStreams(ctx, r.streamSelector(ctx))
	if err != nil {
		return err
	}

	if hasMoreStates || hasMoreOthers {
		warning := fmt.Sprintf("Only %d metric series were read, beginning with those of the affected services and those with anomalies.", maxStreams)
		r.out.Warnings = append(r.out.Warnings, warning)
	}

	r.out.Series = slices.DeleteFunc(r.out.Series, func(s *evidencev1.Series) bool { return len(s.GetTimes()) == 0 })
	if r.in.GetOmitTelemetryRates() {
		return nil
	}

	return r.readFamilies(ctx, entity.Metrics, itemsFamily(entity.Metrics))
}

// readStreams adds up to maxStreams of the selected streams that the response does not have yet, and reports
// whether there are more. It then prefers the streams of the requested and the anomalous services.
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
	q.OmitBuckets = q.End <= r.in.GetQuantilesAfter()
	q.OmitConstant = r.in.GetOmitConstant()

	streams, truncated, err := r.store.ReadStreams(ctx, q)
	if err != nil {
		return false, err
	}

	// A selector with priorities visits many streams several times, and most reads do not need it.
	if truncated {
		if q.Matchers, err = r.byPriority(ctx, s); err != nil {
			return false, err
		}
		if streams, _, err = r.store.ReadStreams(ctx, q); err != nil {
			return false, err
		}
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

// readMetricHistory reads increasingly long periods backward, each only for the streams that still lack points, and skips time
// without any metrics. Streams that ended before the first period are omitted.
func (r *reader) readMetricHistory(ctx context.Context, q metricstore.StreamQuery, items []metricstore.DerivedSeries, byID map[uint64]*evidencev1.Series) error {
	points := map[uint64]int{}

	for _, length := range []time.Duration{evidence.History, time.Hour, 5 * time.Hour, 24 * time.Hour} {
		if q.End = r.lastWindow(ctx, items, q.Start); q.End == 0 {
			break
		}

		q.Start = q.End - length.Milliseconds()
		q.OmitBuckets = q.End <= r.in.GetQuantilesAfter()

		streams, _, err := r.store.ReadStreams(ctx, q)
		if err != nil {
			return err
		}

		for _, s := range streams {
			r.prepend(byID, &s, maxHistoryPoints-points[s.ID])
			points[s.ID] += len(s.Times)
		}

		lacking, names := map[uint64]bool{}, map[string]bool{}

		for id, s := range byID {
			if !mayPrecede(s, q.Start) {
				continue
			}

			if points[id] >= minHistoryPoints {
				s.InitialTotal = nil // its history is truncated
				continue
			}

			lacking[id] = true

			// A federated histogram is stored as three metrics.
			for _, suffix := range []string{"", "_bucket", "_count", "_sum"} {
				names[s.GetName()+suffix] = true
			}
		}

		if len(lacking) == 0 {
			break
		}

		q.Keep = func(id uint64) bool { return lacking[id] }
		q.Matchers = selector{{r.store.OnlyMetrics(ctx, slices.Collect(maps.Keys(names)))}}
	}

	alignStarts(byID, points)

	return nil
}

// mayPrecede reports whether a stream may have points before a time from which all its points are known. Otherwise it began
// after that time, as the streams of a new instance do.
func mayPrecede(s *evidencev1.Series, known int64) bool {
	const maxMissedPoints = 10

	times := s.GetTimes()
	if len(times) < 2 {
		return true
	}

	meanInterval := (times[len(times)-1] - times[0]) / int64(len(times)-1)

	return times[0]-known <= maxMissedPoints*meanInterval
}

// alignStarts limits the history of each metric of an instance to the time that all its streams cover.
// A rare route has its points further apart, and would otherwise be the whole baseline of their sum.
func alignStarts(byID map[uint64]*evidencev1.Series, points map[uint64]int) {
	key := func(s *evidencev1.Series) [3]string {
		return [3]string{s.GetResource().GetServiceId(), s.GetResource().GetInstance(), s.GetName()}
	}
	starts := map[[3]string]int64{}
	for id, s := range byID {
		if points[id] >= minHistoryPoints {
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
