package snapshot

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/rca/evidence"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
)

type (
	resource = evidencev1.Resource
	attrs    = map[string]string
)

const (
	cartID  = "cart,namespace=shop"
	cartPod = "cart-api-7d9f8b6c5d-x2x4z"
)

// series fills s with a point at every step from first to last, in seconds.
func series(source evidencev1.Source, s *evidencev1.Series, first, last, step int64) Series {
	for t := first; t <= last; t += step {
		s.Times, s.Values, s.Counts = append(s.Times, t*1000), append(s.Values, 1), append(s.Counts, 5)
	}

	out := NewSeries(source, s)
	if out.Signal == "" {
		out.Meaning = out.Resolve(semantics.Default())
	}
	return out
}

func items(r *resource, first, last, step int64) Series {
	return series(evidencev1.Source_SOURCE_SPANS, &evidencev1.Series{Resource: r, Signal: "items"}, first, last, step)
}

func shop() []Series {
	return []Series{
		items(&resource{ServiceId: cartID, Instance: "c1", Pod: cartPod, Namespace: "shop"}, 5, 5, 5),
		items(&resource{ServiceId: "web"}, 5, 5, 5),
		items(&resource{ServiceId: "postgresql@db:6432", Kind: "database"}, 5, 5, 5),
	}
}

func build(t *testing.T, in Input) *evidence.Snapshot {
	in.Range.End, in.Complete = 1e8, 1e8
	s := Build(&in)
	require.NoError(t, s.Validate())
	return s
}

func metric(r *resource, name string, attributes attrs) Series {
	return series(evidencev1.Source_SOURCE_METRICS, &evidencev1.Series{Resource: r, Name: name, Attributes: attributes}, 5, 5, 5)
}

func scraped(job, host string) *resource {
	return &resource{ServiceId: job, Instance: host + ":9000", Target: host}
}

func calls(caller string, callee *resource) Series {
	return series(evidencev1.Source_SOURCE_SPANS, &evidencev1.Series{Resource: &resource{ServiceId: caller}, Peer: callee, Signal: "requests"}, 5, 5, 5)
}

func entityIDs(s *evidence.Snapshot) (ids []string) {
	for _, e := range s.Entities {
		ids = append(ids, e.ID)
	}
	return ids
}

func TestMetricAttribution(t *testing.T) {
	const mailID, mailPod, db = "mail,namespace=shop", "mail-5f6d7c8b9d-qq7zp", "postgresql@db:6432"
	unnamed, web := &resource{ServiceId: entity.UnknownService, Host: "node1"}, &resource{ServiceId: "web"}
	ksm := &resource{ServiceId: "ksm,namespace=ops", Instance: "10.0.0.2:80", Target: "10.0.0.2", Pod: "ksm-0", Namespace: "ops", Host: "node9"}
	for _, tt := range []struct {
		name         string
		resource     *resource
		attributes   attrs
		entity, peer string
	}{
		{"system.cpu.utilization", unnamed, nil, "node1", ""},
		{"k8s.pod.cpu.usage", &resource{ServiceId: "unknown_service,namespace=shop", Pod: cartPod, Host: "node1"}, nil, cartID, ""},
		{"container_memory_working_set_bytes", scraped("kubelet", "10.0.0.1"), attrs{"pod": mailPod, "namespace": "shop", "container": "mail"}, mailID, ""},
		{"kube_pod_container_status_restarts_total", ksm, attrs{"pod": cartPod, "namespace": "shop"}, cartID, ""},
		{"kube_deployment_spec_replicas", ksm, attrs{"deployment": "cart-api", "exported_namespace": "shop", "namespace": "ops"}, cartID, ""},
		{"kube_node_spec_unschedulable", ksm, attrs{"node": "node1"}, "node1", ""},
		{"node_load1", scraped("node", "10.0.0.1"), attrs{"node": "node1", "pod": "node-exporter-x2x4z"}, "node1", ""},
		{"orders_total", scraped("kubernetes-pods", "10.0.0.3"), attrs{"pod": mailPod, "namespace": "shop"}, mailID, ""},
		{"pg_up", scraped("postgres", "db"), nil, db, ""},
		{"httpcheck.duration", unnamed, attrs{"http.url": "https://cart.example.com/health"}, "cart.example.com", ""},
		{"probe_success", &resource{ServiceId: "blackbox", Instance: "http://cart.shop:80/", Target: "cart.shop"}, nil, cartID, ""},
		{"latency", unnamed, attrs{"service": "cart"}, cartID, ""},
		{"traces_service_graph_request_total", unnamed, attrs{"client": "web", "server": "cart"}, "web", cartID},
		{"istio_requests_total", &resource{ServiceId: cartID}, attrs{"source_workload": "web", "destination_workload": "cart"}, "web", cartID},
		{"traefik_service_requests_total", web, attrs{"service": "cart@file"}, "web", cartID},
		{"envoy_cluster_upstream_rq_time", web, attrs{"cluster_name": "outbound|80||cart.shop.svc.cluster.local"}, "web", cartID},
		{"http.client.request.duration", web, attrs{"server.address": "cart.shop.svc.cluster.local", "server.port": "80"}, "web", cartID},
		{"http.client.request.duration", web, attrs{"server.address": "10.0.0.1"}, "web", ""},
		{"http.server.request.duration", web, attrs{"server.address": "cart"}, "web", ""},
		{"db.client.operation.duration", web, attrs{"db.system.name": "postgresql", "server.address": "db", "server.port": "6432"}, "web", db},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := build(t, Input{Series: append(shop(), metric(tt.resource, tt.name, tt.attributes))})
			i := slices.IndexFunc(s.Series, func(s evidence.Series) bool { return s.Name != "" })
			require.GreaterOrEqual(t, i, 0)
			require.Equal(t, []string{tt.entity, tt.peer}, []string{s.Series[i].Entity, s.Series[i].Peer})
			require.Equal(t, tt.peer != "", slices.Contains(s.Edges, evidence.Edge{Caller: tt.entity, Callee: tt.peer}))
			require.Equal(t, tt.entity == "node1", slices.ContainsFunc(s.Entities, func(e evidence.Entity) bool { return e.Kind == evidence.Host }))
		})
	}
}

