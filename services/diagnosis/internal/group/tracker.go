package group

import (
	"cmp"
	"hash/crc32"
	"maps"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/id"
)

// Incident is a group of related anomalies.
type Incident struct {
	ID string
	// Start is the start of the first symptom. End is zero while the incident is open.
	Start, End time.Time
	// Members holds the latest state of each anomaly, by ID.
	Members map[string]Anomaly
	// MergedInto is the ID of the incident that absorbed this one, if any.
	MergedInto string
	// Withdrawn reports that late data has removed the symptoms that opened the incident.
	Withdrawn bool
	// Changed reports that the last Step changed the set of members, a symptom or the end.
	Changed bool
}

// Tracker holds the open and recently resolved incidents. It is not safe for concurrent use.
type Tracker struct {
	rules     Rules
	incidents []*Incident // in the order in which they opened
}

// NewTracker returns a tracker that resumes from copies of the result of Incidents.
func NewTracker(rules Rules, incidents []*Incident) *Tracker {
	t := &Tracker{rules: rules}
	for _, i := range incidents {
		c := *i
		c.Members = maps.Clone(i.Members)
		t.incidents = append(t.incidents, &c)
	}
	return t
}

// Incidents returns the open and recently resolved incidents. The next Step modifies them.
func (t *Tracker) Incidents() []*Incident { return t.incidents }

// Step applies the anomalies as they were known at now. It returns the incidents that are open or
// changed, in the order in which they opened. now must not decrease between calls.
func (t *Tracker) Step(now time.Time, anomalies []Anomaly, near NearFunc) []*Incident {
	horizon := now.Add(-t.rules.Horizon())
	t.incidents = slices.DeleteFunc(t.incidents, func(i *Incident) bool { return !i.End.IsZero() && i.End.Before(horizon) })
	var symptoms, support []*Anomaly
	for _, a := range t.update(horizon, anomalies) {
		if t.rules.IsSymptom(a) {
			symptoms = append(symptoms, a)
		} else {
			support = append(support, a)
		}
	}
	for _, set := range t.cluster(symptoms, near) {
		t.assign(now, set, near)
	}
	for _, i := range t.incidents {
		t.updateState(now, i)
	}
	for _, a := range support {
		if at := slices.IndexFunc(t.incidents, func(i *Incident) bool { return t.isRelated(i, a, near) }); at >= 0 {
			t.incidents[at].add(a)
		}
	}
	out := slices.DeleteFunc(slices.Clone(t.incidents), func(i *Incident) bool { return !i.Changed && !i.End.IsZero() })
	t.incidents = slices.DeleteFunc(t.incidents, (*Incident).removed)
	return out
}

// update brings members up to date and returns the other anomalies within the horizon, oldest first.
func (t *Tracker) update(horizon time.Time, anomalies []Anomaly) []*Anomaly {
	unassigned := make(map[string]*Anomaly, len(anomalies))
	for i := range anomalies {
		unassigned[anomalies[i].ID] = &anomalies[i]
	}
	for _, i := range t.incidents {
		i.Changed = false
		for id, m := range i.Members {
			switch a := unassigned[id]; {
			case a != nil:
				i.Members[id] = *a
				i.Changed = i.Changed || *a != m && (t.rules.IsSymptom(a) || t.rules.IsSymptom(&m))
			case m.Start.After(horizon): // deleted because of late data
				delete(i.Members, id)
				i.Changed = true
			case m.End.IsZero(): // evicted by the anomaly service
				m.End = m.Last
				i.add(&m)
			}
			delete(unassigned, id)
		}
	}
	maps.DeleteFunc(unassigned, func(_ string, a *Anomaly) bool { return !a.End.IsZero() && a.End.Before(horizon) })
	return sorted(slices.Collect(maps.Values(unassigned)))
}

// cluster partitions anomalies into transitively related sets.
func (t *Tracker) cluster(all []*Anomaly, near NearFunc) [][]*Anomaly {
	var sets [][]*Anomaly
	placed := make([]bool, len(all))
	for first := range all {
		if placed[first] {
			continue
		}
		placed[first] = true
		set := []*Anomaly{all[first]}
		for next := 0; next < len(set); next++ {
			for i, a := range all {
				if !placed[i] && t.rules.concurrent(set[next], a) && t.rules.related(set[next], a, near) {
					placed[i] = true
					set = append(set, a)
				}
			}
		}
		sets = append(sets, set)
	}
	return sets
}

// assign adds set to the related incidents, merging them. If there are none, it may open one, whose
// ID depends only on its first symptom.
func (t *Tracker) assign(now time.Time, set []*Anomaly, near NearFunc) {
	var target *Incident
	for _, i := range t.incidents {
		switch {
		case !slices.ContainsFunc(set, func(a *Anomaly) bool { return t.isRelated(i, a, near) }):
		case target == nil:
			target = i
		default:
			target.merge(now, i)
		}
	}
	if target == nil {
		if !t.rules.opensIncident(set) {
			return
		}
		first := sorted(set)[0]
		target = &Incident{ID: id.New(first.Start, crc32.ChecksumIEEE([]byte(first.Series))), Start: first.Start, Members: map[string]Anomaly{}}
		t.incidents = append(t.incidents, target)
	}
	for _, a := range set {
		target.add(a)
	}
}

// isRelated reports whether a occurred during i and is related to one of its symptoms.
func (t *Tracker) isRelated(i *Incident, a *Anomaly, near NearFunc) bool {
	if i.removed() || !t.rules.recent(i.End, a.Detected) || !t.rules.recent(a.End, i.Start) {
		return false
	}
	for _, m := range i.Members {
		if t.rules.IsSymptom(&m) && t.rules.related(&m, a, near) {
			return true
		}
	}
	return false
}

// updateState derives the start, the end and Withdrawn from the symptoms.
func (t *Tracker) updateState(now time.Time, i *Incident) {
	if i.removed() {
		return
	}
	symptoms := t.rules.Symptoms(i)
	if i.Withdrawn = !t.rules.opensIncident(symptoms); i.Withdrawn {
		i.Changed = true
		return
	}
	var end time.Time
	if !slices.ContainsFunc(symptoms, func(a *Anomaly) bool { return t.rules.recent(a.End, now) }) {
		end = slices.MaxFunc(symptoms, func(a, b *Anomaly) int { return a.End.Compare(b.End) }).End
	}
	i.Changed = i.Changed || !end.Equal(i.End)
	i.Start, i.End = symptoms[0].Start, end
}

// Symptoms returns copies of the members of i that are symptoms, oldest first.
func (r Rules) Symptoms(i *Incident) (symptoms []*Anomaly) {
	for _, m := range i.Members {
		if r.IsSymptom(&m) {
			symptoms = append(symptoms, &m)
		}
	}
	return sorted(symptoms)
}

func (i *Incident) removed() bool { return i.Withdrawn || i.MergedInto != "" }

// add inserts or updates a member.
func (i *Incident) add(a *Anomaly) {
	i.Members[a.ID] = *a
	i.Changed = true
}

// merge absorbs other, which ends at now unless it has ended.
func (i *Incident) merge(now time.Time, other *Incident) {
	maps.Copy(i.Members, other.Members)
	other.End, other.MergedInto, other.Changed = cmp.Or(other.End, now), i.ID, true
}
