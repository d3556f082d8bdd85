package diff

import (
	"cmp"
	"math"
	"slices"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/otlp/semconv"
)

// maxRise limits the factor by which a metric counts as harm. The usual errors can be almost zero, which gives any factor.
const maxRise = 100

// measuredSite is the failures or the latency of the requests that an entity serves, or that it gets from one caller.
type measuredSite struct {
	entity, caller string
	symptom        fact.Symptom
}

// compareRequestMetrics counts the harm that only request metrics show. Several series measure the same requests, so the largest
// rise of each site counts. That factor falls from a callee to its callers, whose usual latency includes the latency of the callee.
// Without a baseline, all failures count.
func (c *comparison) compareRequestMetrics() {
	if c.hasTracedHarm() || c.hasHarmIn(fact.History) {
		return
	}

	// A new replica has no baseline of its own.
	baselines := map[string][]float64{}

	for i := range c.Metrics {
		if m := &c.Metrics[i]; m.Entity != "" {
			baselines[m.withoutReplica()] = append(baselines[m.withoutReplica()], c.baselineValues(m)...)
		}
	}

	var sites []measuredSite

	largest := map[measuredSite]shift{}

	for i := range c.Metrics {
		m := &c.Metrics[i]

		site := measuredSiteOf(m)
		if site.symptom == "" || !c.isAffected(site.entity) && !c.isAffected(site.caller) {
			continue
		}

		// A service with spans has few request metrics, and many others with similar names.
		if m.Meaning.Guessed() && c.table.Sender(m.Service, m.Replica).IsTraced {
			continue
		}

		s := c.findRise(m, baselines[m.withoutReplica()])
		if s.size <= largest[site].size {
			continue
		}
		if largest[site].Metric == nil {
			sites = append(sites, site)
		}

		largest[site] = s
	}

	for _, site := range sites {
		c.facts = append(c.facts, c.riseFact(site, largest[site]))
	}
}

// measuredSiteOf returns a site without a symptom if a series measures neither failures nor latency.
func measuredSiteOf(m *Metric) measuredSite {
	isFailure := m.Meaning.Failed || m.Meaning.Class == semantics.Errors

	switch {
	case m.Entity == "", !isFailure && m.Meaning.Class != semantics.Latency:
		return measuredSite{}
	case m.Peer != "" && isFailure:
		return measuredSite{m.Peer, m.Entity, fact.CallErrors}
	case m.Peer != "":
		return measuredSite{m.Peer, m.Entity, fact.CallLatency}
	case isFailure:
		return measuredSite{entity: m.Entity, symptom: fact.Errors}
	}

	return measuredSite{entity: m.Entity, symptom: fact.Latency}
}

// findRise returns a shift whose size is the factor by which a series has risen above its baseline, or 0.
func (c *comparison) findRise(m *Metric, before []float64) shift {
	s := shift{Metric: m}

	var high float64

	switch {
	case len(before) >= minBaselinePoints:
		slices.Sort(before)

		s.usual = before[len(before)/2]
		high = before[len(before)-1-len(before)/10]
	case !countsFailures(m):
		return s
	}

	for i, t := range m.Times {
		if c.Period.Contains(t) && m.Values[i] > max(minAlertedSlowdown*high, s.usual+m.Meaning.MinChange) {
			s.onset = cmp.Or(s.onset, t)
			s.level = max(s.level, m.Values[i])
		}
	}

	if s.level > 0 {
		s.size = s.level / max(s.usual, s.level/maxRise)
	}

	return s
}

func (c *comparison) riseFact(site measuredSite, s shift) *fact.Fact {
	e := c.table.Sender(s.Service, s.Replica)

	f := &fact.Fact{
		Source: fact.Metrics, Symptom: site.symptom, Entity: site.entity, Caller: site.caller, Harm: 1 + math.Log(s.size), Strength: 1,
		Onset: evidence.Time(s.onset), Series: seriesOf(s.Entity, s.Metric), IsGuessed: s.Meaning.Guessed(),
		Text: "Metrics of " + entity.ServiceName(s.Entity) + ": " + s.describe(e) + ".",
	}

	for _, key := range semconv.HTTPStatusCode.Keys() {
		if status := s.Attributes[key]; status != "" && s.Meaning.Failed {
			f.Quote = statusText(status)
		}
	}

	// compareMeasuredReplicas has found where the harm is.
	for _, located := range c.facts {
		isLocated := located.Confined != "" || len(located.Versions) > 0

		if isLocated && located.Source == fact.Metrics && located.Entity == f.Entity && located.Symptom == f.Symptom {
			f.Confined = located.Confined
			f.Version = located.Version
			f.Replica = located.Replica
			f.Versions = located.Versions
		}
	}

	return f
}