func TestExportersAndProcessesAreNotEntities(t *testing.T) {
	exporter, ksm := scraped("postgres", "db"), scraped("ksm", "10.0.0.2")
	process := &resource{ServiceId: entity.UnknownService, Host: "vm", Process: "vm:7", Executable: "cron"}
	in := append(shop(),
		metric(exporter, "pg_up", nil), metric(exporter, "up", nil), metric(exporter, "process_cpu_seconds_total", nil),
		metric(ksm, "up", nil), metric(ksm, "kube_pod_info", attrs{"pod": cartPod, "namespace": "shop", "node": "node1"}),
		metric(ksm, "kube_pod_container_status_restarts_total", attrs{"pod": cartPod, "namespace": "shop"}),
		metric(process, "process.cpu.time", nil), metric(exporter, "unpaid_orders", nil))
	for _, r := range []*resource{exporter, ksm, process} {
		in = append(in, series(evidencev1.Source_SOURCE_METRICS, &evidencev1.Series{Resource: r, Signal: "items"}, 5, 5, 5))
	}

	s := build(t, Input{Series: in})
	require.Equal(t, []string{cartID, "postgresql@db:6432", "web"}, entityIDs(s))
	require.Equal(t, "node1", s.Entities[0].Instances[0].Host)
	var names []string
	for _, series := range s.Series {
		if series.Source == evidence.Metrics && series.Entity != cartID {
			names = append(names, series.Name+string(series.Signal))
		}
	}
	require.ElementsMatch(t, []string{"pg_up", "up", "unpaid_orders", "items"}, names)
}

func TestEdgesJoinAddressesSidecarsBrokersAndAliases(t *testing.T) {
	const sidecar = "cart.shop"
	s := build(t, Input{Aliases: map[string]string{"pool:6432": "postgresql@db:6432", "legacy": "web"}, Series: append(shop(),
		calls("web", &resource{ServiceId: "cart:8080", Kind: "external"}), calls("legacy", &resource{ServiceId: sidecar}),
		calls(sidecar, nil), calls(sidecar, &resource{ServiceId: cartID}), calls(sidecar, &resource{ServiceId: "pool:6432", Kind: "external"}),
		calls("web", &resource{ServiceId: "kafka@a", Kind: "queue"}), calls("web", &resource{ServiceId: "kafka@b", Kind: "queue"}),
		metric(scraped("kafka", "broker"), "kafka_brokers", nil),
	)})
	require.Equal(t, []string{cartID, "kafka", "kafka@a", "kafka@b", "postgresql@db:6432", "web"}, entityIDs(s))
	require.Equal(t, []evidence.Edge{
		{Caller: cartID, Callee: "postgresql@db:6432"},
		{Caller: "kafka@a", Callee: "kafka"},
		{Caller: "kafka@b", Callee: "kafka"},
		{Caller: "web", Callee: cartID},
		{Caller: "web", Callee: "kafka@a"},
		{Caller: "web", Callee: "kafka@b"},
	}, s.Edges)
	require.False(t, slices.ContainsFunc(s.Series, func(s evidence.Series) bool { return s.Signal == evidence.Requests && s.Peer == "" }))
}

