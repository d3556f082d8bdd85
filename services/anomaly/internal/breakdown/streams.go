package breakdown

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/anomaly/detect"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	"github.com/triflow/triflow/services/anomaly/internal/otlpseries"
)

const millisecond = int64(time.Millisecond)

// readStreams returns one group for each stream that has the service and metric of an anomaly.
func (l *Localizer) readStreams(ctx context.Context, a *anomalyv1.Anomaly, series *anomalyv1.Series) (table, error) {
	found := l.selectSeries(ctx, a.GetServiceId(), series.GetName())
	if len(found) > maxGroups {
		return table{}, errTooManyGroups
	}

	own, ok := findSeries(found, series.GetLabels())
	if !ok {
		return table{}, errNoHistory
	}

	step, err := l.readStep(ctx, own, a.GetLastTime().AsTime())
	if err != nil {
		return table{}, err
	}

	before, during := periods(a, step)
	t := table{aggregation: aggregationOf(own), anomalous: attributesOf(own)}
	for _, s := range found {
		if aggregationOf(s) != t.aggregation || s.Stream.Unit != own.Stream.Unit {
			continue
		}
		// The first rate of the period needs the point before it.
		stored, err := l.store.ReadPoints(ctx, s.Stream, (before.after-step)/millisecond, during.until/millisecond)
		if err != nil {
			return table{}, err
		}
		if g, ok := groupOf(s, s.AppendPoints(nil, s.Stream.Samples(stored)), before, during); ok {
			t.groups = append(t.groups, g)
		}
	}

	for _, g := range t.groups {
		if g.before.points > 1 {
			return t, nil
		}
	}
	return table{}, errNoHistory
}

// findSeries returns the first series that has exactly the given labels.
func findSeries(all []otlpseries.Series, labels map[string]string) (otlpseries.Series, bool) {
	for _, s := range all {
		if maps.Equal(otlpseries.Labels(s.Stream), labels) {
			return s, true
		}
	}
	return otlpseries.Series{}, false
}

// selectSeries returns the named series of a service in a deterministic order.
func (l *Localizer) selectSeries(ctx context.Context, serviceID, name string) (found []otlpseries.Series) {
	for _, stream := range l.monitor.Streams(tenant.FromContext(ctx)) {
		if !strings.HasPrefix(name, stream.Name) || stream.Resource.Value().ServiceID != serviceID {
			continue
		}

		for _, s := range otlpseries.Of(stream.StreamRef) {
			if s.Name() == name {
				found = append(found, s)
			}
		}
	}
	slices.SortFunc(found, func(a, b otlpseries.Series) int { return cmp.Compare(a.Stream.ID, b.Stream.ID) })
	return found
}

// readStep returns the median interval between the latest points up to a time, in nanoseconds.
func (l *Localizer) readStep(ctx context.Context, s otlpseries.Series, until time.Time) (int64, error) {
	stored, err := l.store.ReadLatestPoints(ctx, s.Stream, 0, until.UnixMilli(), maxAnomalyPoints)
	if err != nil {
		return 0, err
	}
	var steps []int64
	points := s.AppendPoints(nil, s.Stream.Samples(stored))
	for i := 1; i < len(points); i++ {
		steps = append(steps, points[i].At-points[i-1].At)
	}
	if len(steps) == 0 {
		return 0, errNoHistory
	}
	slices.Sort(steps)
	return steps[len(steps)/2], nil
}

func aggregationOf(s otlpseries.Series) aggregation {
	if s.Measure == otlpseries.Rate {
		return sum
	}
	return mean
}

// groupOf summarizes the points of a series. It returns false for a rate that is unknown rather than
// zero during the anomaly, because its points have not arrived.
func groupOf(s otlpseries.Series, points []detect.Point, before, during period) (group, bool) {
	g := group{attributes: attributesOf(s)}
	isRate := aggregationOf(s) == sum
	for _, p := range points {
		if isRate || p.Weight == 0 {
			p.Weight = 1
		}
		if before.contains(p.At) {
			g.before.add(p.Value, p.Weight)
		} else if during.contains(p.At) {
			g.during.add(p.Value, p.Weight)
		}
	}

	if g.during.points > 0 {
		return g, true
	}
	return g, !isRate && g.before.points > 0
}

// attributesOf returns the attributes of the points and of the resource.
func attributesOf(s otlpseries.Series) map[string]string {
	attributes := otlpseries.Labels(s.Stream)
	delete(attributes, "resource_id")

	for name, value := range s.Stream.ResourceAttributes() {
		if _, ok := attributes[name]; !ok && !isInstanceDetail(name) {
			attributes[name] = value
		}
	}
	return attributes
}

// isInstanceDetail reports whether a resource attribute usually repeats the identity of the instance
// or host, so that it would only add ties.
func isInstanceDetail(name string) bool {
	switch name {
	case "container.id", "host.id", "host.ip", "host.mac", "k8s.pod.ip", "k8s.pod.start_time", "process.parent_pid":
		return true
	}
	return strings.HasPrefix(name, "k8s.") && strings.HasSuffix(name, ".uid")
}
