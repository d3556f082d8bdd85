package snapshot

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/trace/spanclass"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

func TestMetricsOfExportsAndLongPollsAreNotEvidence(t *testing.T) {
	const otlpService = "opentelemetry.proto.collector.trace.v1.TraceService"

	web := &resource{ServiceId: "web"}
	defaultPort := metric(web, "http.client.request.duration", attrs{"server.address": "agent", "server.port": "4318"})
	otherPort := attrs{"server.address": "ingest.example.com", "server.port": "443"}
	httpsCalls := metric(web, "http.client.request.duration", otherPort)

	call := func(name string, marks spanclass.Marks, errorText string) *evidencev1.Span {
		return &evidencev1.Span{Parent: -1, Entity: "web", Kind: 3, Name: name, Address: "ingest.example.com", Marks: uint32(marks), Error: errorText}
	}
	export, poll := call("POST", spanclass.Excluded, ""), call("shop.Tasks/Next", spanclass.LongRunning, "")

	for name, c := range map[string]struct {
		series []Series // the first is tested
		spans  []*evidencev1.Span
		kept   bool
	}{
		"default port": {series: []Series{defaultPort}},
		"Prometheus":   {series: []Series{metric(web, "http_client_request_duration_seconds_count", attrs{"server_port": "9411"})}},
		"gRPC service": {series: []Series{metric(web, "rpc.client.duration", attrs{"rpc.service": otlpService, "rpc.method": "Export"})}},
		"gRPC method":  {series: []Series{metric(web, "rpc.client.call.duration", attrs{"rpc.method": otlpService + "/Export"})}},
		"URL template": {series: []Series{metric(web, "http.client.requests", attrs{"uri": "/api/v2/spans"})}},
		"SDK metrics":  {series: []Series{httpsCalls, metric(web, "otel.sdk.exporter.span.exported", otherPort)}},
		"export spans": {series: []Series{httpsCalls}, spans: []*evidencev1.Span{export}},
		"long poll":    {series: []Series{metric(web, "rpc.client.duration", attrs{"rpc.method": "Next"})}, spans: []*evidencev1.Span{poll}},

		"another port":     {series: []Series{httpsCalls}, kept: true},
		"shared address":   {series: []Series{httpsCalls}, spans: []*evidencev1.Span{call("GET", 0, ""), export}, kept: true},
		"rejected calls":   {series: []Series{httpsCalls}, spans: []*evidencev1.Span{call("GET", spanclass.Excluded, "HTTP 404")}, kept: true},
		"another service":  {series: []Series{metric(web, "rpc.client.duration", attrs{"rpc.method": "shop.Cart/Get", "server.port": "4317"})}, kept: true},
		"another method":   {series: []Series{metric(web, "rpc.client.duration", attrs{"rpc.method": "Submit"})}, spans: []*evidencev1.Span{poll}, kept: true},
		"Collector":        {series: []Series{defaultPort, metric(web, "otelcol_exporter_sent_spans", nil)}, kept: true},
		"proxy":            {series: []Series{defaultPort, metric(web, "http.server.request.duration", attrs{"http.route": "/v1/traces"})}, kept: true},
		"traced receiver":  {series: []Series{defaultPort}, spans: []*evidencev1.Span{{Parent: -1, Entity: "web", Kind: 2, Name: "POST /v1/traces"}}, kept: true},
		"received exports": {series: []Series{metric(web, "rpc.server.duration", attrs{"rpc.service": otlpService})}, kept: true},
	} {
		tested := c.series[0].Name
		s := build(t, Input{Series: c.series, Traces: NewTraces([]*evidencev1.Trace{{Id: []byte{1}, Spans: c.spans}})})

		kept := slices.ContainsFunc(s.Series, func(s evidence.Series) bool { return s.Name == tested })
		require.Equal(t, c.kept, kept, name)
	}
}
