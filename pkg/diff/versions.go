package diff

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/identity"
	"github.com/triflow/triflow/pkg/otlp/semantics"
)

const (
	// maxHealthyRise is the part of the rise in the worst replica up to which another replica is healthy. It is a guess.
	maxHealthyRise = 0.2
	// minControlShare is the part of the period in which a healthy replica must have run.
	minControlShare = 0.5
)

// requestMetric identifies the series that measure the failures or the latency of the requests to an entity.
type requestMetric struct {
	entity *identity.Entity
	class  semantics.Class
	name   string
}

// compareMeasuredReplicas reports which replicas and versions have the harm that a request metric shows. A new replica has no
// baseline of its own, so each replica is compared with the baseline of all.
func (c *comparison) compareMeasuredReplicas() {
	var keys []requestMetric

	harms := map[requestMetric][]*Metric{}
	// A series of failures is absent from a healthy replica, which has only the other series of the same metric.
	measured := map[requestMetric]map[string]bool{}

	for i := range c.Metrics {
		m := &c.Metrics[i]

		e := c.table.Sender(m.Service, m.Replica)
		if e.IsTraced || len(e.Replicas) < 2 || m.Meaning.Client || !c.includes(e) {
			continue
		}

		if name := (requestMetric{entity: e, name: m.Name}); slices.ContainsFunc(m.Times, c.Period.Contains) {
			if measured[name] == nil {
				measured[name] = map[string]bool{}
			}

			measured[name][m.Replica] = true
		}

		key := requestMetric{entity: e, class: m.Meaning.Class, name: m.Name}
		if countsFailures(m) {
			key.class = semantics.Errors
		} else if key.class != semantics.Latency || m.IsRate {
			continue
		}

		if harms[key] == nil {
			keys = append(keys, key)
		}

		harms[key] = append(harms[key], m)
	}

	for _, key := range keys {
		c.reportMeasuredReplicas(key, c.risesOf(key, harms[key], measured[requestMetric{entity: key.entity, name: key.name}]))
	}
}

// risesOf returns the largest rise of some series in each of some replicas. It returns nil unless one rise is far beyond the baseline.
func (c *comparison) risesOf(key requestMetric, series []*Metric, replicas map[string]bool) map[string]float64 {
	baselines := map[string][]float64{}
	for _, m := range series {
		baselines[m.withoutReplica()] = append(baselines[m.withoutReplica()], c.baselineValues(m)...)
	}

	rises := map[string]float64{}

	// A replica without failures is healthy, whereas one without a comparable latency is unknown.
	if key.class == semantics.Errors {
		for replica := range replicas {
			rises[replica] = 0
		}
	}

	var hasRisen bool

	for _, m := range series {
		before := baselines[m.withoutReplica()]
		level, ok := c.periodMean(m)

		if !ok || len(before) == 0 && key.class == semantics.Latency {
			continue
		}

		usual := meanOf(before)
		rises[m.Replica] = max(rises[m.Replica], level-usual)

		isLarge := !m.IsCount || level >= minNotableCount
		hasRisen = hasRisen || level > metricFactor*usual && isLarge
	}

	if !hasRisen {
		return nil
	}

	return rises
}

// periodMean returns false if a series has no point in the period.
func (c *comparison) periodMean(m *Metric) (float64, bool) {
	first, _ := slices.BinarySearch(m.Times, c.Period.Start+1)
	end, _ := slices.BinarySearch(m.Times, c.Period.End+1)

	return meanOf(m.Values[first:end]), end > first
}

func meanOf(values []float64) float64 {
	var sum float64
	for _, value := range values {
		sum += value
	}

	return ratio(sum, float64(len(values)))
}

// reportMeasuredReplicas adds a finding if the rises of some replicas confine the harm, or show it in several versions.
func (c *comparison) reportMeasuredReplicas(key requestMetric, rises map[string]float64) {
	if len(rises) < 2 {
		return
	}

	worst := slices.Max(slices.Collect(maps.Values(rises)))

	var harmed, versions, healthyVersions []string

	for _, replica := range slices.Sorted(maps.Keys(rises)) {
		switch version, share := c.lifeOf(key.entity, replica); {
		case rises[replica] > maxHealthyRise*worst:
			harmed = append(harmed, replica)
			versions = append(versions, version)
		case share >= minControlShare:
			healthyVersions = append(healthyVersions, version)
		}
	}

	slices.Sort(versions)
	versions = slices.DeleteFunc(slices.Compact(versions), func(version string) bool { return version == "" })

	s := &fact.Fact{Symptom: metricSymptoms[key.class], Entity: key.entity.ID(), Strength: 1}

	var place string

	switch {
	case len(healthyVersions) > 0 && len(versions) == 1 && !slices.Contains(healthyVersions, versions[0]):
		s.Confined = s.Entity
		s.Version = versions[0]
		place = " only in version " + s.Version + "."
	case len(healthyVersions) > 0 && len(harmed) == 1:
		s.Confined = s.Entity
		s.Replica = harmed[0]
		place = " only in replica " + s.Replica + "."
	case len(versions) > 1:
		s.Versions = versions
		place = " in the versions " + strings.Join(versions, " and ") + "."
	default:
		return
	}

	c.add(&Finding{
		Kind: KindReplica, Text: fmt.Sprintf("The metric %s of %s has risen%s", key.name, key.entity.Label, place),
		Entities: []*identity.Entity{key.entity}, facts: []*fact.Fact{s},
		Source: Source{Service: key.entity.ID(), Metric: key.name}, weight: weightMetric,
		Row: Row{Entity: key.entity.Label, Signal: unknownSignal, Detail: "has risen" + strings.TrimSuffix(place, "."), Quote: key.name},
	})
}

// lifeOf returns the latest version of a replica, and the part of the period between its first and its last telemetry.
func (c *comparison) lifeOf(e *identity.Entity, replica string) (version string, share float64) {
	var latest int64

	for _, s := range c.Senders {
		if len(s.Windows) == 0 || s.Replica() != replica || c.table.Sender(s.Service.ID(), replica) != e {
			continue
		}

		first, last := s.Windows[0], s.Windows[len(s.Windows)-1]
		share = max(share, float64(min(last, c.Period.End)-max(first, c.Period.Start))/float64(c.Period.End-c.Period.Start))

		if last > latest {
			latest = last
			version = cmp.Or(s.Version, entity.TemplateHash(cmp.Or(s.Pod, s.Instance)), version)
		}
	}

	return version, share
}
