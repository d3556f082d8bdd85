// Package snapshot builds an evidence.Snapshot from stored telemetry. It attributes series to
// entities and derives the call graph and the changes.
package snapshot

import (
	"cmp"
	"maps"
	"slices"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/evidence"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/scene"
)

// maxOperations limits the operations of a service that have series. The others are still part of
// the series of the service.
const maxOperations = 30

// Input is the stored telemetry of a snapshot.
type Input struct {
	Range    evidence.Range
	Complete evidence.Time
	Series   []Series
	// Ledger has the series with the signal evidence.Ledger. They are not modified.
	Ledger []*Series
	// AsOf, if set, selects the charges that the ledger had at that time.
	AsOf      evidence.Time
	Traces    []Trace
	Templates []*logsv1.LogTemplate
	Events    []*evidencev1.KubernetesEvent
	Watched   scene.Watched
	// Aliases is knowledge.Base.Aliases.
	Aliases  map[string]string
	Warnings []string
	Partial  bool
}

// ActiveWindows returns the sorted ends of the windows in which a source has any data.
func (in *Input) ActiveWindows(source evidence.Source) (windows []evidence.Time) {
	for i := range in.Series {
		if s := &in.Series[i]; s.Signal == evidence.Items && s.Source == source {
			next := 0
			for _, t := range s.Times {
				for next < len(windows) && windows[next] < t {
					next++
				}
				if next == len(windows) || windows[next] != t {
					windows = slices.Insert(windows, next, t)
				}
			}
		}
	}
	return windows
}

// Build returns the snapshot of in. It overwrites the elements of in.Series, and shares their points
// and the spans of in.Traces with the result.
func Build(in *Input) *evidence.Snapshot {
	if len(in.Events)+len(in.Watched.Edits)+len(in.Watched.Problems) > 0 { // events are changes of their objects, not logs of a service
		in.Series = slices.DeleteFunc(in.Series, func(s Series) bool { return s.Source == evidence.Logs && s.resource.IsUnnamed() })
	}

	entities, templates := newDirectory(in), newTemplateTable(in.Templates)
	overhead := findOverhead(in)
	drops := findDrops(in.Series, entities)

	kept := in.Series[:0]
	for i := range in.Series {
		s := &in.Series[i]
		if s.Signal == evidence.LogRecords {
			s.Name = templates.currentID(s.Name)
		}
		if !overhead.includes(s) && entities.attribute(s) {
			kept = append(kept, *s)
		}
	}

	in.Series = kept
	setTemplateVersions(in.Series)
	out := &evidence.Snapshot{
		Range: in.Range, Complete: in.Complete, Series: limitOperations(mergeSeries(withEarlierZeros(in.Series))),
		Drops: drops, Warnings: slices.Compact(slices.Sorted(slices.Values(in.Warnings))), Partial: in.Partial,
	}
	out.Traces, out.Edges = buildTraces(in, entities)
	out.Edges = edges(in.Series, entities, out.Edges)

	revisions := findRevisions(in.Ledger)
	out.Revisions = revisions.ranges()
	out.Entries = buildEntries(revisions.ledgerAsOf(in.Ledger, in.AsOf), entities)

	described := &scene.Input{Range: in.Range, Complete: in.Complete, Senders: senders(in.Series), Events: in.Events, Watched: in.Watched}
	scene.AddChanges(out, described, entities.forScene())

	out.Entities, out.Templates = entities.list(in.Series), templates.used
	for i := range out.Templates {
		out.Templates[i].Entity = entities.id(out.Templates[i].Entity, "")
	}
	return out
}

// edges adds the edges of series to out and sorts it. An edge with any synchronous call is synchronous.
// A queue depends on its broker.
func edges(series []Series, entities *directory, out []evidence.Edge) []evidence.Edge {
	async := map[evidence.Edge]bool{}
	for id, kind := range entities.kinds {
		broker := entities.alias(entities.index.Broker(entity.ParseService(id)))
		if callee := broker.Service.ID(); kind == evidence.Queue && entities.kinds[callee] == evidence.Queue && callee != id {
			async[evidence.Edge{Caller: id, Callee: callee}] = false
		}
	}

	for i := range series {
		s := &series[i]
		e := evidence.Edge{Caller: s.Entity, Callee: s.Peer}
		if s.Peer == "" {
			continue
		}

		allAsync, seen := async[e]
		mayBecomeSync := allAsync && s.Signal == evidence.Requests
		if !seen || mayBecomeSync {
			async[e] = s.async
		}
	}

	for e := range async {
		e.Async = async[e]
		out = append(out, e)
	}
	slices.SortFunc(out, compareEdges)
	return slices.Compact(out)
}

// compareEdges orders edges by caller and then by callee.
func compareEdges(a, b evidence.Edge) int {
	if c := cmp.Compare(a.Caller, b.Caller); c != 0 {
		return c
	}
	return cmp.Compare(a.Callee, b.Callee)
}

// mergeSeries sorts series and combines the derived ones that have the same subject, such as those of
// merged templates.
func mergeSeries(series []Series) []evidence.Series {
	type key = [7]string
	groups := map[key][]evidence.Series{}

	for i := range series {
		s := &series[i]
		k := key{s.Entity, string(s.Source), s.Peer, s.Operation, s.Instance, string(s.Signal), s.Name}
		groups[k] = append(groups[k], s.Series)
	}

	keys := slices.SortedFunc(maps.Keys(groups), func(a, b key) int { return slices.Compare(a[:], b[:]) })
	out := make([]evidence.Series, 0, len(series))
	for _, k := range keys {
		if group := groups[k]; group[0].Signal == "" {
			out = append(out, group...)
		} else {
			out = append(out, combine(group))
		}
	}
	return out
}

// limitOperations keeps the operations of each service with the most errors, then the most time.
func limitOperations(series []evidence.Series) []evidence.Series {
	type operation struct{ entity, name string }
	totals := map[evidence.Signal]map[operation]float64{evidence.Errors: {}, evidence.Latency: {}}

	for i := range series {
		if s := &series[i]; s.Operation != "" && totals[s.Signal] != nil {
			total := 0.0
			for j, v := range s.Values {
				total += v * s.Counts[j]
			}

			totals[s.Signal][operation{s.Entity, s.Operation}] = total
		}
	}

	failures, seconds := totals[evidence.Errors], totals[evidence.Latency]
	byPriority := func(a, b operation) int {
		if c := cmp.Compare(failures[b], failures[a]); c != 0 {
			return c
		}
		if c := cmp.Compare(seconds[b], seconds[a]); c != 0 {
			return c
		}
		return cmp.Compare(a.name, b.name)
	}
	ranked := slices.SortedFunc(maps.Keys(seconds), byPriority)

	count := map[string]int{}
	excess := map[operation]bool{}
	for _, op := range ranked {
		count[op.entity]++
		excess[op] = count[op.entity] > maxOperations
	}
	return slices.DeleteFunc(series, func(s evidence.Series) bool { return excess[operation{s.Entity, s.Operation}] })
}
