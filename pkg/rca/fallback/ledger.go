package fallback

import (
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/episode"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// inLedger returns a function that reports whether the request ledger decides about an episode.
func (f *finder) inLedger() func(episode.Episode) bool {
	since := firstCharges(f.Snapshot)
	return func(e episode.Episode) bool {
		first, isTraced := since[e.Entity]
		hasBaseline := isTraced && e.Range.Start.Sub(first) >= baseline.MinHistory
		if hasBaseline && e.InSpans || e.Kind == symptom.Silence && countsBacklog(f.Snapshot, e.Entity, e.Range) {
			return true
		}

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

// firstCharges returns, for each owner of successful requests, the first window of the entries that reach it.
func firstCharges(s *evidence.Snapshot) map[string]evidence.Time {
	since := map[string]evidence.Time{}
	for _, e := range s.Entries {
		for _, c := range e.Charges {
			first, ok := since[c.Owner]
			if e.Sum(c.Calls, evidence.Range{End: s.Range.End}) > 0 && (!ok || e.Times[0] < first) {
				since[c.Owner] = e.Times[0]
			}
		}
	}
	return since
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
