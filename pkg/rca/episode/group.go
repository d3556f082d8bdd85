package episode

import (
	"cmp"
	"slices"

	"github.com/triflow/triflow/pkg/rca/symptom"
)

// Partition adds each episode in turn to the first set that it belongs to, or else to a new one.
func Partition(all []Episode, belongs func(set []Episode, e Episode) bool) (sets [][]Episode) {
	for _, e := range all {
		if at := slices.IndexFunc(sets, func(set []Episode) bool { return belongs(set, e) }); at >= 0 {
			sets[at] = append(sets[at], e)
		} else {
			sets = append(sets, []Episode{e})
		}
	}
	return sets
}

// Symptoms joins the episodes of one kind, entity and peer, such as those of several instances. It puts the most
// significant first.
func Symptoms(all []Episode) (symptoms []symptom.Episode) {
	positions := map[symptom.Episode]int{}

	for _, e := range slices.SortedStableFunc(slices.Values(all), BySignificance) {
		key := symptom.Episode{Kind: e.Kind, Entity: e.Entity, Peer: e.Peer}
		if _, ok := positions[key]; !ok {
			positions[key] = len(symptoms)
			symptoms = append(symptoms, e.Episode)
		}

		s := &symptoms[positions[key]]
		s.Range.Start = min(s.Range.Start, e.Range.Start)
		s.Range.End = max(s.Range.End, e.Range.End)
		s.Ongoing = s.Ongoing || e.Ongoing
		s.Evidence = s.Evidence && e.Evidence
	}
	return symptoms
}

// BySignificance orders episodes by descending significance.
func BySignificance(a, b Episode) int { return cmp.Compare(b.Significance, a.Significance) }
