package diagnosis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/cause"
)

const (
	// minSupport is the minimum probability of a symptom, given a cause, for it to count as
	// evidence.
	minSupport = 0.2
	// maxSeries and maxEdges limit the evidence per cause.
	maxSeries, maxEdges = 8, 5
)

// observations holds the data from which an incident's evidence is built.
type observations struct {
	incident *incidentState
	graph    *cause.Graph
	symptoms map[cause.Symptom]bool               // observable symptoms, and whether each is present
	present  map[cause.Symptom]*anomalyv1.Anomaly // the anomaly behind each present symptom
	seen     map[string]*anomalyv1.Anomaly        // anomalies from the last poll, by ID
}

// buildCauses attaches evidence to the suspects. Traces and logs are queried only for the first.
func (s *Service) buildCauses(ctx context.Context, a *observations, suspects []*suspect) ([]*diagnosisv1.Cause, error) {
	var causes []*diagnosisv1.Cause
	var errs []error
	for i, suspect := range suspects {
		explained, edges, missing := a.evidence(suspect)
		c := &diagnosisv1.Cause{
			Service: suspect.service, Kind: suspect.kind, Confidence: suspect.confidence,
			Explanation: explain(suspect, explained, missing),
		}
		for _, anomaly := range explained[:min(len(explained), maxSeries)] {
			c.Evidence = append(c.Evidence, &diagnosisv1.Evidence{
				Statement: describeAnomaly(anomaly), Fact: &diagnosisv1.Evidence_Series{Series: anomaly},
			})
		}
		c.Evidence = append(c.Evidence, edges[:min(len(edges), maxEdges)]...)
		if i == 0 {
			traces, err1 := s.traceEvidence(ctx, a, suspect)
			logs, err2 := s.logEvidence(ctx, a, suspect)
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
		edge := [2]string{l["client"], l["server"]}
		if edge[0] == "" || listed[edge] {
			continue
		}
		listed[edge] = true
		edges = append(edges, &diagnosisv1.Evidence{
			Statement: fmt.Sprintf("calls from %s to %s are affected", edge[0], edge[1]),
			Fact:      &diagnosisv1.Evidence_Edge{Edge: &diagnosisv1.EdgeEvidence{Client: edge[0], Server: edge[1]}},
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
