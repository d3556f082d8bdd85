package rca

import (
	"maps"
	"slices"

	"github.com/triflow/triflow/pkg/cause/explain"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/meter"
)

const (
	// maxHealthyShare is the part of the rise in the worst instance up to which another instance is healthy.
	maxHealthyShare = 0.2
	// minComparedRequests is the number of requests from which an instance shows whether it has the harm.
	minComparedRequests = 10
)

// addInstances says in the fact of a signal which replicas and versions have its harm. Package diff does that for spans.
func (c *collector) addInstances(f *fact.Fact, s *signal) {
	rises := s.risesByInstance(c.Scene)
	if len(rises) < 2 {
		return
	}

	worst := slices.Max(slices.Collect(maps.Values(rises)))

	var harmed, healthyVersions []string

	for _, i := range explain.InstancesOf(c.Scene, s.Entity) {
		switch rise, isMeasured := rises[i.ID]; {
		case !isMeasured:
		case rise > maxHealthyShare*worst:
			harmed = append(harmed, i.ID)
			f.Versions = appendNew(f.Versions, i.Version)
		case 2*min(i.Seen.End, s.Range.End).Sub(max(i.Seen.Start, s.Range.Start)) > s.Range.Duration():
			healthyVersions = append(healthyVersions, i.Version)
		}
	}

	switch {
	case len(healthyVersions) == 0:
	case len(f.Versions) == 1 && !slices.Contains(healthyVersions, f.Versions[0]):
		f.Confined = f.Entity
		f.Version = f.Versions[0]
	case len(harmed) == 1:
		f.Confined = f.Entity
		f.Replica = harmed[0]
	}
}

// risesByInstance returns how much worse than usual each instance is during s. It omits the warm-up of new instances.
func (s *signal) risesByInstance(snapshot *evidence.Snapshot) map[string]float64 {
	rises := map[string]float64{}

	for _, i := range explain.InstancesOf(snapshot, s.Entity) {
		period := s.Range
		if i.Seen.Start.Sub(period.Start) > -baseline.WarmUp && s.harms[0].Kind != harm.Failed {
			period.Start = max(period.Start, i.Seen.Start.Add(baseline.WarmUp))
		}

		if level, ok := s.levelOf(snapshot, i.ID, period); ok {
			rises[i.ID] = (level - s.before) / (s.during - s.before)
		}
	}

	return rises
}

// levelOf returns the value that the quantity of s has in one instance.
func (s *signal) levelOf(snapshot *evidence.Snapshot, instance string, period evidence.Range) (level float64, ok bool) {
	switch {
	case s.Peer != "", s.during == s.before:
		return 0, false
	case s.gauge != nil:
		return s.gauge.LevelOf(instance, period)
	}

	sums := meter.Total(snapshot, s.Entity, instance, period)
	if s.harms[0].Kind == harm.Slow {
		return (sums.Seconds + sums.FailedSeconds) / sums.Requests, sums.Requests >= minComparedRequests
	}

	return sums.Failed / sums.Requests, sums.Requests >= minComparedRequests
}

func appendNew(ids []string, id string) []string {
	if id == "" || slices.Contains(ids, id) {
		return ids
	}

	return append(ids, id)
}
