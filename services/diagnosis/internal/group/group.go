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
//
// All times are event times. Anomalies and resolved incidents stay revisable for Rules.Horizon, so an
// anomaly that arrives late joins the incident that it would have joined on time, and reopens it if
// necessary.
package group

import (
	"cmp"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/services/diagnosis/internal/cause"
)

// Anomaly is an interval in which a series deviated from its baseline.
type Anomaly struct {
	ID string
	// Series identifies the series.
	Series string
	// Symptom is zero if the model does not cover the series.
	Symptom cause.Symptom
	// Service is the ID of the affected service. Client is set only for edges.
	Service, Client string
	Up              bool
	Score           float64
	// Start and Last are the times of the first and latest points. End is zero while open.
	Start, Last, End time.Time
	// Detected is the time of the point that opened the anomaly.
	Detected time.Time
	// Lag is how late the anomaly was reported, because of either delay or a clock that is behind.
	Lag time.Duration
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

// Horizon returns how long after its end an anomaly or incident can be affected by late data.
func (r Rules) Horizon() time.Duration { return eventtime.MaxLateness + r.ResolveTimeout }

// NearFunc reports whether the services of two anomalies are close in the service graph.
type NearFunc func(a, b *Anomaly) bool

// IsSymptom reports whether a can open an incident and keep it open.
func (r Rules) IsSymptom(a *Anomaly) bool {
	switch a.Symptom.Family() {
	case cause.Slow, cause.Errors, cause.Fanout, cause.Roots:
		return a.Up && a.Score >= r.Threshold
	}
	return false
}

// recent reports whether end is zero or less than ResolveTimeout before at.
func (r Rules) recent(end, at time.Time) bool { return end.IsZero() || at.Sub(end) < r.ResolveTimeout }

// concurrent reports whether each anomaly was open or had recently ended when the other was detected.
func (r Rules) concurrent(a, b *Anomaly) bool {
	return r.recent(a.End, b.Detected) && r.recent(b.End, a.Detected)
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
// A lag may or may not be a clock offset, so the starts are compared with and without it.
func (r Rules) related(a, b *Anomaly, near NearFunc) bool {
	gap := a.Start.Sub(b.Start)
	return a.Series == b.Series || min(gap.Abs(), (gap+a.Lag-b.Lag).Abs()) <= r.Window && near(a, b)
}

// Nodes returns the services that the series describes.
func (a *Anomaly) Nodes() []string {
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
