package diff

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/triflow/triflow/internal/wordmatch"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/identity"
	"github.com/triflow/triflow/pkg/security/redact"
)

// maxRankedFindings limits the findings whose facts are ranked.
const maxRankedFindings = 200

// Facts returns all that a ranking reads of the telemetry, with credentials masked. The facts of the most important findings come
// first, followed by the charges and the conditions. Its arguments and errors are as in Compare.
func Facts(in *Input, table *identity.Table) ([]*fact.Fact, error) {
	c := &comparison{Input: in, table: table}
	if err := c.compare(); err != nil {
		return nil, err
	}

	var facts []*fact.Fact

	for n, finding := range c.findings {
		if n < maxRankedFindings || finding.Kind == KindUnchanged {
			facts = append(facts, finding.facts...)
		}
	}

	// A few harmed requests are noise, unless nothing else is harmed.
	hasOtherHarm := c.hasTracedHarm() || c.hasHarmIn(fact.History) || c.hasHarmIn(fact.State)

	for _, f := range c.facts {
		if isNoise := f.Source == fact.Charges && f.IsMinor && hasOtherHarm; f.Key == "" && !isNoise {
			facts = append(facts, f)
		}
	}

	c.facts = facts
	c.countOtherHarm()

	instances := in.Instances()

	for _, f := range facts {
		f.Mentions = c.mentionsOf(f)
		f.Replica = cmp.Or(instances[f.Replica], f.Replica)
		f.Text = redact.Telemetry(f.Text)
		f.Quote = redact.Telemetry(f.Quote)

		if f.Step != nil {
			f.Step.Name = redact.Telemetry(f.Step.Name)
		}
	}

	return facts, nil
}

// Instances returns the latest instance ID of each replica. Facts, plans and changes refer to instances.
func (in *Input) Instances() map[string]string {
	instances, latest := map[string]string{}, map[string]int64{}

	for _, s := range in.Senders {
		if replica := s.Replica(); replica != "" && len(s.Windows) > 0 && s.Instance != "" && slices.Max(s.Windows) > latest[replica] {
			instances[replica] = s.Instance
			latest[replica] = slices.Max(s.Windows)
		}
	}

	return instances
}

func (c *comparison) isAffected(id string) bool {
	return len(c.Affected) == 0 || slices.Contains(c.Affected, id)
}

// hasTracedHarm reports whether spans show notable harm to the requests of an affected entity.
func (c *comparison) hasTracedHarm() bool {
	return c.has(func(f *fact.Fact) bool {
		isOfAffected := f.Source == fact.Charges || c.isAffected(f.Entity) || c.isAffected(f.Caller)
		return f.IsTracedHarm() && !f.IsMinor && isOfAffected
	})
}

func (c *comparison) hasHarmIn(source fact.Source) bool {
	return c.has(func(f *fact.Fact) bool { return f.Source == source && f.Harm > 0 })
}

// countOtherHarm counts the absences and error logs of the affected entities as their harm, unless requests are harmed.
// They then only explain that harm.
func (c *comparison) countOtherHarm() {
	if c.hasTracedHarm() {
		return
	}

	for _, f := range c.facts {
		isAbsence := f.Symptom == fact.Silence || f.Symptom == fact.TrafficDown && f.Caller == ""
		isLog := f.Symptom == fact.ErrorLogs

		// Saturation is harm even if no request shows it yet.
		isSaturation := f.Symptom == fact.CPU && f.Strength == 1

		// Healthy systems have minor differences, so those count only for an entity that is known to be affected.
		isRelevant := f.IsClear() && (slices.Contains(c.Affected, f.Entity) || len(c.Affected) == 0 && (!f.IsMinor || isSaturation))

		if isRelevant && f.Key != "" && (isAbsence || isLog || isSaturation) {
			f.Harm = 1
		}
	}
}

// mentionsOf returns the other entities that the quote of a fact names. Beside addresses, it finds the names of the dependencies of
// its author, unless they work. The name of any entity would also match tables and users.
func (c *comparison) mentionsOf(f *fact.Fact) []string {
	ids := slices.DeleteFunc(f.Mentions, func(id string) bool { return id == f.Entity || id == f.Caller })

	// Each line of an access log names the backend.
	if f.Quote == "" || fact.IsAccessLog(f.Quote) {
		return ids
	}

	author := cmp.Or(f.Caller, f.Entity)

	for _, id := range c.dependenciesOf(author) {
		works := func(w *fact.Fact) bool { return w.Symptom == fact.Working && w.Caller == author && w.Entity == id }

		if id != f.Entity && !slices.Contains(ids, id) && names(f, id, ids) && !c.has(works) {
			ids = append(ids, id)
		}
	}

	return ids
}

// dependenciesOf returns the sorted IDs of the entities that the table or the request metrics show an entity to use.
func (c *comparison) dependenciesOf(id string) (ids []string) {
	for _, e := range c.table.Find(id) {
		if e.ID() == id {
			ids = idsOf(slices.Collect(maps.Keys(e.Dependencies)))
		}
	}

	for i := range c.Metrics {
		if m := &c.Metrics[i]; m.Entity == id && m.Peer != "" {
			ids = append(ids, m.Peer)
		}
	}

	return slices.Compact(slices.Sorted(slices.Values(ids)))
}

// names reports whether the quote of a fact has the host or the product of an entity. mentioned has the IDs that it is known to name.
func names(f *fact.Fact, id string, mentioned []string) bool {
	system, host, _ := strings.Cut(entity.ServiceName(id), "@")
	isBroker := func(other string) bool { return entity.ServiceName(other) == system }

	switch {
	case system == entity.ServiceName(cmp.Or(f.Caller, f.Entity)):
		return false
	case host != "" && wordmatch.ContainsName(f.Quote, host):
		return true
	case f.Caller != "" && strings.HasPrefix(entity.ServiceName(f.Entity), system+"@"):
		return false // the error of a call names the product of its own target
	case slices.ContainsFunc(mentioned, isBroker):
		return false // the error is about the broker, and not about one of its queues
	}

	return wordmatch.ContainsName(f.Quote, system)
}
