package entity

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/collector/pdata/ptrace"

	"github.com/triflow/triflow/pkg/otlp"
)

func TestReceiversMapToGraphNodes(t *testing.T) {
	type attrs = map[string]any
	var cache Cache // shared, because equal resources must be distinguished by their scope

	for _, test := range []struct {
		receiver             string
		attrs                attrs
		id, dependency, host string
	}{
		{"postgresql", attrs{"service.instance.id": "db:5432", "deployment.environment.name": "prod"}, "postgresql@db,environment=prod", Database, ""},
		{"postgresql", attrs{"service.instance.id": "db.shop.svc:5432", "k8s.namespace.name": "otel"}, "postgresql@db,namespace=shop", Database, ""},
		{"postgresql", attrs{"service.instance.id": "localhost:5432", "host.name": "h"}, "postgresql@localhost,namespace=h", Database, "h"},
		{"postgresql", attrs{"server.address": "db", "server.port": 5433, "service.name": "unknown_service:postgresql"}, "postgresql@db:5433", Database, ""},
		{"postgresql", attrs{"service.instance.id": "db:5432", "service.name": "orders-db"}, "orders-db", "", ""},
		{"otlp", attrs{"redis.version": "7", "server.address": "cache", "server.port": "6379"}, "redis@cache", Database, ""},
		{"redis", attrs{"redis.version": "7"}, "redis", Database, ""},
		{"mysql", attrs{"mysql.instance.endpoint": "[::1]:3307"}, "mysql@[::1]:3307", Database, ""},
		{"hostmetrics", attrs{"host.name": "h"}, UnknownService, "", "h"},
		{"kafkametrics", attrs{"host.name": "h"}, "kafka", Queue, "h"},
		{"k8scluster", attrs{"k8s.replicaset.name": "cart-api-7d9f8b6c54", "k8s.namespace.name": "shop"}, "cart-api,namespace=shop", "", ""},
		{"k8scluster", attrs{"k8s.replicaset.name": "cart-workers"}, "cart-workers", "", ""},
		{"prometheus", attrs{"service.name": "node", "service.instance.id": "h:9100", "server.address": "h", "url.scheme": "http"}, "node", "", ""},
	} {
		traces := ptrace.NewTraces()
		resource := traces.ResourceSpans().AppendEmpty()
		require.NoError(t, resource.Resource().Attributes().FromRaw(test.attrs))
		resource.ScopeSpans().AppendEmpty().Scope().SetName("github.com/open-telemetry/opentelemetry-collector-contrib/receiver/" + test.receiver + "receiver")

		encoded, err := new(ptrace.ProtoMarshaler).MarshalTraces(traces)
		require.NoError(t, err)
		var view otlp.Traces
		require.NoError(t, view.Scan(encoded, otlp.LevelFraming))

		got := cache.Resolve(&view.Groups, 0)
		assert.Equal(t, []string{test.id, test.dependency, test.host}, []string{got.ServiceID, got.Dependency, got.Host}, test.receiver)
		if test.receiver == "prometheus" {
			assert.Zero(t, testing.AllocsPerRun(10, func() { cache.Resolve(&view.Groups, 0) }))
		}
	}
}
