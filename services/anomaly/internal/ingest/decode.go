package ingest

import (
	"slices"

	"go.opentelemetry.io/collector/pdata/pmetric"
	"go.opentelemetry.io/collector/pdata/pmetric/pmetricotlp"
	collectorv1 "go.opentelemetry.io/proto/otlp/collector/metrics/v1"
	metricsv1 "go.opentelemetry.io/proto/otlp/metrics/v1"
	"google.golang.org/protobuf/proto"
)

// decode decodes a request for detection and, as pdata, for the Prometheus translator. The pdata is
// empty after an error.
func decode(payload []byte) (*collectorv1.ExportMetricsServiceRequest, pmetric.Metrics, error) {
	req, translated := &collectorv1.ExportMetricsServiceRequest{}, pmetricotlp.NewExportRequest()
	err := proto.Unmarshal(payload, req)
	if err == nil && translated.UnmarshalProto(payload) != nil {
		// pdata rejects a request with a single malformed ID, but ingestion has already accepted it.
		if payload, err = sanitize(payload); err == nil {
			translated = pmetricotlp.NewExportRequest()
			err = translated.UnmarshalProto(payload)
		}
	}
	if err != nil {
		return nil, pmetric.NewMetrics(), err
	}
	return req, translated.Metrics(), nil
}

// sanitize removes unknown fields and wrong-length exemplar IDs from an export request.
func sanitize(payload []byte) ([]byte, error) {
	m := &collectorv1.ExportMetricsServiceRequest{}
	if err := (proto.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(payload, m); err != nil {
		return nil, err
	}
	for _, r := range m.GetResourceMetrics() {
		for _, s := range r.GetScopeMetrics() {
			for _, metric := range s.GetMetrics() {
				for _, e := range exemplars(metric) {
					if len(e.GetTraceId()) != 16 {
						e.TraceId = nil
					}
					if len(e.GetSpanId()) != 8 {
						e.SpanId = nil
					}
				}
			}
		}
	}
	return proto.Marshal(m)
}

func exemplars(m *metricsv1.Metric) (all []*metricsv1.Exemplar) {
	for _, p := range slices.Concat(m.GetGauge().GetDataPoints(), m.GetSum().GetDataPoints()) {
		all = append(all, p.GetExemplars()...)
	}
	for _, p := range m.GetHistogram().GetDataPoints() {
		all = append(all, p.GetExemplars()...)
	}
	for _, p := range m.GetExponentialHistogram().GetDataPoints() {
		all = append(all, p.GetExemplars()...)
	}
	return all
}
