package rca_test

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/stretchr/testify/require"
	"gonum.org/v1/gonum/stat/distuv"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/recovery"
)

// The simulated ledger has 5 s windows, numbered from 0.
const (
	ledgerStart   = evidence.Time(1_800_000_000_000)
	ledgerWindows = 240
	database      = "postgresql@db"
)

func windowTime(window int) evidence.Time {
	return ledgerStart.Add(time.Duration(window+1) * 5 * time.Second)
}

// account identifies a charge.
type account struct {
	owner, client string
	part          evidence.Part
}

func selfOf(service string) account { return account{owner: service, part: evidence.PartSelf} }

func callTo(service string) account {
	return account{owner: service, client: "web", part: evidence.PartTransit}
}

var (
	query    = account{owner: database, client: "orders", part: evidence.PartDependency}
	poolWait = account{owner: database, client: "orders", part: evidence.PartPool}
	message  = account{owner: "mailer", client: "orders", part: evidence.PartQueue}
)

// ledgerFault changes one account in the windows [from, to).
type ledgerFault struct {
	account
	from, to int
	// route, if set, is the only operation that the fault affects.
	route string
	// These are shares of the requests.
	failed, degraded, unfinished float64
	// addedSeconds is per call, and calls replaces the one call per request.
	addedSeconds, calls float64
}

// simulate returns a shop in which web has two routes. Each account usually takes 5 ms.
func simulate(seed uint64, faults ...ledgerFault) *evidence.Snapshot {
	routes := map[string][]account{
		"GET /search":    {selfOf("web"), callTo("search"), selfOf("search"), callTo("ads"), selfOf("ads")},
		"POST /checkout": {selfOf("web"), callTo("orders"), selfOf("orders"), query, poolWait, callTo("pay"), selfOf("pay"), message},
	}

	end := windowTime(ledgerWindows - 1)
	s := &evidence.Snapshot{Range: evidence.Range{Start: ledgerStart, End: end}, Complete: end}

	for _, id := range []string{"ads", "mailer", "orders", "pay", "search", "web"} {
		s.Entities = append(s.Entities, evidence.Entity{ID: id, Kind: evidence.Service})
	}

	s.Entities = append(s.Entities, evidence.Entity{ID: database, Kind: evidence.Database})

	for i, name := range []string{"GET /search", "POST /checkout"} {
		s.Entries = append(s.Entries, simulateEntry(rand.NewPCG(seed, uint64(i)), name, routes[name], faults))
	}

	requests := evidence.Series{Entity: "web", Source: evidence.Spans, Signal: evidence.Requests, Times: s.Entries[0].Times}
	for w := range requests.Times {
		count := s.Entries[0].Requests[w] + s.Entries[1].Requests[w]
		requests.Values = append(requests.Values, count/5)
		requests.Counts = append(requests.Counts, count)
	}

	s.Series = []evidence.Series{requests}
	return s
}

func simulateEntry(source rand.Source, name string, accounts []account, faults []ledgerFault) evidence.Entry {
	column := func() []float64 { return make([]float64, ledgerWindows) }
	e := evidence.Entry{Entity: "web", Operation: name, Kind: otlp.KindServer, Requests: column(), Timed: column()}

	slices.SortStableFunc(accounts, func(a, b account) int { return cmp.Compare(a.owner, b.owner) })

	for _, a := range accounts {
		kind := evidence.Service
		if a.owner == database {
			kind = evidence.Database
		}

		e.Charges = append(e.Charges, evidence.Charge{
			Owner: a.owner, OwnerKind: kind, Part: a.part, Client: a.client, Seconds: column(), Calls: column(),
			FailedSeconds: column(), FailedCalls: column(), Failed: column(), Degraded: column(), Rejected: column(), Unfinished: column(),
		})
	}

	for w := range ledgerWindows {
		e.Times = append(e.Times, windowTime(w))
		e.Requests[w] = 1 + distuv.Poisson{Lambda: 40, Src: source}.Rand()
		e.Timed[w] = e.Requests[w]

		active := make([]ledgerFault, len(accounts))
		for i, a := range accounts {
			active[i] = faultAt(faults, name, a, w)
			e.Charges[i].Failed[w] = float64(int(active[i].failed*e.Requests[w] + 0.5))
			e.Timed[w] -= e.Charges[i].Failed[w]
		}

		for i, f := range active {
			c, noise := &e.Charges[i], distuv.LogNormal{Sigma: 0.15, Src: source}.Rand()
			c.Degraded[w] = float64(int(f.degraded * e.Timed[w]))
			c.Unfinished[w] = float64(int(f.unfinished * e.Timed[w]))
			if c.Part != evidence.PartQueue {
				c.Calls[w] = e.Timed[w] * cmp.Or(f.calls, 1)
				c.Seconds[w] = c.Calls[w] * (0.005*noise + f.addedSeconds)
				c.FailedCalls[w] = e.Requests[w] - e.Timed[w]
				c.FailedSeconds[w] = c.FailedCalls[w] * 0.005
			}
		}
	}
	return e
}

func faultAt(faults []ledgerFault, route string, a account, window int) ledgerFault {
	for _, f := range faults {
		if f.account == a && cmp.Or(f.route, route) == route && f.from <= window && window < f.to {
			return f
		}
	}
	return ledgerFault{}
}

func causeOf(i rca.Incident) string {
	if len(i.Diagnosis.Causes) == 0 {
		return "unknown"
	}
	return i.Diagnosis.Causes[0].Entity + " " + string(i.Diagnosis.Causes[0].Kind)
}

func causesOf(incidents []rca.Incident) (causes []string) {
	for _, i := range incidents {
		causes = append(causes, causeOf(i))
	}
	return causes
}

func incidentIn(t require.TestingT, incidents []rca.Incident, entity string) rca.Incident {
	var found []rca.Incident
	for _, i := range incidents {
		if len(i.Diagnosis.Causes) > 0 && i.Diagnosis.Causes[0].Entity == entity {
			found = append(found, i)
		}
	}

	require.Len(t, found, 1, "%s in %v", entity, causesOf(incidents))
	return found[0]
}

// addStep adds a series that changes from one level to another in window 120.
func addStep(s *evidence.Snapshot, series evidence.Series, before, after float64) {
	noise := distuv.LogNormal{Sigma: 0.02, Src: rand.NewPCG(1, uint64(len(s.Series)))}
	for w := range ledgerWindows {
		level := before
		if w >= 120 {
			level = after
		}

		series.Times = append(series.Times, windowTime(w))
		series.Values = append(series.Values, level*noise.Rand())
		if series.Source == evidence.Spans {
			series.Counts = append(series.Counts, 20)
		}
	}

	s.Series = append(s.Series, series)
}

// checkRecovery verifies an action that ended in a window.
func checkRecovery(s *evidence.Snapshot, found rca.Incident, window int) recovery.State {
	since := s.Range.Start.Add(windowTime(window).Sub(ledgerStart))

	in := recovery.Input{Snapshot: s, Window: found.Window, Cause: found.Diagnosis.Causes[0].Entity, Since: since, StableFor: time.Minute}
	for _, e := range found.Episodes {
		in.Subjects = append(in.Subjects, recovery.Subject{Kind: e.Kind, Entity: e.Entity, Peer: e.Peer, Harm: harm.Kind(e.Harm), Operation: e.Operation})
	}
	return recovery.Check(in).State
}
