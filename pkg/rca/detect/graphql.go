package detect

import (
	"slices"

	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/profile"
	"github.com/triflow/triflow/pkg/trace/spanclass"
)

// A GraphQL request has only the name of its route if it fails before its operation, or is abandoned before that ends.
// Such requests have no normal ones of their own. They are judged as a part of all requests of the route.

// sharedRoute is a route with named GraphQL operations.
type sharedRoute struct {
	operations []profile.Operation
	// profile includes those of the operations. It is computed on first use, which also sorts them.
	profile *profile.Profile
}

// indexSharedRoutes must precede the observations of a step.
func (st *step) indexSharedRoutes() {
	st.sharedRoutes = map[profile.Operation]*sharedRoute{}

	for op := range st.Profiles {
		route := op
		route.Name = spanclass.EntryRoute(op.Name)

		if route.Name == op.Name || !isServed(op) {
			continue
		}

		if st.sharedRoutes[route] == nil {
			st.sharedRoutes[route] = &sharedRoute{}
		}

		shared := st.sharedRoutes[route]
		shared.operations = append(shared.operations, op)
	}
}

// referenceOf returns the profile with which the requests of an operation are compared, or nil.
func (st *step) referenceOf(op profile.Operation) *profile.Profile {
	own, shared := st.Profiles[op], st.sharedRoutes[op]
	if own == nil || shared == nil {
		return own
	}

	if shared.profile != nil {
		return shared.profile
	}

	slices.SortFunc(shared.operations, compareOperations)

	var parts []*profile.Profile

	for _, named := range shared.operations {
		if p := st.Profiles[named]; p != nil && !isChronic(p) {
			parts = append(parts, p)
		}
	}

	shared.profile = own.Including(parts)

	return shared.profile
}

// judgeNamed returns the requests of the window that have the route of a subject and a named operation. They count as
// unharmed, because they have their own tests.
func (st *step) judgeNamed(s Subject) (t Tally) {
	shared, reference := st.sharedRoutes[s.Operation], st.referenceOf(s.Operation)
	if shared == nil || reference == nil || len(st.routesOf(s)) > 0 { // judgeRouted includes them
		return t
	}

	for _, op := range shared.operations {
		named := st.byOperation[op]
		if named == nil {
			continue
		}

		o := observation{Entry: named.Entry, operation: op, profile: reference, service: named.service, isJudged: named.isJudged}
		if s.Kind == harm.Slow && o.hasDurations() {
			o.judgeDurations()
		}

		t.add(st.judgeOperation(s, &o).Tally, 1)
	}

	return Tally{
		Requests: t.Requests, Expected: t.Expected, Alternative: t.Alternative,
		Variance: t.Variance, Drift: t.Drift, UsualSeconds: t.UsualSeconds,
	}
}
