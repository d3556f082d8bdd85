package analysis

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/cause"
	"github.com/triflow/triflow/services/diagnosis/internal/describe"
)

const (
	// maxTemplates limits the templates per cause.
	maxTemplates = 3
	// severityWarn is the minimum severity at which a new template is reported.
	severityWarn = 13
)

// logEvidence returns the suspect's log templates that are new or more frequent than usual.
func (an *Analyzer) logEvidence(ctx context.Context, a *observations, suspect *suspect) ([]*diagnosisv1.Evidence, error) {
	known, err := an.peers.Templates(ctx, suspect.service)
	if err != nil {
		return nil, err
	}
	increased := a.templateAnomalies(suspect.service)
	var out []*diagnosisv1.Evidence
	rank := map[*diagnosisv1.Evidence]float64{}
	since := a.Start.Add(-startMargin)
	for _, t := range known {
		fact := &diagnosisv1.LogTemplateEvidence{TemplateId: t.GetId()}
		e := &diagnosisv1.Evidence{LogTemplate: fact}
		first := t.GetFirstTime().AsTime()
		fresh := t.GetMaxSeverityNumber() >= severityWarn && !first.Before(since) && !first.After(a.End)
		switch anomaly := increased[t.GetId()]; {
		case fresh:
			e.Statement = "new log template in " + t.GetService()
			rank[e] = float64(t.GetMaxSeverityNumber()) * 1000
		case anomaly != nil:
			e.Statement = fmt.Sprintf("log rate in %s rose to %s from %s", t.GetService(),
				describe.Value(anomaly, anomaly.GetValue()), describe.Value(anomaly, anomaly.GetExpected()))
			rank[e] = anomaly.GetScore()
		default:
			continue
		}
		out = append(out, e)
	}
	slices.SortFunc(out, func(x, y *diagnosisv1.Evidence) int {
		return cmp.Or(cmp.Compare(rank[y], rank[x]), cmp.Compare(x.GetLogTemplate().GetTemplateId(), y.GetLogTemplate().GetTemplateId()))
	})
	return out[:min(len(out), maxTemplates)], nil
}

// templateAnomalies returns the service's log rate increases during the incident, by template ID.
func (o *observations) templateAnomalies(service string) map[string]*anomalyv1.Anomaly {
	out := map[string]*anomalyv1.Anomaly{}
	for _, a := range slices.Concat(o.Others, o.Members) {
		if a.GetSeries().GetName() == cause.TemplateRate && a.GetServiceId() == service && a.GetDirection() == anomalyv1.Direction_DIRECTION_UP {
			out[a.GetSeries().GetLabels()["template_id"]] = a
		}
	}
	return out
}
