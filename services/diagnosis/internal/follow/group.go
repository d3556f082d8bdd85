package follow

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/detect"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/incident"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/lifecycle"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

// maxAlerts is the number of alerts of an incident beyond which it forgets the oldest resolved ones, except for the first.
const maxAlerts = 500

// group gives each alert of the update to its incident.
func (s *step) group() {
	unplaced := map[uint64]*alert.Alert{}

	for _, a := range s.Alerts {
		s.applyLogRules(a)
		unplaced[a.ID] = a
	}

	// origins has the previous incident of each notice that begins to page.
	origins := map[uint64]*change{}

	for _, c := range s.active {
		for _, a := range c.refresh(unplaced, s.Time) {
			origins[a.ID] = c
		}
	}

	for _, a := range s.Alerts {
		if unplaced[a.ID] != nil {
			s.place(a, origins[a.ID])
		}
	}

	for _, c := range s.active {
		s.splitOtherFault(c)
		s.moveLeftoverLogs(c)
	}

	for _, c := range s.active {
		if len(c.alerts) == 0 {
			s.endEmpty(c)
		}
	}
}

// refresh replaces the firing alerts of an incident with their versions in unplaced, from which it deletes those. A firing
// alert without such a version has resolved. It removes and returns the notices that begin to page, which stay in unplaced.
func (c *change) refresh(unplaced map[uint64]*alert.Alert, now int64) (escalated []*alert.Alert) {
	var kept incident.Group

	for _, old := range c.alerts {
		next := unplaced[old.ID]
		if next == nil && !old.IsFiring() {
			kept = append(kept, old)
			continue
		}

		c.touch()

		if next == nil {
			ended := *old
			ended.Resolved = now
			next = &ended
		}

		if next.Pages() && !old.Pages() {
			escalated = append(escalated, next)
			continue
		}

		// A user who has closed the incident has not seen this outage.
		if next.Pages() && next.HasSurged() && !old.HasSurged() {
			report.Reopen(c.record, fmt.Sprintf("%.0f%% of the requests are now affected", 100*next.Recent.Share()))
		}

		// A rule that has raised the severity may have been deleted.
		next.Severity = max(next.Severity, old.Severity)

		// A log that has moved here keeps its later start.
		if next.Kind == detect.NewErrorLog {
			next.Start = max(next.Start, old.Start)
		}

		kept = append(kept, next)

		delete(unplaced, old.ID)
	}

	c.alerts = kept

	return escalated
}

// place adds an alert to the incident to which it belongs, or opens one. origin is its previous incident, or nil.
func (s *step) place(a *alert.Alert, origin *change) {
	c, link := s.find(a)

	switch {
	case c != nil:
	case origin != nil && !origin.hadPaged && !origin.alerts.Pages() && origin.record.GetManualEnd() == 0:
		c = origin
	default:
		c = s.open(a)
	}

	c.add(a, link)
}

// find returns the incident to which an alert belongs and the reason, or nil.
func (s *step) find(a *alert.Alert) (*change, string) {
	if c := s.findInherited(a); c != nil {
		return c, ""
	}

	candidates := slices.DeleteFunc(slices.Clone(s.active), func(c *change) bool { return !s.admits(c, a) })

	if n, link := incident.Find(groupsOf(candidates), a, s.Graph); n >= 0 {
		return candidates[n], link
	}

	return nil, ""
}

func groupsOf(all []*change) (groups []incident.Group) {
	for _, c := range all {
		groups = append(groups, c.alerts)
	}

	return groups
}

