package cause

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/cause/knowledge"
)

func TestLatestCorrectionOfAFactApplies(t *testing.T) {
	in := shop(newFact(fact.Charges, fact.OwnErrors, "orders", 100, func(f *fact.Fact) { f.Key = "a" }))

	correction := func(id string, keys ...string) Example {
		return Example{Entity: id, Kind: knowledge.Unknown, Keys: keys, IncidentID: "i1"}
	}

	assert.Equal(t, "db", firstOf(t, in, Model{Examples: []Example{correction("db", "a"), correction("cache", "a"), correction("cache", "a")}}).Entity)
	assert.Equal(t, "orders", firstOf(t, in, Model{Examples: []Example{correction("db", "b")}}).Entity)
	assert.Equal(t, "orders", firstOf(t, in, Model{Examples: []Example{correction("db", "a", "b")}}).Entity, "half of the facts")
}

func TestCorrectionNeedsANotableFactOfSimilarSize(t *testing.T) {
	correction := Example{Entity: "cache", Kind: knowledge.Disk, Keys: []string{"db is slow"}, Sizes: map[string]float64{"db is slow": 0.42}, IncidentID: "i1"}

	for name, test := range map[string]struct {
		addedSeconds float64
		isMinor      bool
		applies      bool
	}{
		"the same fault": {addedSeconds: 0.3, applies: true},
		"far smaller":    {addedSeconds: 0.008},
		"far larger":     {addedSeconds: 10},
		"not notable":    {addedSeconds: 0.3, isMinor: true},
	} {
		slow := newFact(fact.Spans, fact.CallLatency, "db", 2, from("search"))
		slow.Key = "db is slow"
		slow.Size = test.addedSeconds
		slow.IsMinor = test.isMinor

		in := shop(newFact(fact.Charges, fact.OwnErrors, "orders", 100), slow)
		assert.Equal(t, test.applies, firstOf(t, in, Model{Examples: []Example{correction}}).Entity == "cache", name)
	}
}

func TestCorrectionDoesNotApplyIfItsCauseHasNewFailedCalls(t *testing.T) {
	withKey := func(key string) func(*fact.Fact) { return func(f *fact.Fact) { f.Key = key } }

	in := shop(
		newFact(fact.Charges, fact.OwnErrors, "web", 10, withKey("breaker is open")),
		newFact(fact.Spans, fact.CallErrors, "db", 100, from("orders"), withKey("refused")),
	)

	for otherKey, applies := range map[string]bool{"refused": true, "orders is slow": false} {
		correction := Example{Entity: "orders", Kind: knowledge.Unknown, Keys: []string{"breaker is open"}, OtherKeys: []string{otherKey}, IncidentID: "i1"}

		scores := Scores(in, Model{Examples: []Example{correction}})
		assert.Equal(t, applies, scores["orders"]["corrections"] > 0, otherKey)
	}
}

func TestEarlierIncidentsDecideOnlyATie(t *testing.T) {
	m := Model{Examples: slices.Repeat([]Example{{Entity: "orders", Kind: "errors"}}, 50)}

	for harm, want := range map[float64]string{48: "orders", 20: "search"} {
		in := shop(newFact(fact.Charges, fact.OwnErrors, "orders", harm), newFact(fact.Charges, fact.OwnErrors, "search", 100-harm))
		assert.Equal(t, want, firstOf(t, in, m).Entity)
	}
}