func describeChanges(s *evidence.Snapshot) (out []string) {
	for _, c := range s.Changes {
		out = append(out, strings.Join(strings.Fields(fmt.Sprintln(c.Time/1000, c.Kind, c.Entity, c.Instance, c.Previous, c.Version, c.Reason)), " "))
	}
	return out
}

func TestChangesFromResources(t *testing.T) {
	run := func(instance, version string, first, last, step int64) Series {
		return items(&resource{ServiceId: "cart", Instance: instance, Version: version}, first, last, step)
	}
	for name, tt := range map[string]struct {
		series []Series
		want   []string
	}{
		"deploy":            {[]Series{run("a", "1", 5, 110, 5), run("b", "2", 105, 300, 5)}, []string{"100 deploy cart b 1 2"}},
		"canary":            {[]Series{run("a", "1", 5, 300, 5), run("b", "2", 105, 300, 5)}, []string{"100 deploy cart b 1 2"}},
		"restart":           {[]Series{run("a", "1", 5, 60, 5), run("b", "1", 105, 300, 5)}, []string{"100 restart cart b"}},
		"scale out":         {[]Series{run("a", "1", 5, 300, 5), run("b", "1", 105, 300, 5)}, []string{"100 scale cart b"}},
		"staggered exports": {[]Series{run("a", "1", 5, 300, 60), run("b", "2", 55, 300, 60)}, nil},
		"gap in all data":   {[]Series{run("a", "1", 5, 60, 5), run("b", "2", 9000, 9300, 5)}, nil},
		"new pod template": {
			[]Series{run("cart-5f7b9c4d8-x2k4z", "", 5, 300, 5), run("cart-6d8f4b7c9-q7w5n", "", 105, 300, 5)},
			[]string{"100 deploy cart cart-6d8f4b7c9-q7w5n 5f7b9c4d8 6d8f4b7c9"},
		},
		"same pod template": {
			[]Series{run("cart-5f7b9c4d8-x2k4z", "", 5, 300, 5), run("cart-5f7b9c4d8-q7w5n", "", 105, 300, 5)},
			[]string{"100 scale cart cart-5f7b9c4d8-q7w5n"},
		},
		"rollout in progress": {
			[]Series{run("a", "1", 5, 110, 5), run("b", "1", 5, 130, 5), run("c", "2", 105, 130, 5), run("d", "2", 125, 130, 5)},
			[]string{"100 deploy cart c 1 2", "120 deploy cart d 1 2"},
		},
		"scale out after a rollout": {
			[]Series{run("a", "1", 5, 110, 5), run("b", "2", 105, 300, 5), run("c", "2", 205, 300, 5)},
			[]string{"100 deploy cart b 1 2", "200 scale cart c"},
		},
		"deploy repeated in place": {
			[]Series{run("a", "1", 5, 300, 5).Overlay(run("a", "1", 405, 500, 5)), run("a", "2", 305, 400, 5).Overlay(run("a", "2", 505, 520, 5))},
			[]string{"300 deploy cart a 1 2", "400 deploy cart a 2 1", "500 deploy cart a 1 2"},
		},
		"deploy repeated with new instances": {
			[]Series{run("a", "1", 5, 100, 5), run("b", "2", 105, 200, 5), run("c", "1", 205, 300, 5), run("d", "2", 305, 310, 5)},
			[]string{"100 deploy cart b 1 2", "200 deploy cart c 2 1", "300 deploy cart d 1 2"},
		},
		"deploy after a rollback in place": {
			[]Series{run("a", "1", 5, 100, 5).Overlay(run("a", "1", 205, 600, 5)), run("a", "2", 105, 200, 5), run("a", "3", 605, 610, 5)},
			[]string{"100 deploy cart a 1 2", "200 deploy cart a 2 1", "600 deploy cart a 1 3"},
		},
		"rollback in place over two versions": {
			[]Series{run("a", "1", 5, 100, 5).Overlay(run("a", "1", 305, 400, 5)), run("a", "2", 105, 200, 5), run("a", "3", 205, 300, 5)},
			[]string{"100 deploy cart a 1 2", "200 deploy cart a 2 3", "300 deploy cart a 3 1"},
		},
		"blue/green": {
			[]Series{run("blue", "1", 5, 100, 5).Overlay(run("blue", "1", 205, 600, 5)), run("green", "2", 105, 200, 5), run("green", "3", 605, 610, 5)},
			[]string{"100 deploy cart green 1 2", "200 deploy cart blue 2 1", "600 deploy cart green 1 3"},
		},
		"blue/green repeated with overlap": {
			[]Series{
				run("blue", "1", 5, 130, 5).Overlay(run("blue", "1", 305, 630, 5)),
				run("green", "2", 105, 330, 5).Overlay(run("green", "2", 605, 700, 5)),
			},
			[]string{"100 deploy cart green 1 2", "300 deploy cart blue 2 1", "600 deploy cart green 1 2"},
		},
		"canary after an aborted canary": {
			[]Series{run("a", "1", 5, 700, 5), run("b", "2", 105, 200, 5), run("b", "3", 605, 700, 5)},
			[]string{"100 deploy cart b 1 2", "600 deploy cart b 1 3"},
		},
		"scale out after an aborted canary": {
			[]Series{run("a", "1", 5, 700, 5), run("b", "2", 105, 200, 5), run("c", "1", 605, 700, 5)},
			[]string{"100 deploy cart b 1 2", "600 scale cart c"},
		},
		"pause beside a canary": {
			[]Series{run("a", "1", 5, 150, 5).Overlay(run("a", "1", 255, 275, 5)), run("b", "2", 105, 275, 5)},
			[]string{"100 deploy cart b 1 2"},
		},
		"pause beside another version": {[]Series{run("", "1", 5, 300, 5), run("", "2", 5, 100, 5).Overlay(run("", "2", 300, 300, 5))}, nil},
		"rollback in place": {
			[]Series{run("a", "1", 5, 100, 5).Overlay(run("a", "1", 205, 300, 5)), run("a", "2", 105, 200, 5)},
			[]string{"100 deploy cart a 1 2", "200 deploy cart a 2 1"},
		},
	} {
		require.Equal(t, tt.want, describeChanges(build(t, Input{Series: tt.series})), name)
	}
}

