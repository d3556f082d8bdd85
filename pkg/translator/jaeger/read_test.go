package jaeger

import (
	"testing"

	"github.com/stretchr/testify/require"

	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
)

func texts(attributes []*commonv1.KeyValue) (all []string) {
	for _, a := range attributes {
		all = append(all, a.GetKey()+"="+a.GetValue().GetStringValue())
	}

	return all
}

func TestResourceInTheTagsOfASpanBecomesItsResource(t *testing.T) {
	data, err := Read([]byte(`[{
		"processes": {
			"zipkin": {"serviceName": "pricing"},
			"otlp": {"serviceName": "web", "tags": [{"key": "telemetry.sdk.name", "value": "opentelemetry"}]}
		},
		"spans": [
			{"processID": "zipkin", "tags": [{"key": "service.version", "value": "1"}, {"key": "host.name", "value": "a"}, {"key": "http.route", "value": "/"}]},
			{"processID": "zipkin", "tags": [{"key": "host.name", "value": "a"}, {"key": "service.version", "value": "1"}]},
			{"processID": "zipkin", "tags": [{"key": "service.version", "value": "2"}]},
			{"processID": "zipkin", "tags": [{"key": "cloud.region", "value": "peer"}]},
			{"processID": "otlp", "tags": [{"key": "service.version", "value": "peer"}]}
		]
	}]`))
	require.NoError(t, err)

	type group struct {
		resource, firstSpan []string
		spans               int
	}

	var groups []group

	for _, r := range data.GetResourceSpans() {
		spans := r.GetScopeSpans()[0].GetSpans()
		groups = append(groups, group{resource: texts(r.GetResource().GetAttributes()), firstSpan: texts(spans[0].GetAttributes()), spans: len(spans)})
	}

	require.Equal(t, []group{
		{resource: []string{"host.name=a", "service.version=1", "service.name=pricing"}, firstSpan: []string{"http.route=/"}, spans: 2},
		{resource: []string{"service.version=2", "service.name=pricing"}, spans: 1},
		{resource: []string{"service.name=pricing"}, firstSpan: []string{"cloud.region=peer"}, spans: 1},
		{resource: []string{"telemetry.sdk.name=opentelemetry", "service.name=web"}, firstSpan: []string{"service.version=peer"}, spans: 1},
	}, groups)
}
