package spancount

import (
	"github.com/triflow/triflow/pkg/delivery/increments"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/spanseries"
	"github.com/triflow/triflow/pkg/summary"
	"github.com/triflow/triflow/pkg/trace/spanclass"
)

// maxOwners limits the accounts of one entry operation.
const maxOwners = 200

// part is a value of the label spanseries.Part.
type part uint8

const (
	// wholeEntry marks the account of the entries themselves, which has no owner.
	wholeEntry part = iota
	partSelf
	partTransit
	partPool
	partQueue
	partDependency
)

// outcome selects the series of an account.
type outcome uint8

const (
	// succeeded and failed accounts have the time and the calls of such entries.
	succeeded outcome = iota
	failed
	// These four count the entries for whose outcome the owner is responsible.
	causedFailure
	causedRejection
	leftUnfinished
	causedDegradation
	// This value occurs only in the journals of format 9.
	awaitedRevision
	// summarized marks an account that is a row of the summary instead of a series.
	summarized
)

var (
	partLabels = [...]string{
		partSelf: spanseries.PartSelf, partTransit: spanseries.PartTransit, partPool: spanseries.PartPool,
		partQueue: spanseries.PartQueue, partDependency: spanseries.PartDependency,
	}
	outcomeLabels = [...]string{
		causedFailure: spanseries.OutcomeFailed, causedRejection: spanseries.OutcomeRejected,
		leftUnfinished: spanseries.OutcomeUnfinished, causedDegradation: spanseries.OutcomeDegraded,
	}
)

// subject is the owner of a span and its part in the entry. client is nil for partSelf.
type subject struct {
	owner, client *node
	part          part
}

// accountFields holds the labels of the ledger series.
type accountFields struct {
	Tenant, Service, Name string
	Kind                  uint8
	Marks                 spanclass.Marks
	Owner, Client         string
	OwnerKind             spanclass.PeerKind
	Part                  part
	Outcome               outcome
	// Stage is set only in the journals of format 9.
	Stage stage `json:",omitempty"`
	// Row is set for the outcome summarized.
	Row summary.Key `json:",omitzero"`
}

// account is one line of the request ledger.
type account struct {
	accountFields
	symbol symbol
	// seconds is nil if the account only counts entries. count is nil for wholeEntry.
	seconds, count *increments.Series
	// row replaces both for the outcome summarized.
	row *summary.Series
	// position is the index of the latest posting to the account; see ledgerBuilder.add.
	position int
}

func newAccount(f accountFields) *account {
	a := &account{accountFields: f}
	if f.Outcome == summarized {
		a.row = summary.NewSeries(f.Tenant, &f.Row)
		return a
	}

	labels := []string{spanseries.Service, f.Service, spanseries.SpanName, f.Name, spanseries.SpanKind, "SPAN_KIND_" + spanKinds[f.Kind]}

	if f.Part == wholeEntry {
		labels = append(labels, spanseries.Failed, flag(f.Outcome == failed))
		a.seconds = increments.NewSeries(f.Tenant, spanseries.Entries, withMarks(f.Marks, labels...)...)
		return a
	}

	labels = append(labels,
		spanseries.Owner, f.Owner, spanseries.OwnerKind, nodeKinds[f.OwnerKind],
		spanseries.Part, partLabels[f.Part], spanseries.Client, f.Client)
	if f.Outcome >= causedFailure {
		a.count = increments.NewSeries(f.Tenant, spanseries.ChargedEntries, append(labels, spanseries.Outcome, outcomeLabels[f.Outcome])...)
		return a
	}

	labels = append(labels, spanseries.Failed, flag(f.Outcome == failed))
	a.seconds = increments.NewSeries(f.Tenant, spanseries.ChargedSeconds, labels...)
	a.count = increments.NewSeries(f.Tenant, spanseries.ChargedCalls, labels...)
	return a
}

// posting is the contribution of one entry to one account.
type posting struct {
	account      *account
	window       int64
	weight       float64
	nanos, count uint64
}

