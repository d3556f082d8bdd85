package group

import (
	"slices"
	"time"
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
	// Changed reports that the last Step changed a member or the end.
	Changed bool
}

// Tracker holds the open incidents. It is not safe for concurrent use.
type Tracker struct {
	rules Rules
	open  []*Incident // oldest first
}

// NewTracker returns a tracker that resumes the incidents in open, oldest first.
func NewTracker(rules Rules, open []*Incident) *Tracker { return &Tracker{rules, open} }

// Open returns the open incidents, oldest first. The tracker retains ownership.
func (t *Tracker) Open() []*Incident { return t.open }

// Step applies all open and recently ended anomalies, treating missing members as ended. It returns
// the open and newly ended incidents, oldest first. near reports whether two services are related,
// and name generates an incident ID from its start.
func (t *Tracker) Step(now time.Time, anomalies []Anomaly, near func(a, b string) bool, name func(time.Time) string) []*Incident {
	t.update(anomalies)
	unassigned := t.unassigned(now, anomalies)
	var symptoms, support []*Anomaly
	for _, a := range unassigned {
		if t.rules.isSymptom(a) {
			symptoms = append(symptoms, a)
		} else {
			support = append(support, a)
		}
	}
	all := slices.Clone(t.open)
	for _, set := range t.cluster(sorted(symptoms), near) {
		if opened := t.assign(set, near, name); opened != nil {
			all = append(all, opened)
		}
	}
	for _, a := range support {
		for _, i := range t.open {
			if t.isRelated(i, a, near) {
				i.add(a)
				break
			}
		}
	}
	t.end(now)
	return all
}

// update brings members up to date.
func (t *Tracker) update(anomalies []Anomaly) {
	latest := make(map[string]*Anomaly, len(anomalies))
	for i := range anomalies {
		latest[anomalies[i].ID] = &anomalies[i]
	}
	for _, i := range t.open {
		i.Changed = false
		for id, m := range i.Members {
			a := latest[id]
			switch {
			case a != nil && *a != m:
				i.add(a)
			case a == nil && m.End.IsZero():
				m.End = m.Last
				i.add(&m)
			}
		}
	}
}

// unassigned returns the fresh anomalies that belong to no open incident.
func (t *Tracker) unassigned(now time.Time, anomalies []Anomaly) []*Anomaly {
	var out []*Anomaly
	for i := range anomalies {
		a := &anomalies[i]
		assigned := slices.ContainsFunc(t.open, func(i *Incident) bool { _, in := i.Members[a.ID]; return in })
		if !assigned && t.rules.fresh(a, now) {
			out = append(out, a)
		}
	}
	return out
}

// cluster partitions anomalies into transitively related sets.
func (t *Tracker) cluster(all []*Anomaly, near func(a, b string) bool) [][]*Anomaly {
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
				if !placed[i] && t.rules.related(set[next], a, near) {
					placed[i] = true
					set = append(set, a)
				}
			}
		}
		sets = append(sets, set)
	}
	return sets
}

// assign adds set to the related incidents, merging them. If there are none, it may open and return
// a new one.
func (t *Tracker) assign(set []*Anomaly, near func(a, b string) bool, name func(time.Time) string) *Incident {
	var target, opened *Incident
	for _, i := range t.open {
		if !slices.ContainsFunc(set, func(a *Anomaly) bool { return t.isRelated(i, a, near) }) {
			continue
		}
		if target == nil {
			target = i
			continue
		}
		target.merge(i)
	}
	if target == nil {
		if !t.rules.opensIncident(set) {
			return nil
		}
		start := sorted(set)[0].Start
		opened = &Incident{ID: name(start), Start: start, Members: map[string]Anomaly{}}
		target = opened
		t.open = append(t.open, opened)
	}
	for _, a := range set {
		target.add(a)
	}
	t.open = slices.DeleteFunc(t.open, func(i *Incident) bool { return i.MergedInto != "" })
	return opened
}

// isRelated reports whether a is related to a symptom of i.
func (t *Tracker) isRelated(i *Incident, a *Anomaly, near func(a, b string) bool) bool {
	for _, m := range i.Members {
		if t.rules.isSymptom(&m) && t.rules.related(&m, a, near) {
			return true
		}
	}
	return false
}

// end resolves the incidents that have timed out.
func (t *Tracker) end(now time.Time) {
	for _, i := range t.open {
		last, active := i.Start, false
		for _, m := range i.Members {
			if !t.rules.isSymptom(&m) {
				continue
			}
			active = active || m.End.IsZero()
			if m.End.After(last) {
				last = m.End
			}
		}
		if !active && now.Sub(last) >= t.rules.ResolveTimeout {
			i.End, i.Changed = last, true
		}
	}
	t.open = slices.DeleteFunc(t.open, func(i *Incident) bool { return !i.End.IsZero() })
}

// add inserts or updates a member.
func (i *Incident) add(a *Anomaly) {
	i.Members[a.ID] = *a
	i.Changed = true
}

// merge absorbs other, which ends at its latest point.
func (i *Incident) merge(other *Incident) {
	for _, m := range other.Members {
		i.add(&m)
		if m.Last.After(other.End) {
			other.End = m.Last
		}
	}
	other.MergedInto, other.Changed = i.ID, true
}
