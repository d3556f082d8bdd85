package diagnosis

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/cause"
	"github.com/triflow/triflow/services/diagnosis/internal/group"
)

// maxMembers limits the anomalies stored per incident. Those with the highest scores are kept.
const maxMembers = 500

// incidentState is the working state of an open incident. It is owned by the Run goroutine.
type incidentState struct {
	group      *group.Incident
	graph      *cause.Graph                  // from before the incident, or nil if unknown
	anomalies  map[string]*anomalyv1.Anomaly // members by ID
	causes     []*diagnosisv1.Cause
	lastRanked time.Time
	record     *diagnosisv1.Incident // last stored version without update_time, or nil
}

func newIncidentState(g *group.Incident) *incidentState {
	return &incidentState{group: g, anomalies: map[string]*anomalyv1.Anomaly{}}
}

// restoreIncident rebuilds the state of a stored incident.
func restoreIncident(row *diagnosisv1.Incident) *incidentState {
	f := newIncidentState(&group.Incident{ID: row.GetId(), Start: row.GetStartTime().AsTime(), Members: map[string]group.Anomaly{}})
	for _, a := range row.GetAnomalies() {
		f.anomalies[a.GetId()] = a
		f.group.Members[a.GetId()] = toMember(a)
	}
	row.UpdateTime = nil
	f.record, f.causes = row, row.GetCauses()
	return f
}

// syncAnomalies updates the member anomalies from the latest poll.
func (s *incidentState) syncAnomalies(seen map[string]*anomalyv1.Anomaly) {
	for id, m := range s.group.Members {
		a, known := seen[id], s.anomalies[id]
		switch {
		case a != nil:
			s.anomalies[id] = a
		case known != nil && known.GetEndTime() == nil && !m.End.IsZero():
			ended := proto.CloneOf(known) // s.record shares the original
			ended.EndTime = timestamppb.New(m.End)
			s.anomalies[id] = ended
		}
	}
}

// message returns the incident in API form, without update_time.
func (s *incidentState) message() *diagnosisv1.Incident {
	m := &diagnosisv1.Incident{
		Id: s.group.ID, Title: s.title(), State: diagnosisv1.IncidentState_INCIDENT_STATE_OPEN,
		StartTime: timestamppb.New(s.group.Start), Causes: s.causes, Anomalies: s.strongest(),
	}
	if !s.group.End.IsZero() {
		m.State, m.EndTime = diagnosisv1.IncidentState_INCIDENT_STATE_RESOLVED, timestamppb.New(s.group.End)
	}
	services := map[string]bool{}
	for _, a := range s.anomalies {
		if a.GetService() != "" {
			services[a.GetService()] = true
		}
	}
	m.Services = slices.Sorted(maps.Keys(services))
	return m
}

// strongest returns up to maxMembers of the highest-scoring anomalies, oldest first.
func (s *incidentState) strongest() []*anomalyv1.Anomaly {
	all := slices.SortedFunc(maps.Values(s.anomalies), func(a, b *anomalyv1.Anomaly) int {
		return cmp.Or(cmp.Compare(b.GetScore(), a.GetScore()), cmp.Compare(a.GetId(), b.GetId()))
	})
	all = all[:min(len(all), maxMembers)]
	slices.SortFunc(all, func(a, b *anomalyv1.Anomaly) int { return cmp.Compare(a.GetId(), b.GetId()) })
	return all
}

// title names the top cause if it is likely, and otherwise the most affected service.
func (s *incidentState) title() string {
	title := "Anomalies in " + s.mostAffected()
	if len(s.causes) > 0 && s.causes[0].GetConfidence() >= 0.5 {
		title = headline(s.causes[0])
	}
	if s.group.MergedInto != "" {
		title += fmt.Sprintf(" (merged into %s)", s.group.MergedInto)
	}
	return title
}

// mostAffected returns the service with the highest-scoring anomaly.
func (s *incidentState) mostAffected() string {
	var worst *anomalyv1.Anomaly
	for _, a := range s.strongest() {
		if worst == nil || a.GetScore() > worst.GetScore() {
			worst = a
		}
	}
	return worst.GetService()
}