// countPostings adds or retracts postings.
func (c *Counter) countPostings(postings []posting, sign float64, trace id.Trace) {
	var counted *posting // the charge that has been counted with its entry

	for i := range postings {
		p := &postings[i]
		a, weight := p.account, sign*p.weight

		switch {
		case p == counted:
		case a.row != nil:
			c.summaries.Observe(a.row, p.window, p.nanos, weight, trace)
		case a.Stage == provisional, a.Outcome == awaitedRevision: // these series are no longer written
		case a.Part == wholeEntry:
			views := increments.Views{Histograms: [2]*increments.Series{a.seconds}}
			if counted = chargeOf(p, postings[i+1:]); counted != nil {
				views.Row = counted.account.row
			}

			c.requests.Observe(views, p.window, p.nanos, weight, trace)
		default:
			if p.nanos > 0 {
				c.sums.AddDuration(a.seconds, p.window, p.nanos, weight)
			}
			if p.count > 0 {
				c.sums.Add(a.count, p.window, float64(p.count)*weight)
			}
		}
	}
}

// chargeOf returns the posting to a row of the measure summary.Charged that is the same observation as an entry, or nil. A
// revised entry has none, and neither has an entry whose weight is rounded.
func chargeOf(entry *posting, later []posting) *posting {
	for i := range later {
		p := &later[i]

		switch a := p.account; {
		case a.row == nil && a.Part == wholeEntry:
			return nil
		case a.Row.Measure == summary.Charged && p.window == entry.window && p.nanos == entry.nanos && p.weight == entry.weight:
			return p
		}
	}

	return nil
}

// accountKey consists of words without padding, which a map hashes fastest.
type accountKey struct {
	entry, owner, client uint64
	// traits has the period, the part, the outcome and the marks.
	traits uint64
}

// accountTable interns accounts and limits their number.
type accountTable struct {
	limits   Limits
	limiter  limiter
	byKey    cache[accountKey, account]
	byFields cache[accountFields, account]
}

// namedEntry is an entry with the name and the key of its operation.
type namedEntry struct {
	*span
	route, graphQL string
	key            uint64
	stage          stage
}

// name gives an entry the results of spanclass.EntryOperation. A proxy keeps its own name if it has too many routes.
// Clients choose the GraphQL operations, so these have a separate limit, beyond which an entry has only its route.
func (t *accountTable) name(entry *span, route, graphQL string) namedEntry {
	op := entry.op
	named := namedEntry{span: entry, route: op.Name, key: op.childFact}

	if route != op.Name {
		key := childFact(op.ServiceKey, route, op.Kind)
		if !t.limiter.admit(hash(op.ServiceKey, "routes"), key, entry.end, t.limits.Operations) {
			return named
		}

		named.route = route
		named.key = key
	}

	if graphQL == "" {
		return named
	}

	if key := hash(named.key, graphQL); t.limiter.admit(hash(op.ServiceKey, "graphql"), key, entry.end, t.limits.Operations) {
		named.graphQL = graphQL
		named.key = key
	}

	return named
}

// get returns the account of an entry for a subject, which is empty for the entry itself.
func (t *accountTable) get(entry *namedEntry, marks spanclass.Marks, s subject, o outcome) *account {
	op := entry.op
	key := accountKey{
		entry:  entry.key,
		traits: entry.end>>periodBits<<24 | uint64(s.part)<<16 | uint64(o)<<8 | uint64(marks),
	}
	if s.owner != nil {
		key.owner = s.owner.key
	}
	if s.client != nil {
		key.client = s.client.key
	}
	if a := t.byKey.get(key); a != nil {
		return a
	}

	name := spanclass.EntryName(entry.route, entry.graphQL)

	f := accountFields{Tenant: op.Tenant, Service: op.Service, Name: name, Kind: op.Kind, Marks: marks, Part: s.part, Outcome: o}
	switch {
	case s.owner == nil:
	case !t.admit(entry.span, key, s.part):
		f.Owner = spanseries.Overflow
	default:
		f.Owner = s.owner.id
		f.OwnerKind = s.owner.kind
		if s.client != nil {
			f.Client = s.client.id
		}
	}

	a := t.byFields.get(f)
	if a == nil {
		a = newAccount(f)
		t.byFields.put(f, a)
	}
	t.byKey.put(key, a)
	return a
}

// admit ignores the outcome, so that the first failure of an owner keeps its name.
func (t *accountTable) admit(entry *span, key accountKey, p part) bool {
	owner := combine(combine(key.owner, key.client), uint64(p))
	if !t.limiter.admit(key.entry, owner, entry.end, maxOwners) {
		return false
	}

	op := entry.op
	return t.limiter.admitShared(op.TenantKey, op.ServiceKey, combine(key.entry, owner), entry.end, t.limits.Accounts, t.limits.Services)
}
