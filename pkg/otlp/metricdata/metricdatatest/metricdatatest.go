// Package metricdatatest builds decoded metrics requests for tests. Its functions panic on errors.
package metricdatatest

import (
	"go.opentelemetry.io/collector/pdata/pmetric"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/otlp/metricdata"
)

// FromPdata converts the Collector's representation of a request.
func FromPdata(m pmetric.Metrics) *metricdata.Request {
	return decode(new(pmetric.ProtoMarshaler).MarshalMetrics(m))
}

// FromProto converts an ExportMetricsServiceRequest or MetricsData.
func FromProto(m proto.Message) *metricdata.Request { return decode(proto.Marshal(m)) }

func decode(payload []byte, err error) *metricdata.Request {
	r := new(metricdata.Request)
	if err == nil {
		err = r.Decode(payload)
	}
	if err != nil {
		panic(err)
	}
	return r
}
