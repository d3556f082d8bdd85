package mechanism

import (
	"cmp"
	"slices"

	"github.com/triflow/triflow/pkg/rca/faulttype"
	"github.com/triflow/triflow/pkg/rca/owner"
	"github.com/triflow/triflow/pkg/rca/result"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// grade is the strength of the evidence against a suspect.
type grade int

const (
	// cleared means that a fault of the suspect does not cover the harm, or that a control contradicts it.
	cleared grade = iota
	// possible means that nothing rules the suspect out.
	possible
	// indicated means that its own state, metric, log or change coincides with the harm.
	indicated
	// demonstrated means that the evidence also contradicts a fault of the owner.
	demonstrated
)

// suspect is a description of the fault. The zero value is cleared.
type suspect struct {
	faulttype.Located
	grade grade
	// isCharged is true for the owner with the symptom of its charge.
	isCharged bool
	// isWide is true if the fault may be in the owner or anywhere behind it.
	isWide bool
	// isAlike is true if its fault looks exactly like one of the owner, so that neither is more probable.
	isAlike bool
	// isSlow is true if the suspect handles its calls, but slowly.
	isSlow bool
	// hotspot, if set, replaces the one in the calls to the owner.
	hotspot *result.Hotspot
	// origin is as in Result.
	origin *owner.Share
}

// locate compares the places in which a fault would give the owner its charge.
func (a *analysis) locate(charged symptom.Observation) suspect {
	suspects := []suspect{
		a.suspectOwner(charged),
		a.suspectResolver(charged),
		a.suspectBlocked(charged),
		a.suspectTelemetry(charged),
		a.suspectRepeater(charged),
		a.suspectHost(charged),
		a.suspectRoute(charged),
	}

	return choose(slices.Concat(suspects, a.suspectsInCaller(charged), a.suspectsBehindOwner(charged)))
}

// choose returns the suspect with the strongest evidence, whatever their order. The next one in another entity is its
// rival, unless the evidence contradicts that.
func choose(suspects []suspect) suspect {
	slices.SortFunc(suspects, strongestFirst)

	first := suspects[0]
	if first.grade == cleared {
		return suspect{}
	}

	next := slices.IndexFunc(suspects, func(s suspect) bool { return s.grade != cleared && s.Entity != first.Entity })
	if next < 0 {
		return first
	}

	second := suspects[next]
	if first.grade == demonstrated && compareEvidence(first, second) > 0 {
		return first
	}

	first.Rival = second.Entity

	if first.isCharged {
		first.Check = second.RivalCheck
	}

	if second.isAlike && second.grade == first.grade {
		first.Share /= 2
	}
	return first
}

func strongestFirst(a, b suspect) int {
	return cmp.Or(compareEvidence(b, a), cmp.Compare(a.Entity, b.Entity), cmp.Compare(a.Check, b.Check))
}

// compareEvidence orders suspects by their grade, then by the charge, the part of the harm that they cover, their precision,
// and the number of their witnesses.
func compareEvidence(a, b suspect) int {
	return cmp.Or(
		cmp.Compare(a.grade, b.grade),
		cmp.Compare(count(a.isCharged), count(b.isCharged)),
		cmp.Compare(a.Share, b.Share),
		cmp.Compare(count(!a.isWide), count(!b.isWide)),
		cmp.Compare(a.witnesses(), b.witnesses()),
	)
}

func (s suspect) witnesses() int { return count(s.Charge != "", len(s.Controls) > 0, s.State != "") }

// count returns the number of conditions that hold.
func count(conditions ...bool) (n int) {
	for _, holds := range conditions {
		if holds {
			n++
		}
	}
	return n
}
