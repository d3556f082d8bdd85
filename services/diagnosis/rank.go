package diagnosis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/cause"
)

const (
	// Points that a series needs before and after the start of an incident for the absence of an
	// anomaly to be meaningful.
	minPointsBefore, minPointsAfter = 8, 3
	// baselineLookback must cover more than minPointsBefore steps.
	baselineLookback = 90 * time.Second
	// maxSuspected limits the candidate services so that a large incident does not delay others.
	maxSuspected = 100
	// minConfidence is the probability below which causes are omitted.
	minConfidence = 0.01
)

// symptomSeries returns the series for which the absence of an anomaly is evidence.
func symptomSeries() []string {
	return []string{
		cause.RequestRate, cause.ErrorRatio, cause.Latency, cause.SelfTime, cause.OwnError, cause.RootRatio,
		cause.EdgeRate, cause.EdgeError, cause.EdgeLatency, cause.EdgeFanout,
		"process.cpu.utilization", "container.cpu.utilization", "system.cpu.utilization", "system.memory.utilization",
	}
}

// suspect combines all hypotheses for one service and cause kind.
type suspect struct {
	service    string
	kind       diagnosisv1.CauseKind
	confidence float64
	expect     map[cause.Symptom]float64 // from the most probable hypothesis
}

// rankCauses ranks an incident's causes and gathers evidence. On error, it still updates the causes
// from the available data.
func (s *Service) rankCauses(ctx context.Context, f *incidentState, seen map[string]*anomalyv1.Anomaly) error {
	graph := f.graph
	if graph == nil {
		graph = s.history.latest().graph
	}
	symptoms, errSeries := s.observableSymptoms(ctx, f.group.Start)
	present := f.presentSymptoms(seen)
	scores := map[string]float64{}
	for symptom, a := range present {
		symptoms[symptom] = true
		if _, member := f.anomalies[a.GetId()]; !member {
			continue
		}
		scores[symptom.Server] = max(scores[symptom.Server], a.GetScore())
		if symptom.Client != "" {
			scores[symptom.Client] = max(scores[symptom.Client], a.GetScore())
		}
	}
	around := graph.Around(scores, maxSuspected)
	suspects := rank(graph, symptoms, func(node string) bool { return around[node] })
	suspects = suspects[:min(len(suspects), s.cfg.MaxCauses)]
	causes, errEvidence := s.buildCauses(ctx, &observations{f, graph, symptoms, present, seen}, suspects)
	f.causes = causes
	return errors.Join(errSeries, errEvidence)
}

// rank returns the suspects that reach minConfidence, most probable first.
func rank(graph *cause.Graph, symptoms map[cause.Symptom]bool, keep func(string) bool) []*suspect {
	candidates := cause.Hypotheses(graph, symptoms, keep)
	type key struct {
		service string
		kind    diagnosisv1.CauseKind
	}
	merged := map[key]*suspect{}
	var out []*suspect
	for _, r := range cause.Rank(candidates, symptoms, cause.DefaultPrior()) {
		c := candidates[r.Candidate]
		k := key{c.Service, c.Kind}
		if merged[k] == nil {
			merged[k] = &suspect{service: c.Service, kind: c.Kind, expect: c.Expect}
			out = append(out, merged[k])
		}
		merged[k].confidence += r.Confidence
	}
	out = slices.DeleteFunc(out, func(s *suspect) bool { return s.confidence < minConfidence })
	slices.SortStableFunc(out, func(a, b *suspect) int { return cmp.Compare(b.confidence, a.confidence) })
	return out
}

// presentSymptoms maps each symptom to its strongest upward anomaly during the incident.
func (s *incidentState) presentSymptoms(seen map[string]*anomalyv1.Anomaly) map[cause.Symptom]*anomalyv1.Anomaly {
	out := map[cause.Symptom]*anomalyv1.Anomaly{}
	add := func(a *anomalyv1.Anomaly) {
		m := toMember(a)
		if m.Up && m.Symptom != (cause.Symptom{}) && (out[m.Symptom] == nil || out[m.Symptom].GetScore() < a.GetScore()) {
			out[m.Symptom] = a
		}
	}
	for _, a := range s.anomalies {
		add(a)
	}
	for _, a := range seen {
		if a.GetEndTime() == nil || !a.GetEndTime().AsTime().Before(s.group.Start) {
			add(a)
		}
	}
	return out
}

// observableSymptoms returns the symptoms whose series were evaluated since start, all mapped to
// false.
func (s *Service) observableSymptoms(ctx context.Context, start time.Time) (map[cause.Symptom]bool, error) {
	out := map[cause.Symptom]bool{}
	for _, name := range symptomSeries() {
		series, err := s.series(ctx, name, start.Add(-baselineLookback))
		if err != nil {
			return out, err
		}
		for _, row := range series {
			symptom, ok := cause.SymptomOf(row.GetSeries().GetName(), row.GetSeries().GetLabels())
			if ok && wasEvaluated(row.GetTimes(), start) {
				out[symptom] = false
			}
		}
	}
	return out, nil
}

func (s *Service) series(ctx context.Context, name string, from time.Time) ([]*anomalyv1.SeriesPoints, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	out, err := s.deps.Anomaly.QuerySeries(ctx, &anomalyv1.QuerySeriesRequest{Name: name, StartTime: timestamppb.New(from)})
	if err != nil {
		return nil, fmt.Errorf("query series %s: %w", name, err)
	}
	return out.GetSeries(), nil
}

func wasEvaluated(times []*timestamppb.Timestamp, start time.Time) bool {
	before, since := 0, 0
	for _, t := range times {
		if t.AsTime().Before(start) {
			before++
		} else {
			since++
		}
	}
	return before >= minPointsBefore && since >= minPointsAfter
}
