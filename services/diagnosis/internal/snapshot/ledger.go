package snapshot

import (
	"cmp"
	"maps"
	"slices"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/spanseries"
	"github.com/triflow/triflow/pkg/trace/spanclass"
	"github.com/triflow/triflow/services/diagnosis/internal/scene"
)

var spanKinds = map[string]uint8{
	"SPAN_KIND_INTERNAL": otlp.KindInternal, "SPAN_KIND_SERVER": otlp.KindServer, "SPAN_KIND_CLIENT": otlp.KindClient,
	"SPAN_KIND_PRODUCER": otlp.KindProducer, "SPAN_KIND_CONSUMER": otlp.KindConsumer,
}

type entryKey struct {
	entity, operation string
	kind              uint8
}

// buildEntries returns the entries of the ledger, sorted by entity, operation and kind.
func buildEntries(ledger []*Series, entities *directory) []evidence.Entry {
	byEntry := map[entryKey][]*Series{}
	for i := range ledger {
		labels := ledger[i].Attributes
		key := entryKey{entities.id(labels[spanseries.Service], ""), labels[spanseries.SpanName], spanKinds[labels[spanseries.SpanKind]]}
		byEntry[key] = append(byEntry[key], ledger[i])
	}

	var entries []evidence.Entry
	for _, key := range slices.SortedFunc(maps.Keys(byEntry), compareEntries) {
		e := evidence.Entry{Entity: key.entity, Operation: key.operation, Kind: key.kind}
		for _, s := range byEntry[key] {
			e.Times = evidence.Union(e.Times, s.Times)
		}

		e.Requests = make([]float64, len(e.Times))
		e.Timed = make([]float64, len(e.Times))
		for _, s := range byEntry[key] {
			addToEntry(&e, &s.Series, entities)
			addDurations(&e, s)
		}
		fillColumns(&e)

		slices.SortFunc(e.Charges, compareCharges)
		entries = append(entries, e)
	}

	shareCharges(entries)

	return entries
}

// shareCharges gives the entry of a route an empty charge for each that only its named GraphQL operations have. A request
// that hangs has no name yet, and its missing calls show where it waits. entries must be sorted.
func shareCharges(entries []evidence.Entry) {
	compare := func(e evidence.Entry, key entryKey) int {
		return compareEntries(entryKey{e.Entity, e.Operation, e.Kind}, key)
	}

	for i := range entries {
		named := &entries[i]

		key := entryKey{named.Entity, spanclass.EntryRoute(named.Operation), named.Kind}
		if key.operation == named.Operation {
			continue
		}

		at, hasRoute := slices.BinarySearchFunc(entries, key, compare)
		if !hasRoute {
			continue
		}

		route := &entries[at]

		for _, c := range named.Charges {
			if position, isKnown := slices.BinarySearchFunc(route.Charges, c, compareCharges); !isKnown {
				empty := evidence.Charge{Owner: c.Owner, OwnerKind: c.OwnerKind, Part: c.Part, Client: c.Client}
				route.Charges = slices.Insert(route.Charges, position, empty)
			}
		}

		fillColumns(route)
	}
}

// fillColumns sets the columns of e that have no series. Most are absent, so they share their zeros.
func fillColumns(e *evidence.Entry) {
	zeros := make([]float64, len(e.Times))
	for i := range e.Charges {
		for _, column := range e.Charges[i].Columns() {
			if *column == nil {
				*column = zeros
			}
		}
	}
}

func compareEntries(a, b entryKey) int {
	return cmp.Or(cmp.Compare(a.entity, b.entity), cmp.Compare(a.operation, b.operation), cmp.Compare(a.kind, b.kind))
}

func compareCharges(a, b evidence.Charge) int {
	return cmp.Or(cmp.Compare(a.Owner, b.Owner), cmp.Compare(a.Part, b.Part), cmp.Compare(a.Client, b.Client))
}

