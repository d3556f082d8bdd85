package harm

import (
	"math"
	"time"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

const (
	// minAbsence is the shortest time without requests that is harm. It spans two metric intervals of
	// the SDKs, which show that the service is running.
	minAbsence = 2 * time.Minute
	// steadyTime is the time before an absence from which the number of requests is expected.
	steadyTime = 5 * time.Minute
	// pauseFactor is the factor by which an absence must exceed all earlier ones.
	pauseFactor = 4
)

// missing returns the periods in which a service that users call directly received no requests.
func (f *Finder) missing() []Harm {
	isCalledDirectly := map[string]bool{}
	for i := range f.snapshot.Entries {
		if e := &f.snapshot.Entries[i]; e.Kind == otlp.KindServer && e.Sum(e.Requests, evidence.Range{End: f.end}) > 0 {
			isCalledDirectly[e.Entity] = true
		}
	}

	var harms []Harm
	for i := range f.snapshot.Series {
		s := &f.snapshot.Series[i]
		if countsAllRequests(s) && isCalledDirectly[s.Entity] {
			harms = append(harms, f.absences(s)...)
		}
	}
	return harms
}

func countsAllRequests(s *evidence.Series) bool {
	return s.Signal == evidence.Requests && s.Peer == "" && s.Operation == "" && s.Instance == ""
}

// absences returns the gaps in the requests of a service during which it sent other telemetry.
func (f *Finder) absences(requests *evidence.Series) []Harm {
	entry := &evidence.Entry{Entity: requests.Entity, Kind: otlp.KindServer, Times: requests.Times, Requests: requests.Counts}
	alive := evidence.Series{Times: f.snapshot.Windows(requests.Entity, "")}
	if len(alive.Times) == 0 {
		return nil
	}

	var harms []Harm
	var longestPause time.Duration
	for i, t := range requests.Times {
		isLast := i+1 == len(requests.Times)
		gap := evidence.Range{Start: t, End: alive.Times[len(alive.Times)-1]}
		if !isLast {
			gap.End = requests.Times[i+1].Add(-baseline.Resolution)
		}

		steady := evidence.Range{Start: t.Add(-steadyTime), End: t}
		isUnusual := gap.Duration() >= max(minAbsence, pauseFactor*longestPause) && steady.Start >= requests.Times[0]
		longestPause = max(longestPause, gap.Duration())
		if !isUnusual || !sendsThroughout(&alive, gap) || f.isDailyAbsence(requests.Entity, gap) {
			continue
		}

		expected := entry.Sum(entry.Requests, steady) * gap.Duration().Seconds() / steadyTime.Seconds()
		harms = append(harms, Harm{
			Entry: entry, Kind: Missing, Window: symptom.Window{Fault: gap, Baseline: []evidence.Range{steady}}, Ongoing: isLast,
			Significance: expected / math.Ln10, // of a Poisson count of zero
			Requests:     expected, Harmed: expected,
		})
	}
	return harms
}

// sendsThroughout reports whether no part of r that is as long as minAbsence lacks a point.
func sendsThroughout(s *evidence.Series, r evidence.Range) bool {
	from, to := s.Bounds(r)
	previous := r.Start
	for _, t := range s.Times[from:to] {
		if t.Sub(previous) >= minAbsence {
			return false
		}

		previous = t
	}
	return r.End.Sub(previous) < minAbsence
}
