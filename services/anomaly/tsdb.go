package anomaly

import (
	"context"
	"strings"

	"go.opentelemetry.io/collector/pdata/pcommon"
	"go.opentelemetry.io/collector/pdata/pmetric"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/triflow/triflow/pkg/storage/metricstore"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// writeTSDB stores metrics for PromQL. It is idempotent, so callers can retry after an error.
func (s *Service) writeTSDB(ctx context.Context, b metricstore.Batch) (metricstore.Counts, error) {
	counts, err := s.store.Write(ctx, b)
	for outcome, n := range counts {
		s.metrics.samples.Add(ctx, int64(n), metric.WithAttributes(attribute.String("outcome", string(outcome))))
	}
	return counts, err
}

// derivedMetrics converts derived points to OTLP. For example, service.request.rate is queried as
// triflow_service_request_rate.
func derivedMetrics(points []*anomalyv1.Point) pmetric.Metrics {
	all := pmetric.NewMetrics()
	resource := all.ResourceMetrics().AppendEmpty()
	resource.Resource().Attributes().PutStr("service.name", "triflow")
	metrics, byName := resource.ScopeMetrics().AppendEmpty().Metrics(), make(map[string]pmetric.NumberDataPointSlice)
	for _, p := range points {
		name := p.GetSeries().GetName()
		to, known := byName[name]
		if !known {
			m := metrics.AppendEmpty()
			m.SetName("triflow." + name)
			if strings.Contains(name, "latency") || strings.Contains(name, "self_time") {
				m.SetUnit("s")
			}
			to = m.SetEmptyGauge().DataPoints()
			byName[name] = to
		}
		point := to.AppendEmpty()
		point.SetTimestamp(pcommon.NewTimestampFromTime(p.GetTime().AsTime()))
		point.SetDoubleValue(p.GetValue())
		for key, value := range p.GetSeries().GetLabels() {
			point.Attributes().PutStr(key, value)
		}
	}
	return all
}
