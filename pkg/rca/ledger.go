package rca

import (
	"slices"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/rca/owner"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

func oneIf(condition bool) int {
	if condition {
		return 1
	}
	return 0
}

// timesOfRelated returns the times of the faults that have an owner or a harmed service in common with f. Other
// faults do not shorten its baseline.
func timesOfRelated(f *owner.Fault, faults []*owner.Fault) (times []evidence.Range) {
	own := map[string]bool{}
	for _, share := range f.Shares {
		own[share.Owner] = true
		own[share.Entry.Entity] = true
	}

	for _, other := range faults {
		isRelated := slices.ContainsFunc(other.Shares, func(s owner.Share) bool { return own[s.Owner] || own[s.Entry.Entity] })
		isLastingBackground := other.IsBackgroundOf(f) && other.Range.Overlaps(f.Range)

		if isRelated && !isLastingBackground {
			times = append(times, other.Range)
		}
	}
	return times
}

// isShutdown reports whether f is the end of the requests to a service that was stopped on purpose.
func isShutdown(s *evidence.Snapshot, all states, f *owner.Fault) bool {
	worst := f.Shares[0]
	return worst.Stopped == worst.Entry.Entity && all.wasStopped(s, worst.Stopped, f.Range)
}

// firstTime returns a time before all series of s.
func firstTime(s *evidence.Snapshot) evidence.Time {
	first := s.Range.End
	for i := range s.Series {
		if times := s.Series[i].Times; len(times) > 0 {
			first = min(first, times[0].Add(-baseline.Resolution))
		}
	}
	return first
}

// incidentOf returns the answer to the first question.
func incidentOf(f *owner.Fault, w symptom.Window) incident.Incident {
	out := incident.Of(f.Harms())
	out.Window = w
	out.Severity = incident.Severity(f.Severity().String())
	out.Chronic = f.Chronic
	out.Adopted = f.Adopted && !f.Ongoing
	out.Ongoing = f.Ongoing

	for _, share := range f.Shares {
		out.Episodes = addEpisode(out.Episodes, share)
		out.AddOperation(share.Harm, share.OwnGrade)

		if c := share.LargestCharge(); c.Client != "" && c.Part != evidence.PartQueue {
			out.Impact.Add(c.Client)
		}
	}

	for _, id := range f.Owners() {
		out.Impact.Add(entity.Identified(id))
	}
	return out
}

// addEpisode keeps one episode for each entry, kind of harm and owner.
func addEpisode(episodes []symptom.Episode, s owner.Share) []symptom.Episode {
	for i := range episodes {
		e := &episodes[i]
		if e.Entity == s.Entry.Entity && e.Operation == s.Entry.Operation && e.Harm == string(s.Kind) && e.Peer == s.Owner {
			e.Range.Start = min(e.Range.Start, s.Period().Start)
			e.Range.End = max(e.Range.End, s.Window.Fault.End)
			e.Ongoing = e.Ongoing || s.Ongoing
			e.Minor = e.Minor && min(s.Grade, s.Severity()) == harm.Info
			return episodes
		}
	}

	return append(episodes, symptom.Episode{
		Kind: s.Kind.Symptom(), Entity: s.Entry.Entity, Peer: s.Owner, Harm: string(s.Kind), Operation: s.Entry.Operation,
		Range: s.Period(), Ongoing: s.Ongoing, Minor: min(s.Grade, s.Severity()) == harm.Info,
	})
}
