package entity

import (
	"cmp"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/triflow/triflow/internal/truncate"
	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/otlp/semconv"
	"github.com/triflow/triflow/pkg/trace/spanclass"
)

// ScopeName is the key under which FromAttributes looks up the name of the resource's first
// instrumentation scope. Some Collector receivers identify the monitored system only by their scope.
const ScopeName = "otel.scope.name"

// Values of Resource.Dependency. They equal the node kinds of the edge series.
const (
	Database = "database"
	Queue    = "queue"
	External = "external"
)

// Values of Resource.Exporter other than database and messaging systems.
const (
	HostExporter     = "host"
	ClusterExporter  = "cluster"
	EndpointExporter = "endpoint"
	// application marks a target that serves requests, and so is no exporter.
	application = "none"
)

func isBroker(system string) bool {
	return slices.Contains([]string{"kafka", "rabbitmq", "activemq", "pulsar", "rocketmq", "nats"}, system)
}

// receiverSystems maps Collector receivers to the system that they monitor, as client spans name it.
var receiverSystems = map[string]string{
	"postgresqlreceiver": "postgresql", "mysqlreceiver": "mysql", "redisreceiver": "redis", "mongodbreceiver": "mongodb",
	"memcachedreceiver": "memcached", "elasticsearchreceiver": "elasticsearch", "kafkametricsreceiver": "kafka", "rabbitmqreceiver": "rabbitmq",
}

// monitoredSystem returns the system that a resource describes, or "", and its type.
func monitoredSystem(attr func(key string) string) (system, dependency string) {
	system = semconv.DBSystem.Value(attr)
	switch {
	case system != "":
		return system, Database
	case attr("postgresql.database.name") != "":
		return "postgresql", Database
	case attr("redis.version") != "":
		return "redis", Database
	}

	system = receiverSystems[path.Base(attr(ScopeName))]
	if isBroker(system) {
		return system, Queue
	}

	return system, Database
}

// monitored returns the database or broker that a receiver's resource describes, as client spans
// with the same address do. dependency is empty for other resources.
func monitored(attr func(key string) string) (peer spanclass.Peer, dependency string) {
	system, dependency := monitoredSystem(attr)
	if system == "" {
		return peer, ""
	}

	host, port := semconv.OwnServerAddress.Value(attr), semconv.ServerPort.Value(attr)
	endpoint := firstAttribute(attr, "mysql.instance.endpoint", "service.instance.id")
	if colon := strings.LastIndexByte(endpoint, ':'); host == "" && colon > 0 {
		host, port = strings.Trim(endpoint[:colon], "[]"), endpoint[colon+1:]
	}

	location := cmp.Or(host, attr("rabbitmq.queue.name"))
	peer = spanclass.Peer{System: []byte(system), Location: []byte(location)}
	peer.IsHost = host != "" && dependency == Database // a queue is not qualified by its broker's address
	if number, err := strconv.ParseUint(port, 10, 16); err == nil && host != "" {
		peer.Port = uint16(number)
	}

	return peer, dependency
}

// scrapeTarget returns the host of a Prometheus target, or "" for other resources.
func scrapeTarget(attr func(key string) string) string {
	instance := attr("service.instance.id")
	if instance == "" || !isServiceName(attr("service.name")) {
		return ""
	}

	host, port := splitAddress(instance)
	if semconv.URLScheme.Value(attr) != "" {
		return host
	}
	if port == 0 {
		return ""
	}

	hasHostOrPod := firstAttribute(attr, "host.name", "k8s.pod.name") != ""
	if host == semconv.OwnServerAddress.Value(attr) || !hasHostOrPod {
		return host
	}

	return ""
}

// WithMeaning returns r with the type of exporter that one of its series shows it to be, and with the
// address of the monitored store or the name of the monitored host. It changes only scrape targets.
func (r Resource) WithMeaning(m *semantics.Meaning) Resource {
	switch {
	case r.Target == "":
	case m.Exporter == HostExporter:
		r.Exporter, r.Address = m.Exporter, m.Subject[semantics.Host]
	case m.Exporter != "":
		r.Exporter, r.Address = m.Exporter, m.Subject[semantics.Address]
	case m.HasOutcome && !m.Guessed() && m.Class != semantics.Ignored:
		r.Exporter = application
	}
	return r
}

// UpMetric is the metric that Prometheus records for each scrape. Its labels are exactly the labels of the target.
const UpMetric = "up"

// WithTargetLabels returns a scrape target with the location in Kubernetes that its series of UpMetric has. label returns
// the value of a label of that series, or "". Federation keeps target labels on the series, so the resource lacks them.
// Index.Locate passes the location on to the other series of the target.
func (r Resource) WithTargetLabels(label func(name string) string) Resource {
	if r.Target == "" {
		return r
	}

	if r.Pod == "" {
		r.TargetPod = firstAttribute(label, "k8s.pod.name", "pod", "kubernetes_pod_name", "pod_name")
	}

	r.Namespace = cmp.Or(r.Namespace, firstAttribute(label, "k8s.namespace.name", "namespace", "kubernetes_namespace"))
	r.Host = cmp.Or(r.Host, firstAttribute(label, "k8s.node.name", "node", "kubernetes_node"))
	r.Cluster = cmp.Or(r.Cluster, firstAttribute(label, "k8s.cluster.name", "cluster"))

	return r
}

// WithTopic returns the resource of one topic of a Queue, or r if topic is empty.
func (r Resource) WithTopic(topic string) Resource {
	if topic != "" {
		system, _, _ := strings.Cut(r.Service.Name, "@")
		r.Service.Name = system + "@" + truncate.Valid(topic, maxLabelBytes)
	}
	return r
}