// admits reports whether the decisions of users allow an alert to join an incident.
func (s *step) admits(c *change, a *alert.Alert) bool {
	switch end := c.record.GetManualEnd(); {
	case len(c.alerts) == 0:
		return false
	case end != 0: // a new symptom opens another incident
		return a.Start <= end && (c.hadPaged || !a.Pages())
	case !a.Pages() || !c.alerts.Pages() || !s.isLive && !c.incident().GetLive():
		return true
	}

	// A mute must not hide another fault, nor must another fault announce a muted entity. If the alert has the cause of the
	// incident after all, its own explanation shows that.
	hasOwner := slices.ContainsFunc(c.alerts, func(other *alert.Alert) bool { return other.OwnerID == a.OwnerID })

	return hasOwner || s.isMuted(c, a.OwnerID) == s.isIncidentMuted(c)
}

// isMuted reports whether a mute matches an entity, whose location an incident may know.
func (s *step) isMuted(c *change, entityID string) bool {
	return report.IsMuted(entityID, c.record.GetResources()[entityID], s.mutes, s.deps.Now())
}

func (s *step) isIncidentMuted(c *change) bool {
	if report.FirstCause(c.incident()) == nil {
		return s.isMuted(c, c.alerts.Lead().OwnerID)
	}

	return report.MuteOf(c.incident(), s.mutes, s.deps.Now()) != nil
}

// open adds an incident without alerts, for an alert that belongs to no other.
func (s *step) open(first *alert.Alert) *change {
	i := &diagnosisv1.Incident{Verdict: diagnosisv1.Verdict_VERDICT_INCONCLUSIVE}

	for n := uint32(0); i.GetId() == "" || s.loaded[i.GetId()] != nil || slices.Contains(s.view.IDs(), i.GetId()); n++ {
		i.Id = id.New(time.UnixMilli(first.Start), n)
	}

	if isOutage := first.ServiceID == ""; isOutage {
		i.ServiceIds = sendersOf(s.Graph)
	}

	c := &change{tracked: &tracked{record: &diagnosisv1.IncidentRecord{Incident: i, CreateTime: timestamppb.New(s.deps.Now())}}}
	s.loaded[i.GetId()] = c.tracked
	s.active = append(s.active, c)

	return c
}

// sendersOf returns the entities that are more than the targets of calls.
func sendersOf(graph alert.Graph) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(graph)), func(id string) bool { return !graph[id].IsTraced && len(graph[id].UsedBy) > 0 })
}

// add appends an alert to an incident. link is the reason, and may be empty.
func (c *change) add(a *alert.Alert, link string) {
	c.touch()
	a = c.replaceMigrated(a)

	isSameHarm := func(other *alert.Alert) bool {
		return other.Pages() && other.OwnerID == a.OwnerID && incident.ClassOf(other) == incident.ClassOf(a)
	}

	c.hasGrown = c.hasGrown || a.Pages() && !slices.ContainsFunc(c.alerts, isSameHarm)
	c.alerts = append(slices.Clip(c.alerts), a)

	state := c.record.GetGroup()
	if state.GetLinks() == nil {
		state.Links = map[uint64]string{}
	}
	if link != "" {
		state.Links[a.ID] = link
	}

	if len(c.alerts) > maxAlerts {
		if n := 1 + slices.IndexFunc(c.alerts[1:], func(old *alert.Alert) bool { return !old.IsFiring() }); n > 0 {
			delete(state.GetLinks(), c.alerts[n].ID)
			c.alerts = slices.Delete(c.alerts, n, n+1)
		}
	}
}

// endEmpty handles an incident whose alerts have all moved, or that has never had any.
func (s *step) endEmpty(c *change) {
	if !c.isTouched {
		s.endInherited(c)
		return
	}

	if !lifecycle.HasUserInput(c.record) {
		c.isRemoved = true
		return
	}

	s.end(c)
	report.Warn(c.incident(), "The alerts of this incident have moved to another incident.")
}

// end resolves an incident without alerts.
func (s *step) end(c *change) {
	c.touch()

	i := c.incident()
	report.SetEnd(i, report.Fault(i).End, false)

	for _, a := range i.GetAlerts() {
		if a.GetResolveTime() == nil {
			a.ResolveTime = timestamppb.New(time.UnixMilli(s.Time))
		}
	}
}
