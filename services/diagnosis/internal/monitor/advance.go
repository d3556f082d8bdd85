package monitor

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/storage/table"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/cause"
	"github.com/triflow/triflow/services/diagnosis/internal/group"
	"github.com/triflow/triflow/services/diagnosis/internal/peers"
	"github.com/triflow/triflow/services/diagnosis/internal/timeline"
)

// maxSteps limits the steps per tenant and poll, so that a replay does not delay other tenants.
const maxSteps = 500

// advance moves the tenant of ctx from s toward its watermark and returns the new state. It repeats
// the last step, because late senders add anomalies before the watermark.
func (m *Monitor) advance(ctx context.Context, s state, watermark time.Time) (state, error) {
	if s.Time.Sub(watermark) > eventtime.MaxLateness {
		return state{}, m.reset(ctx, s)
	}
	anomalies, err := m.deps.Peers.Anomalies(ctx, m.oldestRelevant(s))
	if err != nil || len(anomalies)+len(s.Incidents) == 0 {
		return s, err
	}
	next := state{Skews: timeline.Skews(anomalies, s.Skews, s.Time, later(watermark, m.deps.Now())), graphs: s.graphs}
	next.Lags = timeline.Lags(anomalies, s.Lags, watermark)
	known, tracker := timeline.New(anomalies, next.Skews, next.Lags), group.NewTracker(m.rules, s.Incidents)
	affected := map[string]*group.Incident{}
	steps := known.Steps(m.rules, s.Time, later(watermark, s.Time))
	for _, next.Time = range steps[:min(len(steps), maxSteps)] {
		members := known.Members(next.Time.Add(-m.rules.Horizon()), next.Time)
		if next.graphs, err = m.loadGraphs(ctx, known, members, next.graphs); err != nil {
			return s, err
		}
		for _, i := range tracker.Step(next.Time, members, next.near) {
			if i.Changed || next.Time.Truncate(eventtime.Step).After(s.Time) {
				affected[i.ID] = i
			}
		}
	}
	next.Incidents = tracker.Incidents()
	if len(affected) == 0 {
		return next, nil
	}
	return next, m.commit(ctx, next, known, affected)
}

// reset discards the checkpoint and the open incidents after a wrong timestamp moved the watermark too
// far. Later polls derive the incidents again, with the same IDs.
func (m *Monitor) reset(ctx context.Context, s state) error {
	withdrawn := map[string]*group.Incident{}
	for _, i := range s.Incidents {
		if i.End.IsZero() {
			withdrawn[i.ID] = &group.Incident{Withdrawn: true}
		}
	}
	return m.commit(ctx, state{}, nil, withdrawn)
}

// oldestRelevant returns the time before which ended anomalies can no longer affect s.
func (m *Monitor) oldestRelevant(s state) time.Time {
	if s.Time.IsZero() {
		return time.Time{}
	}
	oldest := s.Time.Add(-m.rules.Horizon())
	for _, i := range s.Incidents {
		if i.Start.Before(oldest) {
			oldest = i.Start
		}
	}
	return oldest.Add(-m.rules.ResolveTimeout)
}

// loadGraphs returns the graph before each symptom, reading those that are not cached.
func (m *Monitor) loadGraphs(ctx context.Context, known *timeline.Timeline, members []group.Anomaly, cached map[string]*cause.Graph) (map[string]*cause.Graph, error) {
	graphs, byStart := map[string]*cause.Graph{}, map[time.Time]*cause.Graph{}
	for _, a := range members {
		if !m.rules.IsSymptom(&a) {
			continue
		}
		start := a.Start.Add(known.Skew(a.ID))
		if graphs[a.ID] = cmp.Or(cached[a.ID], byStart[start]); graphs[a.ID] != nil {
			continue
		}
		g, err := m.deps.Peers.Graph(ctx, start.Add(-peers.GraphWindow), start)
		if err != nil {
			return nil, err
		}
		graphs[a.ID], byStart[start] = g, g
	}
	return graphs, nil
}

// near implements group.NearFunc with the graph before either anomaly.
func (s *state) near(a, b *group.Anomaly) bool {
	first, second := s.graphs[a.ID], s.graphs[b.ID]
	for _, x := range a.Nodes() {
		for _, y := range b.Nodes() {
			if x == y || first != nil && first.Near(x, y) || second != nil && second.Near(x, y) {
				return true
			}
		}
	}
	return false
}

// commit analyzes the affected incidents and stores those that changed, with s as the checkpoint.
func (m *Monitor) commit(ctx context.Context, s state, known *timeline.Timeline, affected map[string]*group.Incident) error {
	name := tenant.FromContext(ctx)
	rows, previous := map[string]*diagnosisv1.Incident{}, map[string]diagnosisv1.IncidentState{}
	for id, i := range affected {
		if i.Withdrawn {
			rows[id] = nil
			continue
		}
		stored, err := m.deps.Table.Get(name, id)
		if err != nil && !errors.Is(err, table.ErrNotFound) {
			return err
		}
		row, err := m.record(ctx, i, m.input(i, known, s.Time, stored))
		if err != nil {
			return fmt.Errorf("analyze incident %s: %w", id, err)
		}
		if row.UpdateTime = stored.GetUpdateTime(); !proto.Equal(row, stored) {
			row.UpdateTime = timestamppb.New(m.deps.Now())
			rows[id], previous[id] = row, stored.GetState()
		}
	}
	checkpoint, err := json.Marshal(s)
	if err != nil {
		return fmt.Errorf("encode checkpoint: %w", err)
	}
	if err := m.deps.Table.Commit(name, rows, checkpoint); err != nil {
		return fmt.Errorf("store incidents: %w", err)
	}
	for id, row := range rows {
		if row.GetState() != previous[id] {
			m.transitions.Add(ctx, 1, metric.WithAttributes(attribute.Bool("open", row.GetEndTime() == nil)))
		}
		if m.deps.OnChange != nil {
			m.deps.OnChange(name, "incident", id)
		}
	}
	return nil
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
