package explain

import (
	"time"

	"github.com/triflow/triflow/pkg/cause"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/cause/result"
)

const onset = evidence.Time(3_600_000)

// shop is a system in which web calls orders and search, and orders uses db. An alert has fired for the requests to web.
type shop struct {
	Story
	Comparison
	scene evidence.Snapshot
}

func newShop(facts ...*fact.Fact) *shop {
	s := &shop{Story: Story{Fault: evidence.Range{Start: onset, End: onset.Add(time.Minute)}, Affected: []string{"web"}, Harmed: "web"}}
	s.Facts = facts
	s.Entities = map[string]cause.Entity{
		"web":    {Kind: evidence.Service, IsTraced: true, Dependencies: []string{"orders", "search"}},
		"orders": {Kind: evidence.Service, IsTraced: true, Dependencies: []string{"db"}},
		"search": {Kind: evidence.Service, IsTraced: true},
		"db":     {Kind: evidence.Database},
	}

	return s
}

func (s *shop) explain() result.Diagnosis {
	return Explain(s.Story, &s.Comparison, &s.scene, cause.Model{})
}

func (s *shop) deploy(id, previous, version string, afterOnset time.Duration) {
	s.scene.Changes = append(s.scene.Changes, evidence.Change{
		Time: onset.Add(afterOnset), Kind: evidence.Deploy, Entity: id, Previous: previous, Version: version,
	})
}

// failures returns the charge of the requests to web that fail in the work of owner.
func failures(owner string, count float64) *fact.Fact {
	return &fact.Fact{
		Source: fact.Charges, Symptom: fact.OwnErrors, Entity: owner, Entry: "web", Harm: count, Strength: 1, Quote: "out of stock",
		Text: "Harmed requests lead to " + owner + ".",
	}
}

// measuredFailures returns the failures in the request metric of a service.
func measuredFailures(service string) *fact.Fact {
	return &fact.Fact{Source: fact.Metrics, Symptom: fact.Errors, Entity: service, Harm: 5, Strength: 1, Text: "Errors rise.", Series: &evidence.Series{}}
}
