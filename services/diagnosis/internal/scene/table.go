package scene

import (
	"cmp"
	"maps"
	"slices"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/diff"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/identity"
	"github.com/triflow/triflow/pkg/summary"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

var sources = map[entity.Signal]evidence.Source{entity.Traces: evidence.Spans, entity.Logs: evidence.Logs, entity.Metrics: evidence.Metrics}

// FromTable returns a scene without traces whose names come from an identity table. It sets in.Senders. rows are the
// summaries from which the table was built. owners has further entities, which need not send telemetry.
func FromTable(in *Input, table *identity.Table, senders []diff.Sender, rows []*summary.Row, owners []string) *evidence.Snapshot {
	out := &evidence.Snapshot{Range: in.Range, Complete: in.Complete, Edges: edgesOf(table, rows)}
	entities := &Directory{Kinds: Kinds{}, Resolve: table.Resolve, Host: func(name string) string { return entity.Service{Name: name}.ID() }}

	in.Senders = sendersOf(table, senders)

	for _, e := range table.Entities() {
		if e.Name != entity.UnknownService {
			entities.Kinds.Add(e.ID(), KindOf(e.Kind))
		}
	}

	for _, s := range in.Senders {
		if s.Host != "" && (s.Pod != "" || s.Namespace != "") {
			entities.addHost(s.Host)
		}
		if s.Source == evidence.Spans {
			out.Series = append(out.Series, presenceOf(s))
		}
	}

	AddChanges(out, in, entities)

	for _, id := range owners {
		if len(table.Find(id)) == 0 {
			entities.Kinds.Add(id, evidence.Service)
		}
	}

	out.Entities = Entities(in.Senders, entities.Kinds)

	return out
}

// sendersOf assigns senders to their entities. It omits the senders that identify no service.
func sendersOf(table *identity.Table, all []diff.Sender) (senders []Sender) {
	for _, s := range all {
		resolved := table.Resolve(s.Resource)
		if len(s.Windows) == 0 || resolved.IsUnnamed() {
			continue
		}

		next := Sender{Entity: table.Sender(s.Service.ID(), s.Replica()).ID(), Resource: resolved, Source: sources[s.Signal]}
		for _, t := range s.Windows {
			next.Times = append(next.Times, evidence.Time(t))
		}

		senders = append(senders, next)
	}

	versions := TemplateVersions(senders)

	for i := range senders {
		s := &senders[i]
		s.Version = cmp.Or(s.Version, versions[Instance{s.Entity, s.Instance}])
	}

	return senders
}

// presenceOf returns a series with the value 1 in each window of a sender.
func presenceOf(s Sender) evidence.Series {
	ones := slices.Repeat([]float64{1}, len(s.Times))
	return evidence.Series{Entity: s.Entity, Instance: s.Instance, Source: s.Source, Signal: evidence.Items, Times: s.Times, Values: ones, Counts: ones}
}

// edgesOf returns the dependencies of a table, sorted. A message leads from its producer through its queue to its consumer.
func edgesOf(table *identity.Table, rows []*summary.Row) (edges []evidence.Edge) {
	type pair struct{ caller, callee *identity.Entity }

	isAsync, isCalled, isIndirect := map[pair]bool{}, map[pair]bool{}, map[pair]bool{}

	for _, r := range rows {
		sender, callee := table.Sender(r.Service, r.Replica), table.Callee(&r.Key)
		if r.Role != summary.Send {
			isCalled[pair{sender, callee}] = true
			continue
		}

		isAsync[pair{sender, callee}] = true

		if r.Callee.Service != "" {
			consumer := table.Sender(r.Callee.Service, "")

			isAsync[pair{cmp.Or(callee, sender), consumer}] = true
			isIndirect[pair{sender, consumer}] = callee != nil
		}
	}

	all := maps.Clone(isAsync)

	for _, e := range table.Entities() {
		for used := range e.Dependencies {
			if p := (pair{e, used}); isCalled[p] || !isIndirect[p] {
				all[p] = isAsync[p] && !isCalled[p]
			}
		}
	}

	for p, async := range all {
		if p.callee != nil && p.callee != p.caller {
			edges = append(edges, evidence.Edge{Caller: p.caller.ID(), Callee: p.callee.ID(), Async: async})
		}
	}

	slices.SortFunc(edges, func(a, b evidence.Edge) int {
		return cmp.Or(cmp.Compare(a.Caller, b.Caller), cmp.Compare(a.Callee, b.Callee))
	})

	return edges
}

// AddTraces adds stored traces to s. resolve returns the entity that an ID or an address means in the calls of a caller.
func AddTraces(s *evidence.Snapshot, stored []*evidencev1.Trace, resolve func(id, caller string) string) {
	isEntity := map[string]bool{}
	for _, e := range s.Entities {
		isEntity[e.ID] = true
	}

	resolved := map[[2]string]string{}

	entityOf := func(id, caller string) string {
		key := [2]string{id, caller}
		if _, isKnown := resolved[key]; !isKnown {
			resolved[key] = resolve(id, caller)
		}

		return resolved[key]
	}

	for _, t := range Traces(stored) {
		for i := range t.Spans {
			span := &t.Spans[i]
			span.Peer = entityOf(span.Peer, span.Entity)
			span.Entity = entityOf(span.Entity, "")

			switch {
			case span.Connect && span.Parent >= 0 && t.Spans[span.Parent].Entity == span.Entity && t.Spans[span.Parent].Peer != "":
				span.Peer = t.Spans[span.Parent].Peer
			case !isEntity[span.Peer]:
				span.Peer = ""
			}
		}

		if len(t.Spans) > 0 {
			s.Traces = append(s.Traces, t)
		}
	}

	slices.SortFunc(s.Traces, func(a, b evidence.Trace) int { return cmp.Or(cmp.Compare(a.Start, b.Start), cmp.Compare(a.ID, b.ID)) })
	s.Traces = slices.CompactFunc(s.Traces, func(a, b evidence.Trace) bool { return a.ID == b.ID })
}
