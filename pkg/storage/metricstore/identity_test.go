package metricstore

import (
	"cmp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/tenant"
)

func TestDistinctStreamsNeverMerge(t *testing.T) {
	type identity struct {
		resource, scope, point attrs
		name, unit, scopeName  string
		upDown                 bool
	}
	long := strings.Repeat("x", 100_000)
	instance := func(key string, v any) identity {
		return identity{resource: attrs{"service.name": "a", "service.instance.id": "1", key: v}}
	}
	h := newHarness(t, 1000)
	for name, pair := range map[string][2]identity{
		"pod":             {{resource: attrs{"k8s.pod.name": "a"}}, {resource: attrs{"k8s.pod.name": "b"}}},
		"database":        {instance("postgresql.database.name", "a"), instance("postgresql.database.name", "b")},
		"long arguments":  {instance("process.command_args", []any{long, "a"}), instance("process.command_args", []any{long, "b"})},
		"equal job":       {{resource: attrs{"service.name": "a/b"}}, {resource: attrs{"service.namespace": "a", "service.name": "b"}}},
		"scope":           {{scopeName: "a"}, {scopeName: "b"}},
		"scope attribute": {{scope: attrs{"name": "a"}}, {scope: attrs{"name": "b"}}},
		"unit":            {{unit: "{a}"}, {unit: "{b}"}},
		"type":            {{}, {upDown: true}},
		"name":            {{name: "m.x"}, {name: "m_x"}},
		"key":             {{point: attrs{"a.b": "1"}}, {point: attrs{"a_b": "1"}}},
		"joined keys":     {{point: attrs{"a.b": "1;2", "a_b": "3"}}, {point: attrs{"a.b": "1", "a_b": "2;3"}}},
		"non-ASCII key":   {{point: attrs{"地域": "1"}}, {point: attrs{"種類": "1"}}},
		"value type":      {{point: attrs{"a": "1"}}, {point: attrs{"a": 1}}},
		"empty value":     {{point: attrs{"a": ""}}, {}},
		"long value":      {{point: attrs{"a": long + "1"}}, {point: attrs{"a": long + "2"}}},
		"reserved key":    {{point: attrs{"__name__": "a"}}, {point: attrs{"__name__": "b"}}},
		"job attribute": {
			{resource: attrs{"service.name": "a"}, point: attrs{"job": "1"}}, {resource: attrs{"service.name": "a"}, point: attrs{"job": "2"}},
		},
		"overridden resource attribute": {
			{resource: attrs{"host.name": "a"}, point: attrs{"host.name": "a"}}, {resource: attrs{"host.name": "a"}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			h.t, h.ctx = t, tenant.NewContext(t.Context(), name)
			for i, id := range pair {
				b := batchOf(id.resource)
				if id.upDown {
					b.sum("m.x", cumulative, 0, 0, float64(i+1)).last().Sum().SetIsMonotonic(false)
				} else {
					b.gauge(cmp.Or(id.name, "m.x"), 0, float64(i+1), id.point).last().SetUnit(id.unit)
				}
				b.scope.Scope().SetName(id.scopeName)
				b.scope.Scope().Attributes().FromRaw(id.scope)
				require.Equal(t, Counts{Stored: 1}, h.write(b))
			}
			h.expect("avg_over_time(m_x[1m])", 0, 1, 2)
		})
	}
}

func TestResourceLabelsSupportGroupingAndJoins(t *testing.T) {
	h := newHarness(t, 100)
	for at := range 5 { // the order of attributes varies between batches
		for value, c := range map[float64][2]string{100: {"cart-0", "app"}, 200: {"cart-0", "proxy"}, 400: {"cart-1", "app"}} {
			b := batchOf(attrs{"k8s.pod.name": c[0], "k8s.container.name": c[1], "host.name": "h", "os.type": "linux"})
			h.write(b.gauge("used", time.Duration(at)*time.Second, value, attrs{"a": 1, "b": 2}).gauge("limit", time.Duration(at)*time.Second, 800, attrs{"a": 1, "b": 2}))
		}
	}
	h.expect("sum by (k8s_pod_name) (used)", time.Minute, 300, 400)
	h.expect(`sum(used{host_name="h"})`, time.Minute, 700)
	h.expect("limit / used", time.Minute, 8, 4, 2)
	h.expect(`used * on (job, instance) group_left (os_type) target_info{os_type="linux"}`, time.Minute, 100, 200, 400)
}

func TestPrometheusNaming(t *testing.T) {
	h := newHarness(t, 100)
	b := batchOf(attrs{"service.namespace": "shop", "service.name": "cart", "service.instance.id": "c1"})
	b.histograms("h", cumulative, 0, 0, 3).sum("disk.io", delta, 0, 0, 8).last().SetUnit("By")
	b.last().SetDescription("Bytes read.")
	h.write(b)
	require.Equal(t, []string{"disk_io_bytes_total", "h_classic_bucket", "h_classic_count", "h_classic_sum", "h_native", entity.ItemsSeries}, h.names())
	h.expect(`disk_io_bytes_total{job="shop/cart", instance="c1", service_name="cart"}`, 0, 8)
	family := h.Families(h.ctx, "disk_io_bytes_total", 10)[0]
	require.Equal(t, []string{"counter", "bytes", "Bytes read."}, []string{string(family.Type), family.Unit, family.Help})
	require.Equal(t, []string{"01000000000000000000000000000000"}, h.exemplars(`rate(h_classic_bucket{le="2"}[1m])`))
}
