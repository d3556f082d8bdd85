package fallback

import (
	"slices"

	"github.com/triflow/triflow/pkg/rca/episode"
	"github.com/triflow/triflow/pkg/rca/harm"
)

// splitIndependent divides each group in which an independent fault began at least one export interval after the
// first. Faults that begin together may have a cause that no metric shows, such as a host. The result is sorted by start.
func (f *Finder) splitIndependent(groups []*group) (split []*group) {
	for _, g := range groups {
		var earlier, later episodes

		for _, e := range g.episodes {
			if e.Range.Start.Sub(g.fault.Start) < max(g.tolerance(), e.Step) {
				earlier = append(earlier, e)
			} else {
				later = append(later, e)
			}
		}

		if f.isIndependent(later, earlier) {
			split = append(split, f.newGroup(earlier), f.newGroup(later))
		} else {
			split = append(split, g)
		}
	}

	slices.SortStableFunc(split, byStart)

	return split
}

// isIndependent reports whether the call graph shows that the later alerts have an origin of their own. A common caller
// does not relate two origins, and neither does a common callee without an alert.
func (f *Finder) isIndependent(later, earlier episodes) bool {
	causes := f.origins(earlier)
	if len(causes) == 0 {
		return false
	}

	for _, e := range f.origins(later) {
		if !f.mayShareCallPath(e, causes) {
			return true
		}
	}

	return false
}

// mayShareCallPath reports whether e may be in a caller or a callee of the location of another alert.
func (f *Finder) mayShareCallPath(e episode.Episode, others episodes) bool {
	for _, other := range others {
		origin := location(other)
		if !f.graph.Has(origin) || !f.graph.Has(e.Entity) {
			return true
		}

		// A caller that waits can run out of threads or connections for its other calls.
		blocksCallers := other.Alert.Kind == harm.Slow || other.Alert.Shape.TimesOut
		if blocksCallers && f.graph.Reaches(e.Entity, origin) {
			return true
		}

		if f.graph.Reaches(location(e), origin) || f.graph.Reaches(origin, location(e)) {
			return true
		}
	}

	return false
}

// origins returns the alerts whose location depends on no other location with an alert.
func (f *Finder) origins(es episodes) (origins episodes) {
	alerts := es.filter(isAlert)

	for _, e := range alerts {
		isDependency := func(other episode.Episode) bool {
			return f.graph.Reaches(location(e), location(other)) && !f.graph.Reaches(location(other), location(e))
		}

		if !slices.ContainsFunc(alerts, isDependency) {
			origins = append(origins, e)
		}
	}

	return origins
}
