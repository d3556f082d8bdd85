// Package grade compares incidents and their pages with the faults that were injected.
package grade

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// minTolerance covers two 5 s windows and the request timeouts of the recorded applications.
const minTolerance = 15 * time.Second

// Truth describes the faults of a case. It is the format of truth.json.
type Truth struct {
	// Start and End enclose the telemetry to analyze.
	Start, End time.Time
	Faults     []Fault
	// Ungraded holds faults of other cases that are visible in this one. Only their times are used.
	Ungraded []Fault
	// Interval is the time between samples, if it limits the precision of incident times.
	Interval time.Duration
}

// Fault is an injected fault.
type Fault struct {
	Name    string
	Service string
	// Kind is empty if the data set does not determine the fault type.
	Kind       string
	Start, End time.Time
	// Also lists other correct answers as "service/kind".
	Also []string
}

// Incident is an incident as the REST API returns it. EndTime is zero while it is ongoing.
type Incident struct {
	ID, Verdict        string
	StartTime, EndTime time.Time
	Causes             []Cause
	Messages           []Message
	// Chronic is true for operations that fail from the start of the data. Labels do not cover those.
	Chronic bool
}

// Cause is a ranked cause.
type Cause struct {
	Service string
	// Node is set if the cause is the node of the service.
	Node       string
	Kind       string `json:"faultType"`
	Confidence float64
}

func (c Cause) entity() string { return cmp.Or(c.Node, c.Service) }

// Confirmed reports whether the verdict permits automatic action.
func (i Incident) Confirmed() bool { return i.Verdict == "VERDICT_CONFIRMED" }

// Outcome is the answer to one fault.
type Outcome struct {
	Fault  Fault
	Causes []Cause
	// Match sets Incident to the index of the answer, or -1, and Confirmed to its verdict.
	Incident  int
	Confirmed bool
}

// Rank returns the position of the true entity among the distinct entities, starting at 1, or 0.
func (o Outcome) Rank() int {
	var seen []string
	for _, c := range o.Causes {
		if o.Fault.hasEntity(c) {
			return len(seen) + 1
		}
		if !slices.Contains(seen, c.entity()) {
			seen = append(seen, c.entity())
		}
	}
	return 0
}

// Exact reports whether the first cause has the right entity and, if it is known, the right type.
func (o Outcome) Exact() bool {
	return o.Rank() == 1 && (o.Fault.Kind == "" || slices.Contains(o.Fault.answers(), o.Causes[0].entity()+"/"+o.Causes[0].Kind))
}

func (f Fault) answers() []string { return append([]string{f.Service + "/" + f.Kind}, f.Also...) }

func (f Fault) hasEntity(c Cause) bool {
	return slices.ContainsFunc(f.answers(), func(answer string) bool { return strings.HasPrefix(answer, c.entity()+"/") })
}

// Result is the grade of one case.
type Result struct {
	// Outcomes has one element per fault.
	Outcomes []Outcome
	// Confirmed counts the confirmed answers, duplicates and false incidents, and WronglyConfirmed those
	// among them that do not have the entity and type of a fault.
	Confirmed, WronglyConfirmed int
	// Duplicate holds additional incidents that start during a fault, and False those that start
	// at any other time.
	Duplicate, False []Incident
}

