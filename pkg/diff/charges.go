package diff

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/identity"
	"github.com/triflow/triflow/pkg/summary"
)

// entryKey is a type of request, job or message that enters the system.
type entryKey struct{ service, name, detail string }

func entryOf(r *row) entryKey { return entryKey{r.Service, r.Name, r.Detail} }

// chargeSite is the work that requests are charged to, with the way in which they end.
type chargeSite struct {
	edge
	entry   string
	role    summary.Role
	outcome summary.Outcome
	status  string
	// lacksBackend is true for the successful requests to a proxy without client spans that have no span of its backend.
	lacksBackend bool
}

func siteOf(r *row) chargeSite {
	isOwnSpan := r.Role == summary.Call && r.Flags&summary.Origin != 0 && r.Callee.Service == "" && r.Peer == summary.Peer{}
	return chargeSite{r.edge, r.Service, r.Role, r.Outcome, r.Status, isOwnSpan && !r.hasError()}
}

// charge adds up the unusual harm of one site over its entries.
type charge struct {
	group
	// count is the number of harmed requests beyond the usual ones, among total requests of their entries.
	count, total       float64
	harm, addedSeconds float64
}

func (ch *charge) isDelay() bool { return ch.addedSeconds > 0 }

// compareCharges counts the harmed entries by the work of an affected entity in which they fail, or in which they spend most of their time.
func (c *comparison) compareCharges() {
	var sites []chargeSite

	bySite := map[chargeSite]*charge{}
	rows := c.selectCharges()
	byName := groupBy(rows, func(r *row) entryKey { return entryKey{service: r.Service, name: r.Name} })
	byPath := groupBy(rows, func(r *row) entryKey { return entryKey{service: r.Service, detail: r.Detail} })

	for key, entry := range groupBy(rows, entryOf).all {
		// A request that ends before it is routed has another name, but its usual path. A rare path is compared with its route.
		reference := entry
		if reference.before.Count < minBaselineCount && key.detail != "" {
			reference = byPath.get(entryKey{service: key.service, detail: key.detail})
		}

		isServed := slices.ContainsFunc(reference.rows, isUsualSuccess)

		if reference.before.Count < minBaselineCount {
			reference = byName.get(entryKey{service: key.service, name: key.name})
			isServed = isServed || strings.Contains(key.name, "/") && slices.ContainsFunc(reference.rows, isUsualSuccess)
		}

		for site, g := range groupBy(entry.current(), siteOf).all {
			// Scanners try paths that were never served.
			if site.outcome == summary.Rejected && !isServed || !c.isAffected(site.entities()[0].ID()) || !c.includes(site.sender) {
				continue
			}

			next := measureCharge(site, g, entry, reference)
			if next.count <= 0 {
				continue
			}

			if bySite[site] == nil {
				bySite[site] = &charge{}
				sites = append(sites, site)
			}

			bySite[site].merge(next)
		}
	}

	for _, site := range sites {
		c.facts = append(c.facts, c.chargeFact(site, bySite[site]))
	}
}

func isUsualSuccess(r *row) bool { return r.inBaseline && !r.hasError() }

// selectCharges returns the charges of the selected routes. The edge of each row is the charged work.
func (c *comparison) selectCharges() (rows []*row) {
	for i, r := range slices.Concat(c.Charges, c.BaselineCharges) {
		isSelected := slices.ContainsFunc(c.Scope.Routes, step{name: r.Name, detail: r.Detail}.hasRoute)

		if isSelected || len(c.Scope.Routes) == 0 {
			rows = append(rows, &row{Row: r, edge: c.chargedEdge(r), inBaseline: i >= len(c.Charges)})
		}
	}

	return rows
}

func (c *comparison) chargedEdge(r *summary.Row) edge {
	owner := func() *identity.Entity { return c.table.Sender(entity.Identified(r.Charge.Owner), "") }

	if r.Charge.Client == "" {
		return edge{sender: owner()}
	}

	client := c.table.Sender(r.Charge.Client, "")
	if r.Callee.Service != "" || r.Role == summary.Send {
		return edge{client, owner()}
	}

	// Only the table knows which store a call without an address reaches.
	call := summary.Key{Step: summary.Step{Service: r.Charge.Client, Peer: r.Peer}, Role: summary.Call}
	if callee := c.table.Callee(&call); callee != nil {
		return edge{client, callee}
	}

	return edge{client, owner()}
}

// measureCharge returns the unusual harm in the rows of the period that one entry has at a site. reference has the baseline of that entry.
func measureCharge(site chargeSite, g, entry, reference *group) charge {
	usual := reference.where(func(r *row) bool { return r.inBaseline && siteOf(r) == site })
	scale := ratio(entry.now.Count, reference.before.Count)

	failures := func(count, before float64) charge {
		if !isUnusual(count, before*scale) {
			return charge{}
		}

		return charge{group: *g, count: count - before*scale, total: entry.now.Count, harm: count - before*scale}
	}

	if site.outcome != summary.OK {
		return failures(g.now.Count, usual.before.Count)
	}

	timed := reference.where(func(r *row) bool { return isUsualSuccess(r) && !r.waits() })
	g = g.where(func(r *row) bool { return !r.waits() })

	if timed.before.Count < minBaselineCount {
		return charge{}
	}

	// Such a proxy may report success although it could not reach its backend. Its requests then end at once.
	if limit := timed.before.Quantile(0.5) / countFactor; site.lacksBackend && g.now.Mean() < limit {
		return failures(g.now.Count-countAbove(&g.now, limit), usual.before.Count-countAbove(&usual.before, limit))
	}

	s := measureSlowdown(g, &timed.before)

	expected := countAbove(&usual.before, s.limit) * scale
	if !isUnusual(s.slow, expected) {
		return charge{}
	}

	found := charge{group: *g, count: s.slow - expected, total: entry.now.Count}
	found.harm = max(0, s.harmOf(&g.now)-s.harmOf(&usual.before)*scale)

	for seconds, count := range g.now.Buckets {
		if seconds > s.limit {
			found.addedSeconds += count * (seconds - timed.before.Mean()) * found.count / s.slow
		}
	}

	return found
}

