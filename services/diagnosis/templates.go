package diagnosis

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"google.golang.org/protobuf/types/known/timestamppb"

	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/cause"
)

const (
	// At most maxTemplates are reported, chosen from templateRows candidates.
	maxTemplates, templateRows = 3, 1000
	// severityWarn is the minimum severity at which a new template is reported.
	severityWarn = 13
)

// logEvidence returns the suspect's log templates that are new or more frequent than usual.
func (s *Service) logEvidence(ctx context.Context, a *observations, suspect *suspect) ([]*diagnosisv1.Evidence, error) {
	known, err := s.templates(ctx, &logsv1.ListTemplatesRequest{Service: suspect.service, PageSize: templateRows})
	if err != nil {
		return nil, err
	}
	increased := a.templateAnomalies(suspect.service)
	var out []*diagnosisv1.Evidence
	rank := map[*diagnosisv1.Evidence]float64{}
	since := timestamppb.New(a.incident.group.Start.Add(-startMargin)).AsTime()
	for _, t := range known {
		fact := &diagnosisv1.Evidence_LogTemplate{LogTemplate: &diagnosisv1.LogTemplateEvidence{TemplateId: t.GetId(), Template: t.GetTemplate()}}
		e := &diagnosisv1.Evidence{Fact: fact}
		fresh := t.GetMaxSeverityNumber() >= severityWarn && !t.GetFirstTime().AsTime().Before(since)
		switch anomaly := increased[t.GetId()]; {
		case fresh:
			e.Statement = fmt.Sprintf("new log template in %s: %s", suspect.service, t.GetTemplate())
			rank[e] = float64(t.GetMaxSeverityNumber()) * 1000
		case anomaly != nil:
			e.Statement = fmt.Sprintf("log rate in %s rose to %s from %s: %s", suspect.service,
				formatValue(anomaly, anomaly.GetValue()), formatValue(anomaly, anomaly.GetExpected()), t.GetTemplate())
			rank[e] = anomaly.GetScore()
		default:
			continue
		}
		out = append(out, e)
	}
	slices.SortStableFunc(out, func(x, y *diagnosisv1.Evidence) int { return cmp.Compare(rank[y], rank[x]) })
	return out[:min(len(out), maxTemplates)], nil
}

// templateAnomalies returns the service's log rate increases during the incident, by template ID.
func (o *observations) templateAnomalies(service string) map[string]*anomalyv1.Anomaly {
	out := map[string]*anomalyv1.Anomaly{}
	for _, anomaly := range o.seen {
		l := anomaly.GetSeries().GetLabels()
		if anomaly.GetSeries().GetName() != cause.TemplateRate || l["service"] != service || !toMember(anomaly).Up {
			continue
		}
		if end := anomaly.GetEndTime(); end == nil || !end.AsTime().Before(o.incident.group.Start) {
			out[l["template_id"]] = anomaly
		}
	}
	return out
}

func (s *Service) templates(ctx context.Context, in *logsv1.ListTemplatesRequest) ([]*logsv1.LogTemplate, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	out, err := s.deps.Logs.ListTemplates(ctx, in)
	if err != nil {
		return nil, fmt.Errorf("list log templates of %s: %w", in.GetService(), err)
	}
	return out.GetTemplates(), nil
}
