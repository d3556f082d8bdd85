package history

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/collector/pdata/pcommon"
	"go.opentelemetry.io/collector/pdata/pmetric"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp/metricdata/metricdatatest"
	"github.com/triflow/triflow/pkg/spanseries"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

type attributes = map[string]any

// receive writes one point as a Collector receiver would.
func (h *harness) receive(receiver string, resource, point attributes) {
	metrics := pmetric.NewMetrics()
	rm := metrics.ResourceMetrics().AppendEmpty()
	require.NoError(h.t, rm.Resource().Attributes().FromRaw(resource))
	scope := rm.ScopeMetrics().AppendEmpty()
	scope.Scope().SetName("otelcol/" + receiver + "receiver")
	m := scope.Metrics().AppendEmpty()
	m.SetName(receiver)
	p := m.SetEmptyGauge().DataPoints().AppendEmpty()
	p.SetTimestamp(pcommon.NewTimestampFromTime(writeTime))
	p.SetIntValue(1)
	require.NoError(h.t, p.Attributes().FromRaw(point))
	h.sequence++
	_, err := h.store.Write(h.t.Context(), metricstore.Batch{Metrics: metricdatatest.FromPdata(metrics), Received: writeTime, Sender: "test", Position: h.sequence})
	require.NoError(h.t, err)
}

// entities describes all pages of a query.
func (h *harness) entities(q EntityQuery) (lines []string) {
	for q.Limit = 3; ; {
		page, next, err := h.Entities(h.t.Context(), q)
		require.NoError(h.t, err)

		for _, e := range page {
			line := fmt.Sprint(e.GetId(), " ", e.GetSignals())
			for _, r := range e.GetRelations() {
				line += " " + strings.TrimPrefix(r.GetKind().String(), "RELATION_KIND_") + " " + r.GetEntityId()
			}

			lines = append(lines, line)
		}
		if q.Cursor = next; next == "" {
			return lines
		}
	}
}

func TestSignalsShareEntities(t *testing.T) {
	h := newHarness(t)
	sdk := entity.Resource{Service: entity.Service{Name: "api"}, Instance: "i", Version: "2", Container: "c1", ContainerID: "c1"}
	h.count(entity.ItemsSeries, 0, 1, sdk.Labels(entity.Traces)...)
	h.count(entity.ItemsSeries, 0, 1, sdk.Labels(entity.Logs)...)

	for server, kind := range map[string]string{"postgresql@db": "database", "kafka@orders": "queue", "example.com": "external"} {
		h.observe(spanseries.EdgeClient, 0, 0, spanseries.Client, "api", spanseries.Server, server, spanseries.ServerKind, kind)
	}
	h.receive("k8scluster", attributes{
		"container.id": "c1", "k8s.container.name": "app", "k8s.pod.name": "api-0", "k8s.namespace.name": "shop", "k8s.node.name": "n1",
	}, nil)
	h.receive("kubeletstats", attributes{"k8s.container.name": "app", "k8s.pod.name": "api-0", "k8s.namespace.name": "shop"}, nil)
	h.receive("hostmetrics", attributes{"host.name": "n2"}, nil)
	h.receive("dockerstats", attributes{"container.id": "c2", "container.name": "proxy", "host.name": "n2"}, nil)
	h.receive("postgresql", attributes{"service.instance.id": "db:5432"}, nil)
	h.receive("kafkametrics", nil, attributes{"topic": "orders"})

	assert.Equal(t, []string{
		"service:api [logs metrics traces] CALLS database:postgresql@db CALLS external:example.com CALLS queue:kafka@orders",
		"instance:api/i [logs metrics traces] PART_OF service:api RUNS_ON container:shop/api-0/app HAS_VERSION version:api/2",
		"version:api/2 [logs traces] PART_OF service:api",
		"host:n1 [metrics]",
		"host:n2 [metrics]",
		"pod:shop/api-0 [metrics] RUNS_ON host:n1",
		"container:n2/proxy [metrics] RUNS_ON host:n2",
		"container:shop/api-0/app [logs metrics traces] PART_OF pod:shop/api-0",
		"database:postgresql@db [metrics traces]",
		"queue:kafka@orders [metrics traces]",
		"external:example.com [traces]",
	}, h.entities(EntityQuery{Range: lastMinute}))
	assert.Equal(t, []string{"host:n1 [metrics]"},
		h.entities(EntityQuery{Range: lastMinute, Service: "api", Kind: assemblyv1.EntityKind_ENTITY_KIND_HOST}))
}

func TestEntitiesAreSeenInEventTime(t *testing.T) {
	h := newHarness(t)
	r := entity.Resource{Service: entity.Service{Name: "api"}}
	for _, at := range []time.Duration{-50 * time.Hour, -30 * time.Hour, -20 * time.Hour} {
		h.count(entity.ItemsSeries, at, 1, r.Labels(entity.Logs)...)
	}
	assert.Empty(t, h.entities(EntityQuery{Range: lastMinute}))
	page, _, err := h.Entities(t.Context(), EntityQuery{Range: Range{Window: 40 * time.Hour}, Limit: 1})
	require.NoError(t, err)
	assert.Equal(t, windowAt(-30*time.Hour), page[0].GetFirstSeenTime().AsTime().UnixMilli())
	assert.Equal(t, windowAt(-20*time.Hour), page[0].GetLastSeenTime().AsTime().UnixMilli())
}

func TestExportersAndAddressesAreNotListed(t *testing.T) {
	h := newHarness(t)
	orders := entity.Resource{Service: entity.Service{Name: "orders"}, IP: "10.1.0.7"}
	h.count(entity.ItemsSeries, 0, 1, orders.Labels(entity.Traces)...)

	for server, kind := range map[string]string{"postgresql@db": "database", "orders:8080": "external", "10.1.0.7:8080": "external"} {
		h.observe(spanseries.EdgeClient, 0, 0, spanseries.Client, "web", spanseries.Server, server, spanseries.ServerKind, kind)
	}

	target := attributes{"service.name": "postgres", "service.instance.id": "tools:9187", "server.address": "tools", "url.scheme": "http"}
	h.receive("pg_up", target, attributes{"server": "db:5432"})
	h.receive("go_goroutines", target, nil)

	all := Range{Start: time.UnixMilli(1), End: writeTime.Add(24 * time.Hour)}
	assert.Equal(t, []string{
		"service:orders [traces]",
		"service:web [traces] CALLS database:postgresql@db CALLS service:orders",
		"database:postgresql@db [metrics traces]",
	}, h.entities(EntityQuery{Range: all}))
	graph, err := h.Graph(t.Context(), all, allStatistics)
	require.NoError(t, err)
	require.Len(t, graph.GetServices(), 3)
	assert.Equal(t, "orders", graph.GetEdges()[0].GetServerId())
	assert.EqualValues(t, 2, graph.GetEdges()[0].GetRed().GetRequests())
}