func TestSparseVersionsSideBySideAreNotRedeployed(t *testing.T) {
	const trials, duration, step = 200, 1800, 5

	random := rand.New(rand.NewPCG(1, 1))
	sparse := func(instance, version string, share float64) Series {
		s := &evidencev1.Series{Resource: &resource{ServiceId: "cart", Instance: instance, Version: version}, Signal: "items"}
		for second := int64(step); second <= duration; second += step {
			if second == step || random.Float64() < share {
				s.Times = append(s.Times, second*1000)
				s.Values = append(s.Values, 1)
				s.Counts = append(s.Counts, 1)
			}
		}
		return NewSeries(evidencev1.Source_SOURCE_SPANS, s)
	}

	for _, share := range []float64{0.05, 0.2, 0.5, 0.9} {
		for range trials {
			s := build(t, Input{Series: []Series{sparse("a", "1", share), sparse("b", "2", share)}})
			require.Empty(t, describeChanges(s), "share of windows with data: %v", share)
		}
	}
}

func TestChangesFromKubernetesEvents(t *testing.T) {
	evicted := &evidencev1.KubernetesEvent{Time: 1000, Kind: "Pod", Namespace: "shop", Name: cartPod, Reason: "Evicted", Warning: true}
	s := build(t, Input{Series: shop(), Events: []*evidencev1.KubernetesEvent{
		{Time: 3000, Kind: "Node", Name: "node1", Reason: "NodeNotReady"},
		{Time: 2000, Kind: "Deployment", Namespace: "shop", Name: "cart-api", Reason: "ScalingReplicaSet"},
		{Kind: "Deployment", Namespace: "staging", Name: "cart", Reason: "ScalingReplicaSet"},
		{Kind: "Pod", Namespace: "shop", Name: cartPod, Reason: "Pulled"},
		evicted, evicted,
		{Time: 4000, Kind: "Job", Namespace: "shop", Name: "backup-29123456", Reason: "Completed"},
		{Time: 5000, Kind: "Pod", Namespace: "shop", Name: "backup-29123457-x2x4z", Reason: "BackOff", Warning: true},
		{Time: 6000, Kind: "ScaledObject", Namespace: "shop", Name: "s", Reason: "KEDAScaleTargetDeactivated", Message: "Deactivated apps/v1.Deployment shop/cart-api from 1 to 0"},
		{Time: 7000, Kind: "Node", Name: "node1", Reason: "DisruptionBlocked"},
		{Time: 8000, Kind: "Ingress", Namespace: "shop", Name: "public", Reason: "Sync", Warning: true},
	}})
	require.Equal(t, []string{
		"1 event " + cartID + " c1 Evicted", "2 scale " + cartID + " ScalingReplicaSet", "3 event node1 NodeNotReady",
		"4 scale backup,namespace=shop Completed", "5 event backup,namespace=shop backup-29123457-x2x4z BackOff",
		"6 scale " + cartID + " KEDAScaleTargetDeactivated",
	}, describeChanges(s))
}

