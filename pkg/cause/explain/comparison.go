package explain

import (
	"maps"
	"slices"

	"github.com/triflow/triflow/pkg/cause"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/diff"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/identity"
	"github.com/triflow/triflow/pkg/otlp/semantics"
)

// Query selects a period and a scope of package diff.
type Query struct {
	Period evidence.Range `json:"period"`
	// Services has IDs, and Routes has span names. An empty list selects all.
	Services []string `json:"services,omitempty"`
	Routes   []string `json:"routes,omitempty"`
	// IncludesSystem is as in diff.Scope.
	IncludesSystem bool `json:"includesSystem,omitempty"`
	// Affected is as in diff.Input.
	Affected []string `json:"affected,omitempty"`
	// IsChronic is true if the harm has no healthy time to compare with.
	IsChronic bool `json:"isChronic,omitempty"`
	// Conditions is not stored, because the result has their facts.
	Conditions []diff.Condition `json:"-"`
}

// Comparison is the result of package diff for a query. Its entities are those of the identity table. It is immutable.
type Comparison struct {
	Query Query `json:"query"`
	cause.Input
	Aliases []Alias `json:"aliases,omitempty"`
	// Measured has the entities whose requests have metrics.
	Measured map[string]bool `json:"measured,omitempty"`
	// Instances has the latest instance ID of each replica.
	Instances map[string]string `json:"instances,omitempty"`
	// Baseline is the time with which the period was compared. It may be empty.
	Baseline []evidence.Range `json:"baseline,omitempty"`
}

// Resolve returns the entity that an ID means in the calls of caller, which may be empty.
func (c *Comparison) Resolve(id, caller string) string {
	for _, a := range c.Aliases {
		if a.Alias == id && (a.Caller == "" || a.Caller == caller) {
			return a.ID
		}
	}

	return id
}

// Alias is another ID of an entity.
type Alias struct {
	ID    string `json:"id"`
	Alias string `json:"alias"`
	// Caller is set if the alias has this meaning only in the calls of one service, as the name of a store without an address has.
	Caller string `json:"caller,omitempty"`
}

// NewComparison returns the comparison with a result of diff.Facts.
func NewComparison(q Query, in *diff.Input, facts []*fact.Fact, table *identity.Table) *Comparison {
	out := &Comparison{Query: q, Aliases: storeAliases(in, table), Instances: in.Instances()}
	out.Facts = facts
	out.Entities = map[string]cause.Entity{}

	for _, e := range table.Entities() {
		described := cause.Entity{Kind: evidence.EntityKind(e.Kind), IsTraced: e.IsTraced, IsUnnamed: e.IsUnnamed()}

		for _, used := range slices.SortedFunc(maps.Keys(e.Dependencies), identity.Compare) {
			described.Dependencies = append(described.Dependencies, used.ID())
		}

		for _, alias := range slices.Sorted(maps.Keys(e.Aliases)) {
			out.Aliases = append(out.Aliases, Alias{ID: e.ID(), Alias: alias})
		}

		out.Entities[e.ID()] = described
	}

	addSenders(out, in, table)
	addMeasuredCalls(out, in.Metrics)

	for _, r := range in.Baseline {
		out.Baseline = append(out.Baseline, evidence.Range{Start: evidence.Time(r.Start), End: evidence.Time(r.End)})
	}

	return out
}

// addSenders records which entities send metrics, and which of these measure their requests.
func addSenders(out *Comparison, in *diff.Input, table *identity.Table) {
	for _, s := range in.Senders {
		if id := table.Sender(s.Service.ID(), s.Replica()).ID(); s.Signal == entity.Metrics && slices.ContainsFunc(s.Windows, in.Period.Contains) {
			e := out.Entities[id]
			e.SendsMetrics = true
			out.Entities[id] = e
		}
	}

	out.Measured = map[string]bool{}

	for _, m := range in.Metrics {
		if class := m.Meaning.Class; !m.Meaning.Client && (class == semantics.Latency || class == semantics.Errors || m.Meaning.HasOutcome) {
			out.Measured[table.Sender(m.Service, m.Replica).ID()] = true
		}
	}
}

// addMeasuredCalls adds the dependencies of the entities without spans.
func addMeasuredCalls(out *Comparison, metrics []diff.Metric) {
	for _, m := range metrics {
		if e := out.Entities[m.Entity]; m.Peer != "" && !e.IsTraced && !slices.Contains(e.Dependencies, m.Peer) {
			e.Dependencies = append(e.Dependencies, m.Peer)
			out.Entities[m.Entity] = e
		}
	}
}

// storeAliases returns the entity that each service means by the peers of its calls.
func storeAliases(in *diff.Input, table *identity.Table) (aliases []Alias) {
	isListed := map[Alias]bool{}

	for _, r := range slices.Concat(in.Rows, in.BaselineRows) {
		if r.Peer.ID == "" || r.Peer.Address != "" || r.Callee.Service != "" {
			continue
		}

		callee := table.Callee(&r.Key)
		if callee == nil || callee.ID() == r.Peer.ID {
			continue
		}

		if a := (Alias{ID: callee.ID(), Alias: r.Peer.ID, Caller: r.Service}); !isListed[a] {
			isListed[a] = true
			aliases = append(aliases, a)
		}
	}

	return aliases
}
