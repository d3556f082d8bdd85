package mechanism

import (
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
	// isAlike is true if its fault looks exactly like one of the owner, so that neither is more probable.
	isAlike bool
	// isSlow is true if the suspect handles its calls, but slowly.
	isSlow bool
	// hotspot, if set, replaces the one in the calls to the owner.
	hotspot *result.Hotspot
	// origin is as in Result.
	origin *owner.Share
}

// locate compares the places in which a fault would give the owner its charge, and returns the one with the strongest
// evidence. Of equal ones, it prefers the owner. A cause that has not been demonstrated keeps the next one as its rival.
func (a *analysis) locate(charged symptom.Observation) suspect {
	suspects := []suspect{
		a.suspectOwner(charged),
		a.suspectResolver(charged),
		a.suspectBlocked(charged),
		a.suspectTelemetry(charged),
		a.suspectRepeater(charged),
		a.suspectHost(charged),
		a.suspectCaller(charged),
		a.suspectDependency(charged),
		a.suspectRoute(charged),
	}

	var first, second suspect

	for _, s := range suspects {
		if s.grade > first.grade {
			first, second = s, first
		} else if s.grade > second.grade {
			second = s
		}
	}

	if first.grade == demonstrated || second.grade == cleared || second.Entity == first.Entity {
		return first
	}

	first.Rival = second.Entity

	if isOwner := first.Entity == a.main.Owner; isOwner {
		first.Check = second.RivalCheck
	}

	if second.isAlike && second.grade == first.grade {
		first.Share /= 2
	}
	return first
}
