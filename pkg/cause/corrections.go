package cause

import (
	"fmt"
	"slices"

	"github.com/triflow/triflow/pkg/cause/fact"
)

// corrections scores the entity to which a user has tied the same facts. The latest correction of a fact applies.
// Those facts must have a similar size again, and one of them must be notable.
func corrections(fs *facts, s scores) {
	isTied := map[string]bool{}

	for _, e := range fs.model.Examples {
		var (
			found     float64
			isNotable bool
		)

		for _, key := range e.Keys {
			similar := fs.where(func(f *fact.Fact) bool { return f.Key == key && hasSimilarSize(f, e.Sizes[key]) })

			if !isTied[key] && len(similar) > 0 {
				found++
				isNotable = isNotable || slices.ContainsFunc(similar, func(f *fact.Fact) bool { return !f.IsMinor })
			}

			isTied[key] = true
		}

		// One common fact does not make two incidents the same.
		if share := found / float64(max(1, len(e.Keys))); share > 0.5 && isNotable && !fs.hasNewCallHarm(e) {
			text := fmt.Sprintf("%s for %.0f of these facts in incident %s.", fact.CorrectionPrefix, found, e.IncidentID)
			s.raise(e.Entity, share, &fact.Fact{Source: fact.Correction, Symptom: fact.Symptom(e.Kind), Entity: e.Entity, Strength: share, Text: text})
		}
	}
}

// hasSimilarSize reports whether a fact is about as large as an earlier one. An unknown size is 0, and fits any other.
func hasSimilarSize(f *fact.Fact, earlier float64) bool {
	// maxFactor is a guess. It allows for another load, and for the first seconds of a fault.
	const maxFactor = 5

	return f.Size == 0 || earlier == 0 || max(f.Size/earlier, earlier/f.Size) <= maxFactor
}

// hasNewCallHarm reports whether the cause of a correction now makes harmed calls that its incident did not show. Another fault,
// in their target, then has the same effects.
func (fs *facts) hasNewCallHarm(e Example) bool {
	return len(e.OtherKeys) > 0 && slices.ContainsFunc(fs.Facts, func(f *fact.Fact) bool {
		isNew := f.Key != "" && !slices.Contains(e.Keys, f.Key) && !slices.Contains(e.OtherKeys, f.Key)
		return isNew && f.Caller == e.Entity && f.Harm > 0 && f.IsClear()
	})
}
