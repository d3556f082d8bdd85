package receiver

import (
	"context"
	"fmt"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"google.golang.org/grpc/codes"

	"github.com/triflow/triflow/pkg/otlp"
)

// requestMetrics records request durations with precomputed attribute sets.
type requestMetrics struct {
	duration metric.Float64Histogram
	attrs    [2][3][codes.Unauthenticated + 1]metric.MeasurementOption // by transport, signal and code
}

type transport uint8

const (
	overGRPC transport = iota
	overHTTP
)

func (t transport) String() string { return [...]string{"grpc", "http"}[t] }

func newMetrics(m metric.Meter) (*requestMetrics, error) {
	duration, err := m.Float64Histogram("triflow.ingestion.request.duration", metric.WithUnit("s"),
		metric.WithDescription("Duration of export requests, by transport, signal and gRPC status code."),
		metric.WithExplicitBucketBoundaries(.001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 60))
	if err != nil {
		return nil, fmt.Errorf("create request metrics: %w", err)
	}

	all := &requestMetrics{duration: duration}
	for t := range all.attrs {
		for signal := range all.attrs[t] {
			for code := range all.attrs[t][signal] {
				all.attrs[t][signal][code] = metric.WithAttributeSet(attribute.NewSet(
					attribute.Stringer("transport", transport(t)), attribute.Stringer("signal", otlp.Signal(signal)),
					attribute.Stringer("code", codes.Code(code))))
			}
		}
	}
	return all, nil
}

// record observes one request. HTTP requests use the equivalent gRPC code.
func (m *requestMetrics) record(ctx context.Context, via transport, signal otlp.Signal, elapsed time.Duration, r *rejection) {
	code := codes.OK
	if r != nil {
		code = r.grpc
	}
	m.duration.Record(ctx, elapsed.Seconds(), m.attrs[via][signal][code])
}
