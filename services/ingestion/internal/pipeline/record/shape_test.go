package record_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	logsv1 "go.opentelemetry.io/proto/otlp/logs/v1"
	metricsv1 "go.opentelemetry.io/proto/otlp/metrics/v1"
	resourcev1 "go.opentelemetry.io/proto/otlp/resource/v1"
	tracev1 "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/ingestion/internal/pipeline/record"
)

func TestShapesMatchDescriptors(t *testing.T) {
	points := map[string]proto.Message{
		"gauge": &metricsv1.NumberDataPoint{}, "sum": &metricsv1.NumberDataPoint{}, "histogram": &metricsv1.HistogramDataPoint{},
		"exponential_histogram": &metricsv1.ExponentialHistogramDataPoint{}, "summary": &metricsv1.SummaryDataPoint{},
	}
	metric := (&metricsv1.Metric{}).ProtoReflect().Descriptor().Fields()
	attributes := func(m proto.Message, name protoreflect.Name) protoreflect.FieldNumber {
		return m.ProtoReflect().Descriptor().Fields().ByName(name).Number()
	}
	for field, point := range points {
		s := record.PointShape(metric.ByName(protoreflect.Name(field)).Number())
		require.NotNil(t, s, field)
		require.Equal(t, attributes(point, "attributes"), s.Attributes, field)
		if e := point.ProtoReflect().Descriptor().Fields().ByName("exemplars"); e != nil {
			require.Equal(t, attributes(&metricsv1.Exemplar{}, "filtered_attributes"), s.Part(e.Number()).Attributes, field)
		}
	}
	require.Equal(t, attributes(&resourcev1.Resource{}, "attributes"), record.GroupShape(record.Resources).Attributes)
	require.Equal(t, attributes(&commonv1.InstrumentationScope{}, "attributes"), record.GroupShape(record.Scopes).Attributes)
	require.Equal(t, attributes(&metricsv1.Metric{}, "metadata"), record.GroupShape(record.Metrics).Attributes)

	for shape, m := range map[*record.Shape]proto.Message{
		record.GroupShape(record.Resources): &resourcev1.Resource{}, record.GroupShape(record.Scopes): &commonv1.InstrumentationScope{},
		(&record.Batch{Signal: otlp.SignalTraces}).Shape(record.Item{}): &tracev1.Span{}, (&record.Batch{Signal: otlp.SignalLogs}).Shape(record.Item{}): &logsv1.LogRecord{},
		(&record.Batch{}).Shape(record.Item{}).Part(record.SpanEvents): &tracev1.Span_Event{}, (&record.Batch{}).Shape(record.Item{}).Part(record.SpanLinks): &tracev1.Span_Link{},
	} {
		require.Equal(t, attributes(m, "dropped_attributes_count"), shape.Dropped)
		require.Equal(t, attributes(m, "attributes"), shape.Attributes)
	}
}
