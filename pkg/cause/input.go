// Package cause ranks the entities that may cause some harm. It reads only facts, for systems with and without traces.
//
// Each feature is a small named function that gives entities a score from the facts. No feature reads another. The scores
// are the evidence of a Bayesian network. The knowledge base then labels each candidate with a fault type, which never
// changes the order. All functions are deterministic and safe for concurrent use. See docs/root-cause-analysis.md.
package cause

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/cause/knowledge"
)

const (
	// minReach allows for relations that no telemetry shows.
	minReach = 0.2
	// indirect is the factor for the harm that an entity does not have itself.
	indirect = 0.75
	// maxHarm keeps sums finite.
	maxHarm = 1e18
)

// Entity describes the place of an entity in the system.
type Entity struct {
	Kind evidence.EntityKind `json:"kind,omitempty"`
	// Namespace is its namespace in Kubernetes, if that is known.
	Namespace string `json:"namespace,omitempty"`
	// IsTraced is true if the entity sends spans.
	IsTraced bool `json:"isTraced,omitempty"`
	// SendsMetrics is true if the entity has sent metrics in the period, so that its silence would show.
	SendsMetrics bool `json:"sendsMetrics,omitempty"`
	// IsUnnamed is true for the target of calls without an address. Another entity may be the same thing.
	IsUnnamed bool `json:"isUnnamed,omitempty"`
	// Dependencies lists the entities that it uses, including its hosts.
	Dependencies []string `json:"dependencies,omitempty"`
}

// Input holds the facts of one incident.
type Input struct {
	Facts []*fact.Fact `json:"facts"`
	// Entities is keyed by ID. It may lack entities of the facts.
	Entities map[string]Entity `json:"entities"`
}

// HasHiddenStore reports whether a service sends spans, but none for calls to a store. It may then use any store.
func (in Input) HasHiddenStore(id string) bool {
	isStore := func(used string) bool { return in.Entities[used].Kind == evidence.Database }
	return in.Entities[id].IsTraced && !slices.ContainsFunc(in.Entities[id].Dependencies, isStore)
}

// Validate returns an error if in cannot be ranked, as may happen if it was read from a file.
func (in Input) Validate() error {
	for n, f := range in.Facts {
		switch {
		case f == nil || f.Entity == "":
			return fmt.Errorf("fact %d has no entity", n)
		case !(f.Strength >= 0 && f.Strength <= 1):
			return fmt.Errorf("fact %d: strength must be between 0 and 1, got %v", n, f.Strength)
		case !(f.Harm >= 0 && f.Harm <= maxHarm):
			return fmt.Errorf("fact %d: harm must be between 0 and %g, got %v", n, maxHarm, f.Harm)
		case f.Series != nil && !isValid(f.Series):
			return fmt.Errorf("fact %d: its series must have one value for each of its increasing times", n)
		}
	}

	return nil
}

func isValid(s *evidence.Series) bool {
	for i := 1; i < len(s.Times); i++ {
		if s.Times[i] <= s.Times[i-1] {
			return false
		}
	}

	return len(s.Times) == len(s.Values) && len(s.Counts)+len(s.P50)+len(s.P90) == 0
}

// facts is an Input with the figures that several features need. It is immutable.
type facts struct {
	Input
	model Model
	// shares has the part of all harm that each fact accounts for. The parts add up to 1.
	shares map[*fact.Fact]float64
	isUsed map[string]bool
}

// spanNoise is the harm, in requests, that the spans of a healthy system show.
const spanNoise = 2

func mayBeNoise(f *fact.Fact) bool {
	return f.Source == fact.Spans || f.Source == fact.Charges && f.IsMinor
}

func newFacts(in Input, m Model) *facts {
	m.Knowledge = cmp.Or(m.Knowledge, knowledge.Default())
	fs := &facts{Input: in, model: m, shares: map[*fact.Fact]float64{}, isUsed: map[string]bool{}}

	for _, e := range in.Entities {
		for _, id := range e.Dependencies {
			fs.isUsed[id] = true
		}
	}

	// The spans count the same requests as the other facts, so each side has one vote.
	totals := map[bool]float64{true: spanNoise}
	for _, f := range in.Facts {
		totals[mayBeNoise(f)] += f.Harm * f.Strength
	}

	var votes float64

	for _, f := range in.Facts {
		if f.Harm*f.Strength > 0 {
			fs.shares[f] = f.Harm * f.Strength / totals[mayBeNoise(f)]
			votes += fs.shares[f]
		}
	}

	for f := range fs.shares {
		fs.shares[f] /= max(1, votes)
	}

	return fs
}

// where returns the facts for which keep is true.
func (fs *facts) where(keep func(*fact.Fact) bool) (found []*fact.Fact) {
	for _, f := range fs.Facts {
		if keep(f) {
			found = append(found, f)
		}
	}

	return found
}

// shareOf returns the part of all harm that is in the facts for which keep is true.
func (fs *facts) shareOf(keep func(*fact.Fact) bool) (share float64) {
	for _, f := range fs.Facts {
		if fs.shares[f] > 0 && keep(f) {
			share += fs.shares[f]
		}
	}

	return share
}

func (fs *facts) dependsOn(user, id string) bool {
	return slices.Contains(fs.Entities[user].Dependencies, id)
}

// works reports whether the calls between two entities have their usual errors and times.
func (fs *facts) works(caller, callee string) bool {
	return slices.ContainsFunc(fs.Facts, func(f *fact.Fact) bool { return f.Symptom == fact.Working && f.Caller == caller && f.Entity == callee })
}

// reach returns the part of the harm that a fault of an entity can account for, from minReach to 1. A large system always
// has some unusual metric or log, so these count only as much as their entity has to do with the harm.
func (fs *facts) reach(id string) float64 {
	own := fs.shareOf(func(f *fact.Fact) bool { return f.Entity == id })
	near := fs.shareOf(func(f *fact.Fact) bool { return f.Entity != id && (f.Caller == id || fs.mayUse(f.Entity, id)) })

	return minReach + (1-minReach)*(own+indirect*near)
}

// mayUse reports whether an entity may be harmed by another one, because no calls between them are seen to work. A service
// without spans for its queries may use any store, and any service may use an entity that nothing is known to use,
// but only in its own namespace, and not an entry of the system.
func (fs *facts) mayUse(user, id string) bool {
	if fs.dependsOn(user, id) {
		return !fs.works(user, id)
	}

	if a, b := fs.Entities[user].Namespace, fs.Entities[id].Namespace; a != "" && b != "" && a != b {
		return false
	}

	mayBeStore := fs.Entities[id].Kind == evidence.Database && fs.HasHiddenStore(user)

	return !fs.Entities[id].IsTraced && (!fs.isUsed[id] && !fs.callsServices(id) || mayBeStore)
}

// callsServices reports whether an entity is known to call a service. Without a known user, it is then an entry of the system.
func (fs *facts) callsServices(id string) bool {
	return slices.ContainsFunc(fs.Entities[id].Dependencies, func(used string) bool { return fs.Entities[used].Kind == evidence.Service })
}

// hasHarmedCalls reports whether the calls from one entity to another have a relevant part of the harm.
func (fs *facts) hasHarmedCalls(caller, callee string) bool {
	const minShare = 0.1

	return fs.shareOf(func(f *fact.Fact) bool { return f.Entity == callee && f.Caller == caller }) >= minShare
}
