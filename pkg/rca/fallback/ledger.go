package fallback

import (
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/episode"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// inLedger returns a function that reports whether the request ledger decides about an episode.
func (f *finder) inLedger() func(episode.Episode) bool {
	owners := f.Snapshot.Owners()
	return func(e episode.Episode) bool {
		if e.Kind == symptom.Silence && countsBacklog(f.Snapshot, e.Entity, e.Range) {
			return true
		}

		_, isTraced := owners[e.Entity]

		// A fault disturbs the code paths, the traffic and the resources around it.
		for _, c := range f.Charged {
			beganTogether := e.Range.Start.Sub(c.Window.Fault.Start).Abs() <= baseline.Smoothing
			if c.Window.Fault.Overlaps(e.Range) && (isTraced || beganTogether) && !f.separates(c.Impact.Entities, e.Entity) {
				return true
			}
		}
		return false
	}
}

// countsBacklog reports whether the ledger shows what a silent consumer does not handle in r: messages
// that still wait for it, or that it handled as soon as it resumed.
func countsBacklog(s *evidence.Snapshot, consumer string, r evidence.Range) bool {
	resumed := evidence.Range{Start: r.End, End: r.End.Add(2 * baseline.Resolution)}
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
