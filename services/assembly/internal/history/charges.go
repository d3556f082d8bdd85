package history

import (
	"cmp"
	"context"
	"slices"

	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/spanseries"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

// Limits of ListChargesResponse.
const (
	maxEntries = 200
	maxCharges = 200
)

// minChargedSeconds separates charged time from the rounding error that a retraction leaves.
const minChargedSeconds = 1e-6

// ChargeQuery selects entry operations, as described in ListChargesRequest. Service and Owner may
// be empty.
type ChargeQuery struct {
	Range
	Service, Owner string
	// AllEntries removes the limit on the number of entry operations.
	AllEntries bool
}

// Charges returns the entry operations of a range with their charges. It returns ErrNotFound or
// ErrAmbiguous if the query names a service that does not exist or is not unique.
func (rd *Reader) Charges(ctx context.Context, filter ChargeQuery) (*assemblyv1.ListChargesResponse, error) {
	q, err := rd.discover(ctx, filter.Range)
	if err != nil {
		return nil, err
	}

	var serviceID string
	if filter.Service != "" {
		serviceID, err = findService(q.graph.nodes, filter.Service)
		if err != nil {
			return nil, err
		}

		q.senders = map[string]bool{serviceID: true}
	}

	q.scope = scopeCharges
	all, err := q.readAll(ctx)
	if err != nil {
		return nil, err
	}

	var entries []*assemblyv1.EntryOperation
	for key, sums := range q.sumEntries(all) {
		if serviceID != "" && key.service != serviceID {
			continue
		}

		operation := q.graph.entryOperation(key, sums)
		if q.graph.isChargedTo(operation, filter.Owner) {
			entries = append(entries, operation)
		}
	}

	slices.SortFunc(entries, compareEntries)

	limit := maxEntries
	if filter.AllEntries {
		limit = len(entries)
	}
	return truncateEntries(entries, limit), nil
}

// entryKey identifies an entry operation.
type entryKey struct{ service, spanName, spanKind string }

type entrySums struct {
	totals  spanseries.Totals
	charges map[chargeKey]*chargeSums
}

type chargeKey struct{ owner, part, client string }

type chargeSums struct {
	// ownerKind is a value of the label spanseries.OwnerKind.
	ownerKind      string
	seconds, calls float64
	// outcomes counts entries by the label spanseries.Outcome.
	outcomes map[string]float64
}

// sumEntries sums the series of the request ledger by entry operation. It ignores other series.
func (q *query) sumEntries(all []*series) map[entryKey]*entrySums {
	entries := make(map[entryKey]*entrySums)
	for _, s := range all {
		labels := s.GetLabels()
		isCharge := labels[spanseries.Part] != ""
		if !isCharge && s.GetName() != spanseries.Entries {
			continue
		}

		service := q.graph.index.ResolveID(labels[spanseries.Service], "").Service
		sums := entry(entries, entryKey{service: service.ID(), spanName: labels[spanseries.SpanName], spanKind: labels[spanseries.SpanKind]})
		if isCharge {
			q.addCharge(sums, s)
		} else {
			sums.addEntries(s)
		}
	}
	return entries
}

func (e *entrySums) addEntries(s *series) {
	class := spanseries.ClassOf(s)
	for _, inc := range s.GetIncrements() {
		e.totals.AddSum(class, inc.GetCount(), inc.GetDistribution().GetSum())
	}
}

func (q *query) addCharge(e *entrySums, s *series) {
	labels := s.GetLabels()
	owner := q.graph.index.ResolveID(labels[spanseries.Owner], labels[spanseries.OwnerKind])
	key := chargeKey{owner: owner.Service.ID(), part: labels[spanseries.Part], client: q.resolveClient(labels)}

	if e.charges == nil {
		e.charges = make(map[chargeKey]*chargeSums)
	}

	sums := e.charges[key]
	if sums == nil {
		sums = &chargeSums{ownerKind: owner.Dependency, outcomes: make(map[string]float64)}
		e.charges[key] = sums
	}

	for _, inc := range s.GetIncrements() {
		switch s.GetName() {
		case spanseries.ChargedSeconds:
			sums.seconds += inc.GetCount()
		case spanseries.ChargedCalls:
			sums.calls += inc.GetCount()
		case spanseries.ChargedEntries:
			sums.outcomes[labels[spanseries.Outcome]] += inc.GetCount()
		}
	}
}

// resolveClient returns the ID that the client of a charge has in the service graph, or "" if there
// is no client.
func (q *query) resolveClient(labels map[string]string) string {
	id := labels[spanseries.Client]
	if id == "" {
		return ""
	}

	// Charges have no label for the kind of the client. Only a queue can be a client without spans.
	var kind string
	_, sendsSpans := q.progress[sender{service: id}]
	if !sendsSpans && labels[spanseries.Part] == spanseries.PartQueue {
		kind = entity.Queue
	}
	return q.graph.index.ResolveID(id, kind).Service.ID()
}

func (g *graph) entryOperation(key entryKey, e *entrySums) *assemblyv1.EntryOperation {
	operation := &assemblyv1.EntryOperation{
		ServiceId:     key.service,
		SpanName:      key.spanName,
		SpanKind:      tracev1.Span_SpanKind(tracev1.Span_SpanKind_value[key.spanKind]),
		Requests:      round(e.totals.Count),
		TimedRequests: round(e.totals.Durations.Count),
		Failed:        round(e.totals.Errors),
		Seconds:       withoutResidue(e.totals.Durations.Sum),
	}

	var rejected float64
	for key, sums := range e.charges {
		rejected += sums.outcomes[spanseries.OutcomeRejected]
		if charge := g.charge(key, sums); !isEmptyCharge(charge) {
			operation.Charges = append(operation.Charges, charge)
		}
	}

	operation.Rejected = round(rejected)
	slices.SortFunc(operation.Charges, compareCharges)
	return operation
}

func (g *graph) charge(key chargeKey, sums *chargeSums) *assemblyv1.Charge {
	kind := nodeKind(sums.ownerKind)
	if n := g.nodes[key.owner]; n != nil {
		kind = n.kind
	}
	if key.owner == spanseries.Overflow {
		kind = assemblyv1.NodeKind_NODE_KIND_UNSPECIFIED
	}

	return &assemblyv1.Charge{
		OwnerId:    key.owner,
		OwnerKind:  kind,
		Part:       chargePart(key.part),
		ClientId:   key.client,
		Seconds:    withoutResidue(sums.seconds),
		Calls:      round(sums.calls),
		Failed:     round(sums.outcomes[spanseries.OutcomeFailed]),
		Rejected:   round(sums.outcomes[spanseries.OutcomeRejected]),
		Degraded:   round(sums.outcomes[spanseries.OutcomeDegraded]),
		Unfinished: round(sums.outcomes[spanseries.OutcomeUnfinished]),
	}
}

func chargePart(label string) assemblyv1.ChargePart {
	switch label {
	case spanseries.PartSelf:
		return assemblyv1.ChargePart_CHARGE_PART_SELF
	case spanseries.PartTransit:
		return assemblyv1.ChargePart_CHARGE_PART_TRANSIT
	case spanseries.PartPool:
		return assemblyv1.ChargePart_CHARGE_PART_POOL
	case spanseries.PartQueue:
		return assemblyv1.ChargePart_CHARGE_PART_QUEUE
	case spanseries.PartDependency:
		return assemblyv1.ChargePart_CHARGE_PART_DEPENDENCY
	}
	return assemblyv1.ChargePart_CHARGE_PART_UNSPECIFIED
}

func withoutResidue(seconds float64) float64 {
	if seconds < minChargedSeconds {
		return 0
	}
	return seconds
}

// isEmptyCharge reports whether all values of c are zero, as they are after a retraction.
func isEmptyCharge(c *assemblyv1.Charge) bool {
	return c.GetSeconds() == 0 && c.GetCalls() == 0 && outcomeCount(c) == 0
}

func outcomeCount(c *assemblyv1.Charge) uint64 {
	return c.GetFailed() + c.GetDegraded() + c.GetRejected() + c.GetUnfinished()
}

// isChargedTo reports whether an operation has a charge to an owner, given by ID or name. An empty
// owner matches every charge.
func (g *graph) isChargedTo(operation *assemblyv1.EntryOperation, owner string) bool {
	if g.nodes[owner] != nil {
		owner = entity.ExactFilter(owner)
	}

	for _, c := range operation.GetCharges() {
		if entity.MatchService(owner, c.GetOwnerId()) {
			return true
		}
	}
	return false
}

// truncateEntries applies the limits to sorted entry operations.
func truncateEntries(entries []*assemblyv1.EntryOperation, limit int) *assemblyv1.ListChargesResponse {
	resp := &assemblyv1.ListChargesResponse{Entries: entries}
	if len(entries) > limit {
		resp.Entries = entries[:limit]
		resp.Truncated = true
	}

	for _, operation := range resp.GetEntries() {
		if len(operation.GetCharges()) > maxCharges {
			operation.Charges = operation.Charges[:maxCharges]
			resp.Truncated = true
		}
	}
	return resp
}

// compareEntries orders entry operations by time, highest first, and then by their identity.
func compareEntries(a, b *assemblyv1.EntryOperation) int {
	if c := cmp.Compare(b.GetSeconds(), a.GetSeconds()); c != 0 {
		return c
	}
	if c := cmp.Compare(a.GetServiceId(), b.GetServiceId()); c != 0 {
		return c
	}
	if c := cmp.Compare(a.GetSpanName(), b.GetSpanName()); c != 0 {
		return c
	}
	return cmp.Compare(a.GetSpanKind(), b.GetSpanKind())
}

// compareCharges orders charges by time, highest first, and then by owner, part and client.
func compareCharges(a, b *assemblyv1.Charge) int {
	if c := cmp.Compare(b.GetSeconds(), a.GetSeconds()); c != 0 {
		return c
	}
	if c := cmp.Compare(a.GetOwnerId(), b.GetOwnerId()); c != 0 {
		return c
	}
	if c := cmp.Compare(a.GetPart(), b.GetPart()); c != 0 {
		return c
	}
	return cmp.Compare(a.GetClientId(), b.GetClientId())
}
