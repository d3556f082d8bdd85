// Package group clusters anomalies into incidents. It reads no clock and does no I/O.
//
// A symptom is an upward anomaly in latency, errors, fan-out or root ratio that reaches
// Rules.Threshold. Symptoms are grouped transitively if they belong to the same series, or start
// within Rules.Window and are near each other in the service graph. Other anomalies join a nearby
// incident but never merge two.
//
// Symptoms of the same family and service count as one signal. A group becomes an incident when it
// has:
//   - two or more signals whose scores sum to Rules.CombinedScore, or
//   - one that reaches Rules.SingleScore and lasts for Rules.SingleDuration.
//
// An incident ends after Rules.ResolveTimeout without an open symptom. Overlapping incidents are
// merged into the oldest.
package group

import (
	"cmp"
	"slices"
	"time"

	"github.com/triflow/triflow/services/diagnosis/internal/cause"
)

// Anomaly is an interval in which a series deviated from its baseline.
type Anomaly struct {
	ID string
	// Series identifies the series.
	Series string
	// Symptom is zero if the model does not cover the series.
	Symptom cause.Symptom
	// Service is the affected service. Client is set only for edges.
	Service, Client string
	Up              bool
	Score           float64
	// Start and Last are the times of the first and latest points. End is zero while open.
	Start, Last, End time.Time
}

// Rules holds the parameters described in the package comment.
type Rules struct {
	Threshold      float64
	CombinedScore  float64
	SingleScore    float64
	SingleDuration time.Duration
	Window         time.Duration
	ResolveTimeout time.Duration
}

func (r Rules) isSymptom(a *Anomaly) bool {
	switch a.Symptom.Family() {
	case cause.Slow, cause.Errors, cause.Fanout, cause.Roots:
		return a.Up && a.Score >= r.Threshold
	}
	return false
}

// fresh reports whether a is open or ended within ResolveTimeout.
func (r Rules) fresh(a *Anomaly, now time.Time) bool {
	return a.End.IsZero() || now.Sub(a.End) < r.ResolveTimeout
}

// signal groups symptoms that are not independent evidence.
type signal struct {
	service string
	family  cause.Family
}

// opensIncident reports whether a group of symptoms is strong enough for an incident.
func (r Rules) opensIncident(symptoms []*Anomaly) bool {
	best := map[signal]float64{}
	for _, a := range symptoms {
		if a.Score >= r.SingleScore && a.Last.Sub(a.Start) >= r.SingleDuration {
			return true
		}
		p := signal{a.Service, a.Symptom.Family()}
		best[p] = max(best[p], a.Score)
	}
	sum := 0.0
	for _, score := range best {
		sum += score
	}
	return len(best) >= 2 && sum >= r.CombinedScore
}

// related reports whether two anomalies share a series or are close in time and in the graph.
func (r Rules) related(a, b *Anomaly, near func(a, b string) bool) bool {
	if a.Series == b.Series {
		return true
	}
	if gap := a.Start.Sub(b.Start).Abs(); gap > r.Window {
		return false
	}
	for _, m := range a.nodes() {
		for _, n := range b.nodes() {
			if near(m, n) {
				return true
			}
		}
	}
	return false
}

func (a *Anomaly) nodes() []string {
	if a.Client != "" {
		return []string{a.Service, a.Client}
	}
	return []string{a.Service}
}

// sorted sorts all in place, oldest first, and returns it.
func sorted(all []*Anomaly) []*Anomaly {
	slices.SortFunc(all, func(a, b *Anomaly) int {
		return cmp.Or(a.Start.Compare(b.Start), cmp.Compare(a.ID, b.ID))
	})
	return all
}