func addToEntry(e *evidence.Entry, s *evidence.Series, entities *directory) {
	class := spanseries.Classify(func(name string) string { return s.Attributes[name] })
	if s.Name != spanseries.Entries {
		column := columnOf(chargeOf(e, s.Attributes, entities), s, class)
		if *column == nil {
			*column = make([]float64, len(e.Times))
		}

		addColumn(*column, e.Times, s)
		return
	}

	if class.Excluded {
		return
	}

	addColumn(e.Requests, e.Times, s)
	if !class.Failed && !class.LongRunning {
		addColumn(e.Timed, e.Times, s)
	}
}

// addDurations adds the durations of s, if it has any, to those of e.
func addDurations(e *evidence.Entry, s *Series) {
	if len(s.durations) != len(s.Times) {
		return
	}
	if e.Durations == nil {
		e.Durations = make([][]evidence.Bucket, len(e.Times))
	}

	at := 0
	for i, t := range s.Times {
		for e.Times[at] < t {
			at++
		}

		if len(e.Durations[at]) == 0 {
			e.Durations[at] = s.durations[i]
		} else {
			e.Durations[at] = slices.Concat(e.Durations[at], s.durations[i])
		}
	}
}

// addColumn adds the values of s to a column. times must include the times of s.
func addColumn(column []float64, times []evidence.Time, s *evidence.Series) {
	at := 0
	for i, t := range s.Times {
		for times[at] < t {
			at++
		}

		column[at] += s.Values[i]
	}
}

// columnOf returns the column of c that a series belongs to.
func columnOf(c *evidence.Charge, s *evidence.Series, class spanseries.Class) *[]float64 {
	switch outcome := s.Attributes[spanseries.Outcome]; {
	case s.Name == spanseries.ChargedSeconds && class.Failed:
		return &c.FailedSeconds
	case s.Name == spanseries.ChargedSeconds:
		return &c.Seconds
	case s.Name == spanseries.ChargedCalls && class.Failed:
		return &c.FailedCalls
	case s.Name == spanseries.ChargedCalls:
		return &c.Calls
	case outcome == spanseries.OutcomeFailed:
		return &c.Failed
	case outcome == spanseries.OutcomeDegraded:
		return &c.Degraded
	case outcome == spanseries.OutcomeRejected:
		return &c.Rejected
	}
	return &c.Unfinished
}

// chargeOf returns the charge of e with the given labels, which it adds if necessary.
func chargeOf(e *evidence.Entry, labels map[string]string, entities *directory) *evidence.Charge {
	part := evidence.Part(labels[spanseries.Part])
	owner, kind := entities.owner(labels)

	client := labels[spanseries.Client]
	if client != "" {
		client = entities.id(client, entities.nodes[client])
	}

	for i := range e.Charges {
		if c := &e.Charges[i]; c.Owner == owner && c.Part == part && c.Client == client {
			return c
		}
	}

	e.Charges = append(e.Charges, evidence.Charge{Owner: owner, OwnerKind: kind, Part: part, Client: client})
	return &e.Charges[len(e.Charges)-1]
}

// owner returns the entity that the labels of a charge name.
func (d *directory) owner(labels map[string]string) (id string, kind evidence.EntityKind) {
	owner, client := labels[spanseries.Owner], labels[spanseries.Client]
	part := evidence.Part(labels[spanseries.Part])
	if owner == client && (part == evidence.PartDependency || part == evidence.PartPool) {
		return entity.Unidentified(d.id(client, ""), ""), evidence.External
	}

	dependency := labels[spanseries.OwnerKind]
	id = d.id(owner, dependency)
	if dependency != "" {
		id = cmp.Or(d.ledgerCallee(target{client, owner}), id)
	}
	return id, cmp.Or(d.kinds[id], scene.KindOf(dependency))
}

func (d *directory) ledgerCallee(t target) string {
	callee, isCached := d.ledgerCallees[t]
	if !isCached {
		callee = d.callee(t)
		d.ledgerCallees[t] = callee
	}
	return callee
}
