package anomaly

import (
	"context"
	"strings"
	"time"

	"go.opentelemetry.io/collector/pdata/pcommon"
	"go.opentelemetry.io/collector/pdata/pmetric"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/triflow/triflow/pkg/storage/metricstore"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// record keeps metrics for PromQL. After an error they have to come again, which changes nothing of those that are kept.
func (s *Service) record(ctx context.Context, m pmetric.Metrics, received time.Time) (metricstore.Tally, error) {
	s.reads.RLock()
	defer s.reads.RUnlock()
	if err := s.Ready(); err != nil {
		return metricstore.Tally{}, err
	}
	tally, err := s.store.Write(ctx, m, received)
	for outcome, n := range map[string]int{"stored": tally.Stored, "late": tally.Late, "over": tally.Over, "invalid": tally.Invalid} {
		if n > 0 {
			s.metrics.samples.Add(ctx, int64(n), metric.WithAttributes(attribute.String("outcome", outcome)))
		}
	}
	return tally, err
}

// ownMetrics makes OTLP metrics of Triflow's own points: service.request.rate becomes triflow_service_request_rate.
func ownMetrics(points []*anomalyv1.Point) pmetric.Metrics {
	all := pmetric.NewMetrics()
	of := all.ResourceMetrics().AppendEmpty()
	of.Resource().Attributes().PutStr("service.name", "triflow")
	metrics, byName := of.ScopeMetrics().AppendEmpty().Metrics(), make(map[string]pmetric.NumberDataPointSlice)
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
