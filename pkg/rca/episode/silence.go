package episode

import (
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/silence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// inSilences returns the silences that can be symptoms, and those that mean lost telemetry. Only that of an entity
// that is down is harm.
func inSilences(in silence.Input) (symptoms, lost []Episode) {
	for _, p := range silence.Find(in) {
		e := Episode{Step: p.Step, Usual: p.Usual, Shows: harm.Unmeasured(harm.Unanswered, p.Entity, p.Start)}
		e.Episode = symptom.Episode{Kind: symptom.Silence, Entity: p.Entity, Range: p.Range, Ongoing: p.Ongoing, Significance: p.Significance()}

		if !p.Usual && (p.Reason == silence.Lost || p.Reason == silence.Unexplained) {
			lost = append(lost, e)
		}

		if !p.Usual && p.Reason != silence.Down {
			e.Significance = 0
			e.Evidence = true
		}

		if p.Reason != silence.Lost && !countsBacklog(in.Snapshot, p.Entity, p.Range) {
			symptoms = append(symptoms, e)
		}
	}
	return symptoms, lost
}

// countsBacklog reports whether the ledger shows what a silent consumer does not handle in r: messages
// that still wait for it, or that it handled as soon as it resumed.
func countsBacklog(s *evidence.Snapshot, consumer string, r evidence.Range) bool {
	resumed := evidence.Range{Start: r.End, End: r.End.Add(2 * Resolution)}
	for _, e := range s.Entries {
		for _, c := range e.Charges {
			isQueue := c.Owner == consumer && c.Part == evidence.PartQueue
			if isQueue && e.Sum(c.Unfinished, r)+e.Sum(c.Calls, resumed) > 0 {
				return true
			}
		}
	}
	return false
}
