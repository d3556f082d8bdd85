package rca

import (
	"cmp"
	"slices"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/flow"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/rca/rank"
	"github.com/triflow/triflow/pkg/rca/series"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// Incident is an incident with its diagnosis.
type Incident = incident.Diagnosed

// Analyze returns the incidents that overlap s.Range, sorted by start. known has the incidents that
// earlier calls returned for the same tenant.
//
// If s has the request ledger, incidents and their owners come from it. The ranking of symptoms then
// adds only the incidents for whose harm the ledger does not account.
func Analyze(s *evidence.Snapshot, m Model, known ...incident.Known) []Incident {
	all := findStates(s, m)
	prepared := series.Prepare(s)
	known = withBaseline(known)
	charged := findInLedger(s, prepared, m, all, known)

	ranked := incident.Find(incident.Input{
		Snapshot: s,
		Prepared: prepared,
		Known:    known,
		Charged:  charged,
		InLedger: accountsFor(s, charged),
		Stopped:  func(entity string, r evidence.Range) bool { return all.wasStopped(s, entity, r) },
		Episodes: flow.Episodes(s),
		Diagnose: func(w symptom.Window, focus, usual []string) Diagnosis {
			symptoms := slices.DeleteFunc(observe(s, w, m), func(o symptom.Observation) bool {
				return slices.Contains(usual, cmp.Or(o.Peer, o.Entity))
			})
			return rank.Rank(s, w, append(symptoms, all.explaining(s, w.Fault, symptoms).observations()...), focus, m)
		},
	})

	// Where requests are counted, only the count can confirm a cause.
	if len(s.Entries) > 0 {
		for i := range ranked {
			ranked[i].Diagnosis = ranked[i].Diagnosis.Unconfirmed()
		}
	}
	return all.addIncidents(s, append(charged, ranked...), m)
}

// withBaseline omits the incidents that consist of bad states. They may last for weeks, during which
// the rest of the system needs a recent baseline.
func withBaseline(known []incident.Known) []incident.Known {
	return slices.DeleteFunc(slices.Clone(known), func(k incident.Known) bool { return len(k.Window.Baseline) == 0 })
}
