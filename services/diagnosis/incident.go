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
func (f *incidentState) syncAnomalies(seen map[string]*anomalyv1.Anomaly) {
	for id, m := range f.group.Members {
		a, known := seen[id], f.anomalies[id]
		switch {
		case a != nil:
			f.anomalies[id] = a
		case known != nil && known.GetEndTime() == nil && !m.End.IsZero():
			ended := proto.CloneOf(known) // f.record shares the original
			ended.EndTime = timestamppb.New(m.End)
			f.anomalies[id] = ended
		}
	}
}

// message returns the incident in API form, without update_time.
func (f *incidentState) message() *diagnosisv1.Incident {
	m := &diagnosisv1.Incident{
		Id: f.group.ID, Title: f.title(), State: diagnosisv1.IncidentState_INCIDENT_STATE_OPEN,
		StartTime: timestamppb.New(f.group.Start), Causes: f.causes, Anomalies: f.strongest(),
	}
	if !f.group.End.IsZero() {
		m.State, m.EndTime = diagnosisv1.IncidentState_INCIDENT_STATE_RESOLVED, timestamppb.New(f.group.End)
	}
	services := map[string]bool{}
	for _, a := range f.anomalies {
		if a.GetService() != "" {
			services[a.GetService()] = true
		}
	}
	m.Services = slices.Sorted(maps.Keys(services))
	return m
}

// strongest returns up to maxMembers of the highest-scoring anomalies, oldest first.
func (f *incidentState) strongest() []*anomalyv1.Anomaly {
	all := slices.SortedFunc(maps.Values(f.anomalies), func(a, b *anomalyv1.Anomaly) int {
		return cmp.Or(cmp.Compare(b.GetScore(), a.GetScore()), cmp.Compare(a.GetId(), b.GetId()))
	})
	all = all[:min(len(all), maxMembers)]
	slices.SortFunc(all, func(a, b *anomalyv1.Anomaly) int { return cmp.Compare(a.GetId(), b.GetId()) })
	return all
}

// title names the top cause if it is likely, and otherwise the most affected service.
func (f *incidentState) title() string {
	title := "Anomalies in " + f.mostAffected()
	if len(f.causes) > 0 && f.causes[0].GetConfidence() >= 0.5 {
		title = headline(f.causes[0])
	}
	if f.group.MergedInto != "" {
		title += fmt.Sprintf(" (merged into %s)", f.group.MergedInto)
	}
	return title
}

// mostAffected returns the service with the highest-scoring anomaly.
func (f *incidentState) mostAffected() string {
	var worst *anomalyv1.Anomaly
	for _, a := range f.strongest() {
		if worst == nil || a.GetScore() > worst.GetScore() {
			worst = a
		}
	}
	return worst.GetService()
}