func TestTracesResolvePeersAndMergedTemplates(t *testing.T) {
	call := func(id byte, callee string) *evidencev1.Trace {
		return &evidencev1.Trace{Id: []byte{id}, Start: int64(id), Spans: []*evidencev1.Span{{Id: 7, Parent: -1, Entity: "web", Address: "lb:80", Callee: callee}}}
	}
	rate := func(template string, first, last int64) Series {
		return series(evidencev1.Source_SOURCE_LOGS, &evidencev1.Series{Resource: &resource{ServiceId: "web"}, Signal: "log_records", Name: template}, first, last, 5)
	}
	traces := NewTraces([]*evidencev1.Trace{call(1, ""), call(2, "cart")})
	s := build(t, Input{
		Series: []Series{rate("old", 5, 10), rate("new", 10, 15)}, Traces: traces, Templates: []*logsv1.LogTemplate{{Id: "unused"}, {Id: "new", MergedIds: []string{"old"}}},
	})
	require.Equal(t, "cart", s.Traces[0].Spans[0].Peer)
	require.Equal(t, "lb:80", traces[0].Spans[0].Peer, "the input is cached")
	require.Equal(t, []evidence.Template{{ID: "new"}}, s.Templates)
	require.Equal(t, []float64{1, 2, 1}, s.Series[0].Values)
}

func TestCallWithoutPeerIsUnidentifiedDependency(t *testing.T) {
	trace := func(id byte, call *evidencev1.Span) *evidencev1.Trace {
		call.Entity, call.Kind = "web", 3
		return &evidencev1.Trace{Id: []byte{id}, Start: int64(id), Weight: 1, Spans: []*evidencev1.Span{{Parent: -1, Entity: "web"}, call}}
	}
	s := build(t, Input{Series: shop(), Traces: NewTraces([]*evidencev1.Trace{
		trace(1, &evidencev1.Span{Name: "mongo_profile", Unidentified: true}),
		trace(2, &evidencev1.Span{Name: "GetCart", Callee: cartID}),
		trace(3, &evidencev1.Span{Name: "GetCart", Unidentified: true}),
	})})
	const want = "unidentified mongo dependency of web"
	require.Equal(t, []evidence.Edge{{Caller: "web", Callee: want}}, s.Edges)
	require.Equal(t, want, s.Traces[0].Spans[1].Peer)
	require.Empty(t, s.Traces[2].Spans[1].Peer)
}

func TestServiceGraphNamesAServiceInMixedCase(t *testing.T) {
	s := build(t, Input{Series: []Series{
		metric(&resource{ServiceId: "OrderService"}, "http.server.request.duration", nil),
		metric(&resource{ServiceId: entity.UnknownService}, "traces_service_graph_request_total", attrs{"client": "Web", "server": "OrderService"}),
	}})
	require.Equal(t, []evidence.Edge{{Caller: "Web", Callee: "OrderService"}}, s.Edges)
}
