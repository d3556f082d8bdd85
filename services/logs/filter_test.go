package logs

import (
	"testing"

	"github.com/stretchr/testify/require"
	commonv1 "go.opentelemetry.io/proto/otlp/common/v1"
	otlplogsv1 "go.opentelemetry.io/proto/otlp/logs/v1"

	"github.com/triflow/triflow/pkg/config/settings"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
)

func TestFiltersAndArrayAttributes(t *testing.T) {
	s, err := New(settings.Defaults[Config](), deps(t.TempDir()))
	require.NoError(t, err)
	start(t, s)

	record := func(body, severity string, size float64, roles ...*commonv1.AnyValue) *otlplogsv1.LogRecord {
		return &otlplogsv1.LogRecord{Body: text(body), SeverityText: severity, Attributes: []*commonv1.KeyValue{
			{Key: "exception.message", Value: text(body + " failed")},
			{Key: "size", Value: &commonv1.AnyValue{Value: &commonv1.AnyValue_DoubleValue{DoubleValue: size}}},
			{Key: "roles", Value: &commonv1.AnyValue{Value: &commonv1.AnyValue_ArrayValue{ArrayValue: &commonv1.ArrayValue{Values: roles}}}},
		}}
	}
	push(t, s, "a", 1, request(t, "cart", record("small", "info", 2, text("user")), record("large", "error", 1e6, text("user"), text("admin"))))

	check := func(in *logsv1.SearchLogsRequest, want ...string) {
		var bodies []string
		for _, r := range search(t, s, in) {
			bodies = append(bodies, r.GetBody())
		}
		require.ElementsMatch(t, want, bodies, "%v", in)
		counts, err := s.server.AggregateLogs(t.Context(), &logsv1.AggregateLogsRequest{Logs: in})
		require.NoError(t, err)
		require.EqualValues(t, len(want), counts.GetGroups()[0].GetCount(), "%v", in)
	}
	check(&logsv1.SearchLogsRequest{Filter: `log.size = 1000000 && .roles = "admin"`}, "large")
	check(&logsv1.SearchLogsRequest{Filter: `log.size < 2.5 && resource.service.name = "cart"`}, "small")
	check(&logsv1.SearchLogsRequest{Filter: `severityNumber >= 17 || body =~ "s.*"`}, "small", "large")
	check(&logsv1.SearchLogsRequest{Query: `service=cart severity>=warn LAR size>100`}, "large")
	check(&logsv1.SearchLogsRequest{Query: `service!=shop roles!=adm*`}, "small")
	check(&logsv1.SearchLogsRequest{Query: `(service=cart OR service=shop) -small`, Filter: `log.size > 0`}, "large")
	check(&logsv1.SearchLogsRequest{Query: `"large FAILED"`}, "large")
	check(&logsv1.SearchLogsRequest{Query: `all`, Contains: "s"}, "small")
	check(&logsv1.SearchLogsRequest{Attribute: []string{"roles=admin"}}, "large")
	check(&logsv1.SearchLogsRequest{Attribute: []string{"roles!=admin"}}, "small")
}
