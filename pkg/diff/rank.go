package diff

import (
	"cmp"
	"math"
	"slices"

	"github.com/triflow/triflow/pkg/identity"
)

// maxDiversified is the number of findings whose rank depends on the findings before them.
const maxDiversified = 400

// involvementOf returns how much each entity has to do with the differences, from 0 to 1. A store shares in the
// involvement of its users, because a call that hangs has no span.
func involvementOf(findings []*Finding) map[*identity.Entity]float64 {
	const ofNotable, ofStore = 0.5, 0.8

	involvement := map[*identity.Entity]float64{}
	highest := highestHarm(findings)

	for _, f := range findings {
		share := math.Sqrt(f.harm / highest)
		if f.Notable {
			share = max(share, ofNotable)
		}

		for _, e := range f.Entities {
			involvement[e] = max(involvement[e], share)

			for store := range e.Dependencies {
				if !store.IsTraced {
					involvement[store] = max(involvement[store], ofStore*share)
				}
			}
		}
	}

	return involvement
}

// highestHarm has a lower bound, so that the noise of a healthy period does not get the full weight.
func highestHarm(findings []*Finding) float64 {
	highest := 3.0 * minNotableCount
	for _, f := range findings {
		highest = max(highest, f.harm)
	}

	return highest
}

// rank orders findings by their weight. Each finding lowers the weight of similar ones, so that the first few say
// different things (maximal marginal relevance; Carbonell and Goldstein, SIGIR 1998).
func rank(findings []*Finding) []*Finding {
	weigh(findings)

	byWeight := func(a, b *Finding) int { return cmp.Or(cmp.Compare(b.weight, a.weight), cmp.Compare(a.Text, b.Text)) }
	slices.SortFunc(findings, byWeight)

	leading := findings[:min(len(findings), maxDiversified)]

	quotes := map[*Finding]map[string]bool{}
	for _, f := range leading {
		quotes[f] = words(f.quote)
	}

	isRepeated := map[*Finding]bool{}

	for i := range leading {
		chosen, rest := leading[i], leading[i+1:]

		for _, f := range rest {
			f.weight *= similarityFactor(chosen, f)

			// The same message from the store that was called shows where it comes from.
			hasSameQuote := saySame(quotes[chosen], quotes[f]) && f.Entities[0].Kind == ""
			if !isRepeated[f] && (hasSameQuote || repeatsFailure(f, chosen)) {
				isRepeated[f] = true
				f.weight *= factorRepeated
			}
		}

		slices.SortFunc(rest, byWeight)
	}

	return findings
}

// repeatsFailure reports whether f has the log records of the requests that an earlier finding counts.
func repeatsFailure(f, earlier *Finding) bool {
	if f.Kind != KindLog || earlier.Kind != KindFailure {
		return false
	}

	isAccessLog := f.status != "" && usualVariation*earlier.Figure.Value >= f.Figure.Value
	return isAccessLog || overlap(f.examples, earlier.examples) >= 0.5
}

func weigh(findings []*Finding) {
	involvement := involvementOf(findings)
	highest := highestHarm(findings)

	for _, f := range findings {
		var related float64
		for _, e := range f.Entities {
			related = max(related, involvement[e])
		}

		switch {
		case f.Kind == KindUnchanged:
			continue
		case f.harm > 0:
			f.weight *= math.Sqrt(f.harm / highest)
		default:
			f.weight *= factorUnrelated + (1-factorUnrelated)*related
		}

		// A small difference of a harmed entity is more likely to matter, except that all its work slows down.
		if !f.Notable && f.Kind == KindTime {
			f.weight *= factorMinor
		} else if !f.Notable {
			f.weight *= factorMinor + (1-factorMinor)*related
		}
	}
}

func similarityFactor(a, b *Finding) float64 {
	switch {
	case a.Kind != b.Kind:
		return 1
	case len(a.Entities) > 0 && len(b.Entities) > 0 && a.Entities[0] == b.Entities[0]:
		return factorSameSubject
	}

	return factorSameKind
}
