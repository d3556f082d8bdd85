package grade

import (
	"slices"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/incidentreport"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// minGrace is the time after the end of a fault in which its page is still in time. It covers the requests that
// end only when their clients time out.
const minGrace = 30 * time.Second

// Message is a message of an incident.
type Message struct{ *diagnosisv1.IncidentMessage }

// UnmarshalJSON reads the format of the REST API.
func (m *Message) UnmarshalJSON(data []byte) error {
	m.IncidentMessage = new(diagnosisv1.IncidentMessage)
	return protojson.Unmarshal(data, m.IncidentMessage)
}

// Notification is a page or a resolution, with the first cause at its time.
type Notification struct {
	IncidentID string
	Time       time.Time
	Cause      Cause
}

// FirstPage is the first page for one fault.
type FirstPage struct {
	Fault Fault
	// Page is nil if none came in time.
	Page *Notification
}

// Right reports whether the page came in time and names the right entity.
func (p FirstPage) Right() bool { return p.Page != nil && p.Fault.hasEntity(p.Page.Cause) }

// Delay returns the time from the start of the fault to the page, which must not be nil.
func (p FirstPage) Delay() time.Duration { return max(0, p.Page.Time.Sub(p.Fault.Start)) }

// Pages is the grade of the messages of one or more cases.
type Pages struct {
	// First has one element per fault.
	First []FirstPage
	// Repeated holds the further pages for a fault, and False the pages that belong to no fault.
	Repeated, False []Notification
	// FalseAllClears holds the resolutions of incidents that paged for a fault that had not ended.
	FalseAllClears []Notification
}

// Add adds the grade of another case.
func (p *Pages) Add(other Pages) {
	p.First = append(p.First, other.First...)
	p.Repeated = append(p.Repeated, other.Repeated...)
	p.False = append(p.False, other.False...)
	p.FalseAllClears = append(p.FalseAllClears, other.FalseAllClears...)
}

// InTime returns the number of faults whose first page came in time.
func (p *Pages) InTime() (n int) {
	for _, first := range p.First {
		n += count(first.Page != nil)
	}
	return n
}

// Right returns the number of faults with a right first page, and the median delay of these pages.
func (p *Pages) Right() (n int, medianDelay time.Duration) {
	var delays []time.Duration

	for _, first := range p.First {
		if first.Right() {
			delays = append(delays, first.Delay())
		}
	}

	n = len(delays)
	if n == 0 {
		return 0, 0
	}

	slices.Sort(delays)
	return n, (delays[(n-1)/2] + delays[n/2]) / 2
}

// MatchPages assigns the pages of incidents to faults by time, as faultOf describes. As in Match, n faults
// that start together share their first n pages.
func (t *Truth) MatchPages(incidents []Incident) Pages {
	var out Pages

	// The key is the index of the first of the faults that start together.
	byFault := map[int][]Notification{}

	for _, incident := range incidents {
		for _, e := range incident.episodes() {
			fault, ok := t.faultOf(t.Faults, incident, e.page.Time)
			if !ok {
				if _, isUngraded := t.faultOf(t.Ungraded, incident, e.page.Time); !isUngraded {
					out.False = append(out.False, e.page)
				}
				continue
			}

			group := t.startingWith(t.Faults[fault])
			byFault[group[0]] = append(byFault[group[0]], e.page)

			if e.resolution != nil && t.allOutlast(group, e.resolution.Time) {
				out.FalseAllClears = append(out.FalseAllClears, *e.resolution)
			}
		}
	}

	for i, f := range t.Faults {
		group := t.startingWith(f)
		pages := byFault[group[0]]
		slices.SortStableFunc(pages, func(a, b Notification) int { return a.Time.Compare(b.Time) })

		wanted := min(len(group), len(pages))
		out.First = append(out.First, t.firstPage(f, pages[:wanted]))

		if i == group[0] {
			out.Repeated = append(out.Repeated, pages[wanted:]...)
		}
	}
	return out
}

// faultOf returns the index of the fault to which a page belongs: the latest one for which it is in time, or
// else the latest one during which its incident started.
func (t *Truth) faultOf(faults []Fault, incident Incident, page time.Time) (index int, ok bool) {
	index, ok = latest(faults, func(f Fault) bool { return !page.Before(f.Start) && t.isInTime(page, f) })
	if ok {
		return index, true
	}
	return latest(faults, func(f Fault) bool { return t.startsDuring(incident, f) })
}

// latest returns the index of the matching fault that starts last.
func latest(faults []Fault, matches func(Fault) bool) (index int, ok bool) {
	for i, f := range faults {
		if matches(f) && (!ok || f.Start.After(faults[index].Start)) {
			index = i
			ok = true
		}
	}
	return index, ok
}

func (t *Truth) isInTime(page time.Time, f Fault) bool {
	return !page.After(f.End.Add(max(minGrace, t.Interval)))
}

// allOutlast reports whether the faults with some indexes all end after a time.
func (t *Truth) allOutlast(indexes []int, at time.Time) bool {
	return !slices.ContainsFunc(indexes, func(i int) bool { return !t.Faults[i].End.After(at) })
}

// firstPage returns the earliest of the candidates that is in time, but prefers one that names the entity of f.
func (t *Truth) firstPage(f Fault, candidates []Notification) FirstPage {
	first := FirstPage{Fault: f}

	for _, page := range candidates {
		isBetter := first.Page == nil || !first.Right() && f.hasEntity(page.Cause)
		if isBetter && t.isInTime(page.Time, f) {
			first.Page = &page
		}
	}
	return first
}

// episode is a page with the resolution that follows it, if there is one.
type episode struct {
	page       Notification
	resolution *Notification
}

func (i Incident) episodes() (episodes []episode) {
	var incident diagnosisv1.Incident
	for _, m := range i.Messages {
		incident.Messages = append(incident.Messages, m.IncidentMessage)
	}

	for _, m := range incidentreport.Messages(&incident) {
		n := Notification{IncidentID: i.ID, Time: m.GetTime().AsTime(), Cause: i.causeOf(m)}
		last := len(episodes) - 1
		isResolution := m.GetKind() == diagnosisv1.IncidentMessageKind_INCIDENT_MESSAGE_KIND_RESOLVED

		switch {
		case m.IsPage:
			episodes = append(episodes, episode{page: n})
		case isResolution && last >= 0 && episodes[last].resolution == nil:
			episodes[last].resolution = &n
		}
	}
	return episodes
}

// causeOf returns the cause that a message names. A message has no node, so that is taken from the equal cause of i.
func (i Incident) causeOf(m incidentreport.Message) Cause {
	named := Cause{Service: entity.ServiceName(m.GetServiceId()), Kind: m.GetFaultType()}

	for _, c := range i.Causes {
		if c.Service == named.Service && c.Kind == named.Kind {
			named.Node = c.Node
			break
		}
	}
	return named
}

// Onsets returns the number of faults, but counts faults that start together once. They share an incident.
func (t *Truth) Onsets() (n int) {
	for i, f := range t.Faults {
		n += count(t.startingWith(f)[0] == i)
	}

	return n
}
