package monitor

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/entity"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/analysis"
	"github.com/triflow/triflow/services/diagnosis/internal/describe"
	"github.com/triflow/triflow/services/diagnosis/internal/group"
	"github.com/triflow/triflow/services/diagnosis/internal/timeline"
)

// maxMembers limits the anomalies stored per incident. Those with the highest scores are kept.
const maxMembers = 500

// input describes an incident as of now or, if it has ended, as of the time at which that was
// decided. Members that the anomaly service has evicted are taken from stored.
func (m *Monitor) input(i *group.Incident, known *timeline.Timeline, now time.Time, stored *diagnosisv1.Incident) analysis.Input {
	end := cmp.Or(i.End, now)
	in, asOf := analysis.Input{}, end
	if !i.End.IsZero() && i.MergedInto == "" {
		asOf = end.Add(m.rules.ResolveTimeout)
	}
	symptoms := m.rules.Symptoms(i)
	if first := slices.IndexFunc(symptoms, func(a *group.Anomaly) bool { return a.Lag == 0 }); first >= 0 {
		in.LatestStart = symptoms[first].Start // earlier ones may be from a clock that is behind
	}
	for _, a := range symptoms {
		skew := known.Skew(a.ID)
		if in.Start.IsZero() || a.Start.Add(skew).Before(in.Start) {
			in.Start = a.Start.Add(skew)
		}
		in.LatestStart, in.End = later(in.LatestStart, i.Start.Add(skew)), later(in.End, end.Add(skew))
		if !a.End.IsZero() {
			asOf = later(asOf, known.Latest(a.ID).GetEndDetectTime().AsTime().Add(-skew))
		}
	}
	for _, id := range slices.Sorted(maps.Keys(i.Members)) {
		if a := known.AsOf(id, asOf); a != nil {
			in.Members = append(in.Members, a)
		}
	}
	for _, a := range stored.GetAnomalies() {
		if member, ok := i.Members[a.GetId()]; ok && known.Latest(a.GetId()) == nil {
			a = proto.CloneOf(a)
			a.EndTime = cmp.Or(a.GetEndTime(), timestamppb.New(member.End))
			in.Members = append(in.Members, a)
		}
	}
	for _, a := range known.Members(i.Start, end) {
		if _, member := i.Members[a.ID]; !member && (a.End.IsZero() || !a.End.Before(i.Start)) {
			in.Others = append(in.Others, known.AsOf(a.ID, end))
		}
	}
	return in
}

// record returns an incident in API form, without update_time.
func (m *Monitor) record(ctx context.Context, i *group.Incident, in analysis.Input) (*diagnosisv1.Incident, error) {
	causes, err := m.deps.Analyzer.Causes(ctx, in)
	if err != nil {
		return nil, err
	}
	last := i.Start
	for _, a := range m.rules.Symptoms(i) {
		last = later(last, a.Last)
	}
	out := &diagnosisv1.Incident{
		Id: i.ID, State: diagnosisv1.IncidentState_INCIDENT_STATE_OPEN,
		StartTime: timestamppb.New(i.Start), LastTime: timestamppb.New(last), Causes: causes, Anomalies: strongest(in.Members),
	}
	if !i.End.IsZero() {
		out.State, out.EndTime = diagnosisv1.IncidentState_INCIDENT_STATE_RESOLVED, timestamppb.New(i.End)
	}
	names, ids := map[string]bool{}, map[string]bool{}
	for _, a := range i.Members {
		names[entity.ServiceName(a.Service)], ids[a.Service] = true, true
	}
	out.Services, out.ServiceIds = slices.Sorted(maps.Keys(names)), slices.Sorted(maps.Keys(ids))
	if out.Title = title(out); i.MergedInto != "" {
		out.Title += fmt.Sprintf(" (merged into %s)", i.MergedInto)
	}
	return out, nil
}

// strongest returns up to maxMembers of the highest-scoring anomalies, oldest first.
func strongest(anomalies []*anomalyv1.Anomaly) []*anomalyv1.Anomaly {
	all := slices.SortedFunc(slices.Values(anomalies), func(a, b *anomalyv1.Anomaly) int {
		return cmp.Or(cmp.Compare(b.GetScore(), a.GetScore()), cmp.Compare(a.GetId(), b.GetId()))
	})
	all = all[:min(len(all), maxMembers)]
	slices.SortFunc(all, func(a, b *anomalyv1.Anomaly) int { return cmp.Compare(a.GetId(), b.GetId()) })
	return all
}

// title names the top cause if it is likely, and otherwise the most affected service.
func title(i *diagnosisv1.Incident) string {
	if c := describe.LikelyCause(i); c != nil {
		return describe.Headline(c)
	}
	var worst *anomalyv1.Anomaly
	for _, a := range i.GetAnomalies() {
		if a.GetScore() > worst.GetScore() {
			worst = a
		}
	}
	return "Anomalies in " + worst.GetService()
}
