// Package metricdatatest builds decoded metrics requests for tests.
package metricdatatest

import (
	"errors"

	"go.opentelemetry.io/collector/pdata/pmetric"

	"github.com/triflow/triflow/pkg/otlp/metricdata"
)

// FromPdata converts the Collector's representation of a request. It panics on errors.
func FromPdata(m pmetric.Metrics) *metricdata.Request {
	r := new(metricdata.Request)
	payload, err := new(pmetric.ProtoMarshaler).MarshalMetrics(m)
	if err := errors.Join(err, r.Decode(payload)); err != nil {
		panic(err)
	}
	return r
}
