package breakdown

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/spanseries"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	"github.com/triflow/triflow/services/anomaly/internal/derive"
)

const windowNanos = int64(eventtime.Step)

// quantity is a statistic of the requests of a service.
type quantity struct {
	name, unit  string
	aggregation aggregation
}

// spanQuantity returns the quantity that is closest to a derived series. Edge and self time series
// have no attributes of their own, and quantiles cannot be added.
func spanQuantity(series string) (quantity, bool) {
	switch series {
	case derive.ServiceRate, derive.EdgeRate, derive.EdgeFanout:
		return quantity{"request rate", "{request}/s", sum}, true
	case derive.ServiceErrors, derive.ServiceOwnError, derive.EdgeErrors:
		return quantity{"error ratio", "1", proportion}, true
	case derive.ServiceLatency, derive.ServiceSelfTime, derive.EdgeLatency:
		return quantity{"mean request duration", "s", mean}, true
	}
	return quantity{}, false
}

func (l *Localizer) readSpans(ctx context.Context, a *anomalyv1.Anomaly, q quantity) (measure, error) {
	m := measure{name: q.name + " of " + entity.ServiceName(a.GetServiceId()), unit: q.unit}
	before, during := periods(a, windowNanos)
	for _, name := range []string{spanseries.Spans, spanseries.InstanceRequests} {
		stored, err := l.store.ReadIncrements(ctx, metricstore.IncrementQuery{
			Matchers: [][]*labels.Matcher{requestSelector(name, a.GetServiceId(), q)},
			Start:    time.Unix(0, before.after), End: time.Unix(0, during.until), Step: eventtime.Step,
		})
		if err != nil {
			return m, err
		}

		t, err := spanTable(stored, q.aggregation, before, during)
		if err != nil {
			return m, err
		}

		m.tables = append(m.tables, t)
	}
	return m, nil
}

func requestSelector(metric, serviceID string, q quantity) []*labels.Matcher {
	selector := []*labels.Matcher{
		labels.MustNewMatcher(labels.MatchEqual, "__name__", metric),
		labels.MustNewMatcher(labels.MatchEqual, spanseries.Service, serviceID),
		labels.MustNewMatcher(labels.MatchRegexp, spanseries.SpanKind, "|SPAN_KIND_SERVER|SPAN_KIND_CONSUMER"),
		labels.MustNewMatcher(labels.MatchEqual, spanseries.Auxiliary, ""),
	}
	if q.aggregation != sum {
		selector = append(selector, labels.MustNewMatcher(labels.MatchEqual, spanseries.Excluded, ""))
	}
	if q.aggregation == mean {
		selector = append(selector, labels.MustNewMatcher(labels.MatchEqual, spanseries.LongRunning, ""))
	}
	return selector
}

func spanTable(stored []*anomalyv1.IncrementSeries, agg aggregation, before, during period) (table, error) {
	t, first := table{aggregation: agg}, during.until
	byGroup := map[string][]*anomalyv1.IncrementSeries{}
	for _, s := range stored {
		k := labels.FromMap(spanAttributes(s)).String()
		byGroup[k] = append(byGroup[k], s)
		first = min(first, s.GetIncrements()[0].GetTime()*int64(time.Millisecond))
	}

	switch {
	case len(byGroup) == 0:
		return t, errNoRequests
	case len(byGroup) > maxGroups:
		return t, errTooManyGroups
	case first > before.until:
		return t, errNoHistory
	}

	before.after = first - 1 // the service may not have existed earlier
	for _, k := range slices.Sorted(maps.Keys(byGroup)) {
		var ws spanseries.Windows
		for _, s := range byGroup[k] {
			ws.Add(s)
		}

		t.groups = append(t.groups, group{spanAttributes(byGroup[k][0]), summarize(ws, agg, before), summarize(ws, agg, during)})
	}
	return t, nil
}

func spanAttributes(s *anomalyv1.IncrementSeries) map[string]string {
	l := s.GetLabels()
	return map[string]string{
		"span.name": l[spanseries.SpanName], "service.version": l[spanseries.Version], "service.instance.id": l[spanseries.Instance],
		"host.name": l[spanseries.Host], "cloud.availability_zone": l[spanseries.Zone],
	}
}

func summarize(ws spanseries.Windows, agg aggregation, p period) (s summary) {
	measure := [...]spanseries.Measure{sum: spanseries.Rate, mean: spanseries.Mean, proportion: spanseries.ErrorRatio}[agg]
	for at := (p.after/windowNanos + 1) * windowNanos; at <= p.until; at += windowNanos {
		totals := ws.At(at / millisecond)
		if value, count := measure(&totals); agg == sum {
			s.add(value, 1)
		} else if count > 0 {
			s.add(value, count)
		}
	}
	return s
}
