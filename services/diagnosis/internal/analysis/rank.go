package analysis

import (
	"cmp"
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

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
		cause.EdgeRate, cause.EdgeError, cause.EdgeLatency, cause.EdgeFanout, cause.EdgeTransit, cause.EdgeConnect,
		"process.cpu.utilization", "container.cpu.utilization", "system.cpu.utilization", "system.memory.utilization",
	}
}

// suspect combines all hypotheses for one service and cause kind.
type suspect struct {
	service    string // ID
	kind       diagnosisv1.CauseKind
	confidence float64
	expect     map[cause.Symptom]float64 // from the most probable hypothesis
}

// suspects ranks the services at or near the symptoms of the incident.
func (o *observations) suspects() []*suspect {
	scores := map[string]float64{}
	for _, a := range o.Members {
		symptom, ok := cause.Increase(a)
		if !ok {
			continue
		}
		scores[symptom.Server] = max(scores[symptom.Server], a.GetScore())
		if symptom.Client != "" {
			scores[symptom.Client] = max(scores[symptom.Client], a.GetScore())
		}
	}
	around := o.graph.Around(scores, maxSuspected)
	return rank(o.graph, o.symptoms, func(node string) bool { return around[node] })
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

// observableSymptoms returns the symptoms whose series were evaluated around the start, all mapped
// to false.
func (an *Analyzer) observableSymptoms(ctx context.Context, in Input) (map[cause.Symptom]bool, error) {
	until := in.Start.Add(min(in.End.Sub(in.Start), baselineLookback) + time.Millisecond)
	out := map[cause.Symptom]bool{}
	for _, name := range symptomSeries() {
		series, err := an.peers.Series(ctx, name, in.Start.Add(-baselineLookback), until)
		if err != nil {
			return out, err
		}
		for _, row := range series {
			symptom, ok := cause.SymptomOf(row.GetSeries().GetName(), row.GetSeries().GetLabels())
			if ok && wasEvaluated(row.GetTimes(), in.Start) {
				out[symptom] = false
			}
		}
	}
	return out, nil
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