func (ch *charge) merge(other charge) {
	ch.add(other.rows...)
	ch.count += other.count
	ch.total += other.total
	ch.harm += other.harm
	ch.addedSeconds += other.addedSeconds
}

// chargeFact returns the fact of the harm at a site.
func (c *comparison) chargeFact(site chargeSite, ch *charge) *fact.Fact {
	f := chargedSymptom(site, ch)
	assignUnnamedCall(f)

	f.Source = fact.Charges
	f.Entry = c.table.Sender(site.entry, "").ID()
	f.Harm = ch.harm
	f.Onset = evidence.Time(ch.onset())
	f.IsJob = ch.largest().Flags&summary.Background != 0 && f.Entity == f.Entry && site.role != summary.Send
	f.Text = describeCharge(ch, f)

	// A pause of a busy machine delays a few requests.
	isTypical := 2*ch.count >= ch.total && ch.now.ActiveSlots() >= minNotableSlots
	f.IsMinor = ch.count < minNotableCount || ch.harm < minNotableCount && !isTypical
	f.Strength = saturate(ch.count, 1)

	if f.IsMinor && len(c.Affected) == 0 {
		f.Strength *= factorMinor
	}
	if traces := ch.source().Traces; len(traces) > 0 {
		f.TraceID = traces[0].String()
	}

	// The time of each retry is charged to the callee too.
	for _, timeout := range c.facts {
		isOfCalls := timeout.Symptom == fact.ShortTimeout && timeout.Callee == f.Entity && cmp.Or(f.Caller, timeout.Entity) == timeout.Entity

		if isOfCalls && (f.IsDelay() || fact.IsDeadlineExceeded(f.Quote)) {
			assignShortTimeout(f, timeout.Entity, timeout.Callee)
		}
	}

	return f
}

// chargedSymptom returns a fact with the symptom and the error of a site.
func chargedSymptom(site chargeSite, ch *charge) *fact.Fact {
	top := ch.largest()

	if site.role == summary.Send {
		return site.factOf(fact.Lag)
	}
	if ch.isDelay() {
		return timeFact(top)
	}

	message := ch.where(func(r *row) bool { return r.Template != "" }).message()
	if message == summary.Overflow {
		message = statusText(site.status)
	}

	// A charged call is the origin of its error, so no span of its callee has that error.
	origin := *top.Row
	origin.Callee = summary.Callee{}

	// The time of a request may belong to earlier calls than one that is refused.
	waited := ch.now.Mean()
	if fact.IsUnreachable(message) {
		waited = 0
	}

	f := failureFact(&row{Row: &origin, edge: site.edge}, waited)
	f.Quote = message
	f.Status = statusText(site.status)
	f.FailureRatio = ratio(ch.now.Count, ch.total)

	if waited >= summary.HangTime.Seconds() {
		f.FailedSeconds = waited
	}

	return f
}

// statusText returns a status code as a span without a message reports it.
func statusText(status string) string {
	if _, err := strconv.Atoi(status); err == nil && len(status) == len("500") {
		return "HTTP " + status
	}

	return status
}

func describeCharge(ch *charge, f *fact.Fact) string {
	name := entity.ServiceName(f.Entry)
	if names := groupBy(ch.rows, func(r *row) string { return r.Name }).keys; len(names) == 1 && names[0] != "" {
		name += " (" + names[0] + ")"
	}

	one, several := "request to", "requests to"
	if ch.largest().Flags&summary.Background != 0 {
		one, several = "job of", "jobs of"
	}

	count := max(1, math.Round(ch.count))

	switch {
	case ch.isDelay():
		added := time.Duration(ch.addedSeconds / ch.count * float64(time.Second)).Round(time.Millisecond)
		return fmt.Sprintf("In %.0f of the %s %s, %v is added, mostly in %s.", count, several, name, added, placeOf(f))
	case count == 1:
		return fmt.Sprintf("1 harmed %s %s leads to %s.", one, name, placeOf(f))
	}

	return fmt.Sprintf("%.0f harmed %s %s lead to %s.", count, several, name, placeOf(f))
}

// placeOf returns a noun phrase for the charged work.
func placeOf(f *fact.Fact) string {
	owner, client := entity.ServiceName(f.Entity), entity.ServiceName(f.Caller)

	switch {
	case f.Symptom == fact.Lag:
		return "the messages that wait for " + owner
	case f.Symptom == fact.PoolWait:
		return "the waits of " + owner + " for a connection"
	case f.Caller == "":
		return "the work of " + owner
	case f.Symptom == fact.Transit:
		return "the network or the queue between " + client + " and " + owner
	}

	return "the calls from " + client + " to " + owner
}
