package api

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc"

	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/rpc"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

// MetricClient is the part of SeriesEvidenceService that the server uses.
type MetricClient interface {
	ListMetrics(context.Context, *evidencev1.ListMetricsRequest, ...grpc.CallOption) (*evidencev1.ListMetricsResponse, error)
}

func (srv *server) ListMetricMeanings(ctx context.Context, in *diagnosisv1.ListMetricMeaningsRequest) (*diagnosisv1.ListMetricMeaningsResponse, error) {
	var violations rpc.Violations
	violations.Check("name", checkLength(in.GetName()))

	labels := map[string]string{}
	for _, label := range in.GetLabels() {
		name, value, ok := strings.Cut(label, "=")
		if !ok {
			violations.Add("labels", fmt.Sprintf("must have the form NAME=VALUE, got %q", label))
		}

		labels[name] = value
	}
	if err := violations.Err(); err != nil {
		return nil, err
	}

	sent, err := srv.Metrics.ListMetrics(ctx, &evidencev1.ListMetricsRequest{})
	if err != nil {
		return nil, err
	}

	metrics := sent.GetMetrics()
	if in.GetName() != "" {
		metric, err := findMetric(metrics, in.GetName())
		if err != nil {
			return nil, err
		}

		metrics = []*evidencev1.Metric{metric}
	}

	out := &diagnosisv1.ListMetricMeaningsResponse{}
	for _, metric := range metrics {
		m := srv.Knowledge.Metrics.Resolve(semantics.Series{
			Name: metric.GetName(), Unit: metric.GetUnit(), Distribution: metric.GetDistribution(), Attributes: labels,
		})
		if m.Guessed() || !in.GetUnmapped() {
			out.Metrics = append(out.Metrics, &diagnosisv1.MetricMeaning{
				Name: metric.GetName(), Mapped: !m.Guessed(), Source: m.Reference, Class: string(m.Class), Harmful: string(m.Harmful),
				Unit: m.Unit, MinChange: m.MinChange, Failed: m.Failed, Rules: srv.Knowledge.Metrics.Describe(metric.GetName()),
			})
		}
	}
	slices.SortFunc(out.GetMetrics(), func(a, b *diagnosisv1.MetricMeaning) int { return cmp.Compare(a.GetName(), b.GetName()) })
	return out, nil
}

// findMetric returns the first metric with the given name, or else one that has only that name. It
// rejects an unknown name that looks like a PromQL query.
func findMetric(metrics []*evidencev1.Metric, name string) (*evidencev1.Metric, error) {
	for _, m := range metrics {
		if m.GetName() == name {
			return m, nil
		}
	}

	if strings.ContainsAny(name, "(){}[]<>=+* ") {
		const hint = "run PromQL queries on the Metrics page or with /prometheus/api/v1/query"
		return nil, rpc.InvalidArgument("name", fmt.Sprintf("must be the name of a metric, got %q; %s", name, hint))
	}
	return &evidencev1.Metric{Name: name}, nil
}
