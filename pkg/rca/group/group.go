// Package group decides which alerts form one incident, and whether that incident is open.
//
// It links alerts on the evidence in link.go, and neither edits nor drops one. A wrong link therefore costs a wrong
// title, but every alert is still announced. The package is pure, and its times are event times.
package group

import (
	"cmp"
	"slices"

	"github.com/triflow/triflow/pkg/rca/alert"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

// Member is an alert with what is known about its relation to others.
type Member struct {
	*alert.Alert
	// Link is a clause that says why the alert belongs to its incident. It is empty for the first member.
	Link string
	// Announced is true if a message has named the alert.
	Announced bool
	// HasEscalated is true if the alert has just reached paging severity.
	HasEscalated bool
	// IsYoung is true if the harm is too recent for its detector to tell whether it pages.
	IsYoung bool

	// Entities has the IDs of the entities that the harmed requests involve.
	Entities []string
	// Object names the Kubernetes object whose problem the last diagnosis has blamed, or is empty.
	Object string
}

// Incident is a set of alerts.
type Incident struct {
	Members []*Member
	// Resolved is the time at which the incident resolved. It is 0 if the incident is open or new.
	Resolved evidence.Time
	// Dismissed is the time at which a user closed the incident, or 0.
	Dismissed evidence.Time
	// HasPaged is true if the incident had paging severity before this step.
	HasPaged bool
	// IsKept is true if a user or a plan refers to the incident.
	IsKept bool
}

// Evidence tells how observed alerts are related. Its methods return a clause that says why an effect follows from a
// cause, or "". Two effects of an unknown cause follow from each other.
type Evidence interface {
	// RunFollows takes two values of alert.Observation.Run.
	RunFollows(effect, cause int) string
	// IncidentFollows compares the diagnoses of two incidents.
	IncidentFollows(effect, cause *Incident) string
}

// Deciding returns the members that decide about the state of an incident: the paging ones, or else all.
func (i *Incident) Deciding() (paging []*Member) {
	for _, m := range i.Members {
		if m.Pages() {
			paging = append(paging, m)
		}
	}

	if len(paging) == 0 {
		return i.Members
	}

	return paging
}

// Range returns the time from the first to the last harm of an incident.
func (i *Incident) Range() (r evidence.Range) {
	for _, m := range i.Members {
		r.Start = min(cmp.Or(r.Start, m.Range.Start), m.Range.Start)
		r.End = max(r.End, m.Range.End)
	}

	return r
}

// IsOpen reports whether a deciding alert is firing for harm that the last resolution has not covered.
func (i *Incident) IsOpen() bool {
	return slices.ContainsFunc(i.Deciding(), i.isCurrent) || i.Awaited() != nil
}

// IsPageDue reports whether an incident that has not paged has a firing alert of paging severity.
func (i *Incident) IsPageDue() bool {
	hasPaged := i.HasPaged && i.Resolved == 0

	return !hasPaged && slices.ContainsFunc(i.Members, func(m *Member) bool { return m.Pages() && i.isCurrent(m) })
}

// Awaited returns the young alert that alone delays the resolution, or nil. Its page would otherwise follow the
// resolution within a minute, as when failures turn into a slowdown.
func (i *Incident) Awaited() *Member {
	at := slices.IndexFunc(i.Members, func(m *Member) bool { return m.IsYoung && m.IsFiring() })
	if at < 0 || i.Resolved != 0 || !i.HasPaged || slices.ContainsFunc(i.Deciding(), i.isCurrent) {
		return nil
	}

	return i.Members[at]
}

func (i *Incident) isCurrent(m *Member) bool { return m.IsFiring() && m.Range.End > i.Resolved }

// accepts reports whether an alert can join i without reopening it, and without hiding behind a user's decision.
func (i *Incident) accepts(m *Member) bool {
	if i.Dismissed != 0 && m.Range.Start >= i.Dismissed {
		return false
	}
	if i.Resolved == 0 || i.IsOpen() {
		return true
	}

	wouldReopen := i.isCurrent(m) && (m.Pages() || !i.HasPaged)

	return m.Range.Start < i.Resolved && !wouldReopen
}

// Assign adds each new alert to an incident, and returns the incidents followed by the new ones. An incident that has not
// paged loses all its members if it turns out to be a part of another one.
func Assign(incidents []*Incident, added []*Member, known Evidence) []*Incident {
	for _, i := range incidents {
		added = append(added, i.release()...)
	}

	slices.SortStableFunc(added, func(a, b *Member) int {
		return cmp.Or(cmp.Compare(b.Severity, a.Severity), cmp.Compare(a.Range.Start, b.Range.Start))
	})

	for _, m := range added {
		m.HasEscalated = false
	}

	l := linker{known}

	for len(added) > 0 {
		var unlinked []*Member

		for _, m := range added {
			if i, reason := l.find(incidents, m); i != nil {
				m.Link = reason
				i.Members = append(i.Members, m)
			} else {
				unlinked = append(unlinked, m)
			}
		}

		// Each new member may link further alerts, so an incident opens only after a round without any.
		if len(unlinked) == len(added) {
			unlinked[0].Link = ""
			incidents = append(incidents, &Incident{Members: []*Member{unlinked[0]}})
			unlinked = unlinked[1:]
		}

		added = unlinked
	}

	for _, i := range slices.Backward(incidents) {
		switch {
		case len(i.Members) == 0:
		case !i.HasPaged && !i.IsKept:
			l.merge(i, incidents)
		case i.Resolved != 0:
			l.handOver(i, incidents)
		}
	}

	return incidents
}

// release removes the members that must be linked anew: minor harm that has become a page beside other harm, and an
// alert that would reopen the incident although receivers have never heard of it.
func (i *Incident) release() (released []*Member) {
	wasAnnounced := slices.ContainsFunc(i.Members, func(m *Member) bool { return m.Announced })

	// The alerts of one run stay together. The incident keeps the runs that have paged, or else its first one.
	hasEscalated, isKept := map[int]bool{}, map[int]bool{}

	for n, m := range i.Members {
		if o := m.Observation; o != nil {
			hasEscalated[o.Run] = hasEscalated[o.Run] || m.HasEscalated
			isKept[o.Run] = isKept[o.Run] || m.Pages() && !m.HasEscalated || n == 0 && !i.HasPaged
		}
	}

	var kept []*Member

	for _, m := range i.Members {
		isNewPage := m.Observation != nil && hasEscalated[m.Observation.Run] && !isKept[m.Observation.Run]
		wouldReopen := i.Resolved != 0 && m.Pages() && i.isCurrent(m)

		if isNewPage || wouldReopen && wasAnnounced && !m.Announced {
			released = append(released, m)
		} else {
			kept = append(kept, m)
		}

		m.HasEscalated = false
	}

	i.Members = kept

	return released
}

// merge moves the members of an incident to another one that it is linked to.
func (l linker) merge(i *Incident, incidents []*Incident) {
	var others []*Incident

	for _, other := range incidents {
		refuses := func(m *Member) bool { return !other.accepts(m) }
		if other != i && len(other.Members) > 0 && !slices.ContainsFunc(i.Members, refuses) {
			others = append(others, other)
		}
	}

	other, reason := l.findFor(i, others)
	if other == nil {
		return
	}

	for _, m := range i.Members {
		m.Link = cmp.Or(m.Link, reason)
	}

	other.Members = append(other.Members, i.Members...)
	i.Members = nil
}

// handOver moves the alerts that would reopen a resolved incident to an open one that has already paged for their harm.
func (l linker) handOver(resolved *Incident, incidents []*Incident) {
	open := slices.DeleteFunc(slices.Clone(incidents), func(i *Incident) bool { return i.Resolved != 0 || !i.HasPaged })

	for _, m := range slices.Clone(resolved.Members) {
		if !resolved.isCurrent(m) || !m.Pages() {
			continue
		}

		other, reason := l.find(open, m)
		if other == nil {
			other, reason = l.findByDiagnosis(open, resolved)
		}

		if other != nil {
			m.Link = reason
			m.Announced = false
			other.Members = append(other.Members, m)
			resolved.Members = slices.DeleteFunc(resolved.Members, func(own *Member) bool { return own == m })
		}
	}
}
