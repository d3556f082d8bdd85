package diagnosis

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/cause"
	"github.com/triflow/triflow/services/diagnosis/internal/group"
)

const (
	// rankInterval is how often the causes of an unchanged incident are ranked again.
	rankInterval = 5 * time.Second
	// maxAnomalies limits a poll to the most recent anomalies.
	maxAnomalies    = 2000
	anomalyPageSize = 1000
)

// poll fetches the anomalies and graph, updates the incidents and ranks their causes.
func (s *Service) poll(ctx context.Context) error {
	now := s.deps.Now()
	graphErr := s.refreshGraph(ctx, now)
	seen, err := s.fetchAnomalies(ctx, now)
	if err != nil {
		return errors.Join(err, graphErr)
	}
	s.lookback = now
	latest := s.history.latest()
	var touched []*group.Incident
	for _, f := range s.incidents {
		if !f.group.End.IsZero() { // retry storing the resolution
			touched = append(touched, f.group)
		}
	}
	touched = append(touched, s.tracker.Step(now, toMembers(seen), latest.Near, func(start time.Time) string {
		return id.New(start, s.deps.Rand())
	})...)
	errs := []error{graphErr}
	for _, g := range touched {
		errs = append(errs, s.updateIncident(ctx, g, seen, now))
	}
	s.publishStates()
	return errors.Join(errs...)
}

// fetchAnomalies returns the open and recently ended anomalies by ID.
func (s *Service) fetchAnomalies(ctx context.Context, now time.Time) (map[string]*anomalyv1.Anomaly, error) {
	since := now
	if !s.lookback.IsZero() && s.lookback.Before(now) {
		since = s.lookback
	}
	out := map[string]*anomalyv1.Anomaly{}
	in := &anomalyv1.ListAnomaliesRequest{StartTime: timestamppb.New(since.Add(-s.cfg.GroupWindow - s.cfg.ResolveTimeout)), PageSize: anomalyPageSize}
	for len(out) < maxAnomalies {
		page, err := s.anomalyPage(ctx, in)
		if err != nil {
			return nil, err
		}
		for _, a := range page.GetAnomalies() {
			out[a.GetId()] = a
		}
		if in.PageToken = page.GetNextPageToken(); in.PageToken == "" {
			break
		}
	}
	return out, nil
}

func (s *Service) anomalyPage(ctx context.Context, in *anomalyv1.ListAnomaliesRequest) (*anomalyv1.ListAnomaliesResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	page, err := s.deps.Anomaly.ListAnomalies(ctx, in)
	if err != nil {
		return nil, fmt.Errorf("list anomalies: %w", err)
	}
	return page, nil
}

// updateIncident applies g to the stored incident, creating it if necessary.
func (s *Service) updateIncident(ctx context.Context, g *group.Incident, seen map[string]*anomalyv1.Anomaly, now time.Time) error {
	f := s.incidents[g.ID]
	if f == nil {
		f = newIncidentState(g)
		before := s.history.before(g.Start)
		if err := s.graphs.Put(tenant.Default, g.ID, before.raw); err != nil {
			return fmt.Errorf("store graph of incident %s: %w", g.ID, err)
		}
		f.graph = before.graph
		s.incidents[g.ID] = f
	}
	f.syncAnomalies(seen)
	var err error
	if g.End.IsZero() && (g.Changed || now.Sub(f.lastRanked) >= rankInterval) {
		f.lastRanked = now
		err = s.rankCauses(ctx, f, seen)
	}
	next := f.message()
	if proto.Equal(next, f.record) {
		return err
	}
	return errors.Join(err, s.put(f, next, now))
}

// put stores an incident and sends a change notification.
func (s *Service) put(f *incidentState, next *diagnosisv1.Incident, now time.Time) error {
	stored := proto.CloneOf(next)
	stored.UpdateTime = timestamppb.New(now)
	if err := s.table.Put(tenant.Default, stored.GetId(), stored); err != nil {
		return fmt.Errorf("store incident %s: %w", stored.GetId(), err)
	}
	if next.GetState() != f.record.GetState() {
		s.metrics.incidents.Add(context.Background(), 1, metric.WithAttributes(attribute.Bool("open", f.group.End.IsZero())))
	}
	f.record = next
	if !f.group.End.IsZero() {
		delete(s.incidents, f.group.ID)
	}
	if s.deps.OnChange != nil {
		s.deps.OnChange(tenant.Default, "incident", stored.GetId())
	}
	return nil
}

// toMembers converts anomalies for the tracker, oldest first.
func toMembers(seen map[string]*anomalyv1.Anomaly) []group.Anomaly {
	out := make([]group.Anomaly, 0, len(seen))
	for _, key := range slices.Sorted(maps.Keys(seen)) {
		out = append(out, toMember(seen[key]))
	}
	return out
}

func toMember(a *anomalyv1.Anomaly) group.Anomaly {
	symptom, _ := cause.SymptomOf(a.GetSeries().GetName(), a.GetSeries().GetLabels())
	m := group.Anomaly{
		ID: a.GetId(), Series: seriesKey(a.GetSeries()), Symptom: symptom,
		Service: a.GetService(), Client: a.GetSeries().GetLabels()["client"],
		Up: a.GetDirection() == anomalyv1.Direction_DIRECTION_UP, Score: a.GetScore(),
		Start: a.GetStartTime().AsTime(), Last: a.GetLastTime().AsTime(),
	}
	if a.GetEndTime() != nil {
		m.End = a.GetEndTime().AsTime()
	}
	return m
}

func seriesKey(s *anomalyv1.Series) string {
	key := s.GetName()
	for _, label := range slices.Sorted(maps.Keys(s.GetLabels())) {
		key += fmt.Sprintf(" %s=%q", label, s.GetLabels()[label])
	}
	return key
}
