package signaltest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/triflow/triflow/pkg/rca/evidence"
)

// serve adds the server histogram of one route of a service, and returns its series.
func (s *system) serve(entity, route string, errors curve) []evidence.Series {
	first := len(s.Series)
	s.route(route, 0, constant(0.1), errors)

	added := s.Series[first:]
	for i := range added {
		added[i].Entity = entity
	}

	i, found := slices.BinarySearchFunc(s.Entities, entity, func(e evidence.Entity, id string) int { return strings.Compare(e.ID, id) })
	if !found {
		s.Entities = slices.Insert(s.Entities, i, evidence.Entity{ID: entity, Kind: evidence.Service})
	}

	return added
}

// forward adds the server and client histograms of a route whose requests make one call, and fail with it.
func (s *system) forward(caller, callee string, errors curve) {
	s.serve(caller, "/"+callee, errors)

	calls := s.serve(caller, "", errors)
	for i := range calls {
		calls[i].Name = "http.client.request.duration"
		calls[i].Peer = callee
		delete(calls[i].Attributes, "http.route")
	}

	s.Edges = append(s.Edges, evidence.Edge{Caller: caller, Callee: callee})
}

func failingFrom(second int) curve { return constant(0).with(1, second, ongoing) }

func TestCallGraphSeparatesUnrelatedFaults(t *testing.T) {
	for _, caller := range []string{"web", "admin"} {
		for _, delay := range []int{60, 120, 180} {
			t.Run(fmt.Sprint(caller, " ", delay), func(t *testing.T) {
				s := newSystem(1200)
				s.forward("web", "catalog", failingFrom(600))
				s.serve("catalog", "/", failingFrom(600))
				s.forward(caller, "search", failingFrom(600+delay))
				s.serve("search", "/", failingFrom(600+delay))

				checkCauses(t, s.analyze(), "catalog", "search")
			})
		}
	}
}

func TestFaultThatReachesAnotherCallerLaterIsOneIncident(t *testing.T) {
	s := newSystem(1200)
	s.serve("catalog", "/", failingFrom(600))
	s.forward("web", "catalog", failingFrom(600))
	s.forward("admin", "catalog", failingFrom(720))

	checkCauses(t, s.analyze(), "catalog")
}

func TestFailedCallsAreSeparatedBeforeTheirCalleeExports(t *testing.T) {
	s := newSystem(780)
	s.serve("catalog", "/", failingFrom(600))
	s.serve("search", "/", constant(0))
	s.forward("web", "catalog", failingFrom(600))
	s.forward("web", "search", failingFrom(720))

	checkCauses(t, s.analyze(), "catalog", "search")
}
