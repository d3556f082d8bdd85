package analysis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/triflow/triflow/pkg/entity"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/cause"
	"github.com/triflow/triflow/services/diagnosis/internal/describe"
)

const (
	// minSupport is the minimum probability of a symptom, given a cause, for it to count as
	// evidence.
	minSupport = 0.2
	// maxSeries and maxEdges limit the evidence per cause.
	maxSeries, maxEdges = 8, 5
)

// buildCauses attaches evidence to the suspects. Traces and logs are queried only for the first.
func (an *Analyzer) buildCauses(ctx context.Context, a *observations, suspects []*suspect) ([]*diagnosisv1.Cause, error) {
	var causes []*diagnosisv1.Cause
	var errs []error
	for i, suspect := range suspects {
		explained, edges, missing := a.evidence(suspect)
		c := &diagnosisv1.Cause{
			Service: entity.ServiceName(suspect.service), ServiceId: suspect.service, Kind: suspect.kind, Confidence: suspect.confidence,
		}
		c.Explanation = explain(c, suspect, explained, missing)
		for _, anomaly := range explained[:min(len(explained), maxSeries)] {
			c.Evidence = append(c.Evidence, &diagnosisv1.Evidence{
				Statement: describe.Anomaly(anomaly), Series: anomaly,
			})
		}
		c.Evidence = append(c.Evidence, edges[:min(len(edges), maxEdges)]...)
		if i == 0 {
			traces, err1 := an.traceEvidence(ctx, a, suspect)
			logs, err2 := an.logEvidence(ctx, a, suspect)
			c.Evidence = append(append(c.Evidence, traces...), logs...)
			errs = append(errs, err1, err2)
		}
		causes = append(causes, c)
	}
	return causes, errors.Join(errs...)
}

// evidence returns the anomalies that s explains, strongest first, the affected edges, and the
// number of expected symptoms that are absent.
func (o *observations) evidence(s *suspect) (explained []*anomalyv1.Anomaly, edges []*diagnosisv1.Evidence, missing int) {
	weight := map[*anomalyv1.Anomaly]float64{}
	for symptom, p := range s.expect {
		anomaly := o.present[symptom]
		if p < minSupport || anomaly == nil {
			continue
		}
		weight[anomaly] = p * anomaly.GetScore()
		if symptom.Server == s.service || symptom.Client == s.service {
			weight[anomaly] *= 10 // prefer symptoms at the suspect itself
		}
		explained = append(explained, anomaly)
	}
	slices.SortFunc(explained, func(x, y *anomalyv1.Anomaly) int {
		return cmp.Or(cmp.Compare(weight[y], weight[x]), cmp.Compare(x.GetId(), y.GetId()))
	})
	listed := map[[2]string]bool{}
	for _, anomaly := range explained {
		l := anomaly.GetSeries().GetLabels()
		edge := [2]string{cause.ServiceID(l, "client"), cause.ServiceID(l, "server")}
		if edge[0] == "" || listed[edge] {
			continue
		}
		listed[edge] = true
		edges = append(edges, &diagnosisv1.Evidence{
			Statement: fmt.Sprintf("calls from %s to %s are affected", l["client"], l["server"]),
			Edge: &diagnosisv1.EdgeEvidence{Client: l["client"], Server: l["server"], ClientId: edge[0], ServerId: edge[1]},
		})
	}
	return explained, edges, o.absent(s)
}

// absent counts the likely, observable symptoms of s that are not present.
func (o *observations) absent(s *suspect) (n int) {
	for symptom, p := range s.expect {
		if seen, known := o.symptoms[symptom]; known && !seen && p >= 0.5 {
			n++
		}
	}
	return n
}