// Match assigns incidents to faults by time: the answer to a fault is the overlapping incident whose
// start is nearest to its own. Time cannot distinguish n faults that start together, so they share
// the n nearest incidents.
func (t *Truth) Match(incidents []Incident) Result {
	var r Result
	assigned := make([]bool, len(incidents))
	for _, f := range t.Faults {
		outcome := Outcome{Fault: f, Incident: -1}
		for n, i := range t.nearest(f, incidents) {
			assigned[i] = true
			if candidate := (Outcome{f, incidents[i].Causes, i, incidents[i].Confirmed()}); n == 0 || candidate.Rank() == 1 && !outcome.Exact() {
				outcome = candidate
			}
		}

		r.Outcomes = append(r.Outcomes, outcome)
		r.Confirmed += count(outcome.Confirmed)
		r.WronglyConfirmed += count(outcome.Confirmed && !outcome.Exact())
	}

	for i, incident := range incidents {
		startsDuring := func(f Fault) bool { return t.startsDuring(incident, f) }
		switch {
		case assigned[i] || slices.ContainsFunc(t.Ungraded, startsDuring):
			continue
		case slices.ContainsFunc(t.Faults, startsDuring):
			r.Duplicate = append(r.Duplicate, incident)
		default:
			r.False = append(r.False, incident)
		}

		isRight := func(f Fault) bool { return startsDuring(f) && Outcome{Fault: f, Causes: incident.Causes}.Exact() }
		r.Confirmed += count(incident.Confirmed())
		r.WronglyConfirmed += count(incident.Confirmed() && !slices.ContainsFunc(t.Faults, isRight))
	}
	return r
}

func (t *Truth) tolerance() time.Duration { return max(minTolerance, t.Interval) }

func (t *Truth) startsDuring(i Incident, f Fault) bool {
	return !i.StartTime.Before(f.Start.Add(-t.tolerance())) && i.StartTime.Before(f.End.Add(t.tolerance()))
}

// startingWith returns the indexes of the faults that start together with f, including its own.
func (t *Truth) startingWith(f Fault) (indexes []int) {
	for i, other := range t.Faults {
		if other.Start.Sub(f.Start).Abs() <= t.tolerance() {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// Accepts reports whether an entity is a right cause of f, or of a fault that starts together with f.
func (t *Truth) Accepts(f Fault, name string) bool {
	return slices.ContainsFunc(t.startingWith(f), func(i int) bool { return t.Faults[i].hasEntity(Cause{Service: name}) })
}

// nearest returns the indexes of the incidents that may answer f.
func (t *Truth) nearest(f Fault, incidents []Incident) []int {
	var found []int
	for i, incident := range incidents {
		if incident.StartTime.Before(f.End) && (incident.EndTime.IsZero() || incident.EndTime.After(f.Start)) {
			found = append(found, i)
		}
	}
	slices.SortStableFunc(found, func(a, b int) int {
		return cmp.Compare(incidents[a].StartTime.Sub(f.Start).Abs(), incidents[b].StartTime.Sub(f.Start).Abs())
	})
	return found[:min(len(t.startingWith(f)), len(found))]
}

// HighConfidence is the confidence from which Totals counts an answer as confident.
const HighConfidence = 0.9

// Totals counts outcomes.
type Totals struct {
	Faults, Missed, First, Exact, TopThree int
	Confident, ConfidentRight              int

	confidence, squaredError float64
}

// Add counts outcomes.
func (t *Totals) Add(outcomes ...Outcome) {
	for _, o := range outcomes {
		t.Faults++
		if len(o.Causes) == 0 {
			t.Missed++
			continue
		}

		rank, confidence := o.Rank(), o.Causes[0].Confidence
		t.First += count(rank == 1)
		t.Exact += count(o.Exact())
		t.TopThree += count(rank >= 1 && rank <= 3)
		t.Confident += count(confidence >= HighConfidence)
		t.ConfidentRight += count(confidence >= HighConfidence && rank == 1)
		residual := confidence - float64(count(rank == 1))
		t.confidence += confidence
		t.squaredError += residual * residual
	}
}

// Brier returns the mean squared error of the confidence in the first entity, or NaN without answers.
func (t *Totals) Brier() float64 { return t.squaredError / float64(t.Faults-t.Missed) }

// MeanConfidence returns the mean confidence of the first causes, or NaN without answers.
func (t *Totals) MeanConfidence() float64 { return t.confidence / float64(t.Faults-t.Missed) }

func count(condition bool) int {
	if condition {
		return 1
	}
	return 0
}
