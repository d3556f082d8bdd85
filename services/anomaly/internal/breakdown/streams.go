package breakdown

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"strings"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	"github.com/triflow/triflow/services/anomaly/internal/meter"
)

// streamSeries is one of the series of an OTLP stream.
type streamSeries struct {
	stream *meter.Stream
	series *meter.Series
}

// readStreams returns one group for each stream that has the service and metric of an anomaly.
func readStreams(all iter.Seq[*meter.Stream], a *anomalyv1.Anomaly, series *anomalyv1.Series) (table, error) {
	found := selectSeries(all, a.GetServiceId(), series.GetName())
	if len(found) > maxGroups {
		return table{}, errTooManyGroups
	}
	i := slices.IndexFunc(found, func(s streamSeries) bool { return maps.Equal(s.stream.Labels(), series.GetLabels()) })
	if i < 0 {
		return table{}, errNoHistory
	}
	own := found[i]
	step, ok := own.step()
	if !ok {
		return table{}, errNoHistory
	}
	before, during := periods(a, step)
	t := table{aggregation: own.aggregation(), anomalous: own.attributes()}
	for _, s := range found {
		if s.aggregation() == t.aggregation && s.stream.Unit == own.stream.Unit {
			if g, ok := s.group(before, during); ok {
				t.groups = append(t.groups, g)
			}
		}
	}
	if !slices.ContainsFunc(t.groups, func(g group) bool { return g.before.points > 1 }) {
		return table{}, errNoHistory
	}
	return t, nil
}

// selectSeries returns the named series of a service in a deterministic order.
func selectSeries(all iter.Seq[*meter.Stream], serviceID, name string) (found []streamSeries) {
	for s := range all {
		for i := range s.Series {
			if s.Series[i].Name == name && s.Resource.Entities.GetServiceId() == serviceID {
				found = append(found, streamSeries{s, &s.Series[i]})
			}
		}
	}
	slices.SortFunc(found, func(a, b streamSeries) int { return cmp.Compare(a.stream.ID, b.stream.ID) })
	return found
}

// step returns the median interval between points in nanoseconds, or false if there is none.
func (s streamSeries) step() (int64, bool) {
	var steps []int64
	samples := s.series.Since(0)
	for i := 1; i < len(samples); i++ {
		steps = append(steps, samples[i].At-samples[i-1].At)
	}
	if len(steps) == 0 {
		return 0, false
	}
	slices.Sort(steps)
	return steps[len(steps)/2], true
}

func (s streamSeries) aggregation() aggregation {
	if m := s.stream; m.Type == meter.Sum && (m.Monotonic || m.Delta) || s.series.Name == m.Name+".rate" {
		return sum
	}
	return mean
}

// group summarizes the series. It returns false for a rate that is unknown rather than zero in
// either period, because its points have not arrived or are no longer retained.
func (s streamSeries) group(before, during period) (group, bool) {
	g, isRate := group{attributes: s.attributes()}, s.aggregation() == sum
	for _, p := range s.series.Since(before.after) {
		if isRate || p.Weight == 0 {
			p.Weight = 1
		}
		if before.contains(p.At) {
			g.before.add(p.Value, p.Weight)
		} else if during.contains(p.At) {
			g.during.add(p.Value, p.Weight)
		}
	}
	if !isRate {
		return g, g.before.points+g.during.points > 0
	}
	// The first point of a counter and its resets may have no rate.
	complete := uint64(s.series.Len())+1+s.stream.Stats.Resets >= s.stream.Stats.Finite
	return g, g.during.points > 0 && (g.before.points > 0 || complete)
}

// attributes returns the attributes of the points and of the resource.
func (s streamSeries) attributes() map[string]string {
	attributes := s.stream.Labels()
	delete(attributes, "resource_id")
	for name, value := range s.stream.Resource.Attributes {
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
