package entity

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// parse maps attributes such as "service.name=a k8s.pod.name=b" to a resource. The keys exporter and
// address set those fields.
func parse(text string) Resource {
	values := map[string]string{}
	for field := range strings.FieldsSeq(text) {
		key, value, _ := strings.Cut(field, "=")
		values[key] = value
	}

	r := FromAttributes(func(key string) string { return values[key] })
	r.Exporter, r.Address = values["exporter"], values["address"]
	return r
}

func scrape(job, instance, rest string) string {
	return "service.name=" + job + " service.instance.id=" + instance + " url.scheme=http " + rest
}

func tracedResources() []Resource {
	all := []Resource{
		parse("service.name=cart service.instance.id=c1 k8s.namespace.name=shop k8s.pod.name=cart-api-7d9f8b6c5d-x2x4z k8s.pod.ip=10.1.0.7"),
		parse("service.name=cart.shop"),
		parse("service.name=api k8s.namespace.name=shop"),
		parse("service.name=api k8s.namespace.name=staging"),
		parse("service.name=geo host.name=vm1"),
		parse("service.name=billing service.instance.id=b1 host.name=vm1 process.pid=42"),
	}
	for dependency, ids := range map[string]string{
		Database: "postgresql@db redis@cache redis@cache:6380 mariadb@sql,namespace=shop redis@a,environment=prod redis@b,namespace=x redis@b,namespace=y",
		Queue:    "rabbitmq@parcels kafka@orders kafka@refunds",
	} {
		for id := range strings.FieldsSeq(ids) {
			all = append(all, Resource{Service: ParseService(id), Dependency: dependency})
		}
	}
	return all
}

func TestIndexJoinsSenders(t *testing.T) {
	const cart, inShop = "cart,namespace=shop", " k8s.namespace.name=shop"
	for _, tt := range []struct{ name, resource, want string }{
		{"exporter on the host of its store", scrape("postgres", "db:9187", "exporter=postgresql"), "postgresql@db"},
		{"exporter with an address", scrape("postgres", "tools:9187", "exporter=postgresql address=db:5432"), "postgresql@db"},
		{"exporter named after its store", scrape("postgres", "db-exporter:9187", "exporter=postgresql"), "postgresql@db"},
		{"exporter of another store", scrape("postgres", "reports:9187", "exporter=postgresql"), "postgresql@reports"},
		{"exporter of another port", scrape("redis", "x:9121", "exporter=redis address=redis://cache:6381"), "redis@cache:6381"},
		{"exporter in the pod of its store", scrape("pods", "10.1.0.9:9104", "exporter=mysql k8s.pod.name=sql-0"+inShop), "mariadb@sql,namespace=shop"},
		{"workload of a store", "k8s.statefulset.name=sql" + inShop, "mariadb@sql,namespace=shop"},
		{"receiver without environment", "db.system=redis server.address=a", "redis@a,environment=prod"},
		{"receiver in another environment", "db.system=redis server.address=a deployment.environment=dev", "redis@a,environment=dev"},
		{"receiver with two candidates", "db.system=redis server.address=b", "redis@b"},
		{"broker with one queue", scrape("mq", "broker:15692", "exporter=rabbitmq"), "rabbitmq@parcels"},
		{"broker with two queues", scrape("kafka", "broker:9308", "exporter=kafka"), "kafka"},
		{"job in the same pod", scrape("pods", "10.9.9.9:80", "k8s.pod.name=cart-api-7d9f8b6c5d-x2x4z"+inShop), cart},
		{"job at a pod address", scrape("metrics", "10.1.0.7:9090", ""), cart},
		{"job at a service address", scrape("metrics", "cart.shop.svc:9090", ""), cart},
		{"job on the host of a store", scrape("backup", "db:8080", ""), "backup"},
		{"job of any pod", scrape("kubernetes-pods", "10.9.9.9:80", "k8s.pod.name=mail-0"+inShop), "mail,namespace=shop"},
		{"job with target_info", scrape("shop/cart", "x", "service_name=cart service_namespace=shop"), cart},
		{"workload with another name", "k8s.deployment.name=cart-api" + inShop, cart},
		{"workload in another namespace", "k8s.deployment.name=cart k8s.namespace.name=staging", "cart,namespace=staging"},
		{"run of a CronJob", "k8s.job.name=backup-29123456", "backup"},
		{"Istio sidecar", "service.name=cart.shop", cart},
		{"Linkerd sidecar", "service.name=linkerd-proxy k8s.pod.name=cart-api-7d9f8b6c5d-x2x4z" + inShop, cart},
		{"process by ID", "host.name=vm1 process.pid=42 process.executable.name=java", "billing"},
		{"process by name", "host.name=vm1 process.pid=7 process.executable.name=geo", "geo"},
		{"process on another host", "host.name=vm2 process.pid=42 process.executable.name=geo", ""},
		{"node exporter", scrape("node", "db:9100", "exporter=host"), "host db"},
		{"node exporter in a pod", scrape("node", "10.1.0.7:9100", "exporter=host address=node-a"), "host node-a"},
		{"kube-state-metrics", scrape("ksm", "10.1.0.8:8080", "exporter=cluster"), ""},
	} {
		r := parse(tt.resource)
		found := NewIndex(tracedResources(), []Resource{r}).Resolve(r)
		got := found.Service.ID()
		if found.IsUnnamed() {
			got = strings.TrimSuffix("host "+found.Host, "host ")
		}
		assert.Equal(t, tt.want, got, tt.name)
	}
}

func TestIndexJoinsAddresses(t *testing.T) {
	const cart = "cart,namespace=shop"
	x := NewIndex(tracedResources(), nil)
	for _, tt := range []struct{ namespace, address, want string }{
		{"shop", "cart:8080", cart},
		{"", "cart-api", cart},
		{"staging", "cart.shop:8080", cart},
		{"staging", "http://cart.shop.svc.cluster.local/health", cart},
		{"", "cart-0.cart.shop.svc:80", cart},
		{"", "10.1.0.7:8080", cart},
		{"staging", "api:8080", "api,namespace=staging"},
		{"", "db:5432", "postgresql@db"},
		{"", "db:8080", "db:8080"},
		{"", "api:8080", "api:8080"},
		{"staging", "cart:8080", "cart:8080,namespace=staging"},
		{"shop", "cart.example.com", "cart.example.com"},
		{"shop", "geo.io", "geo.io"},
	} {
		caller := Resource{Namespace: tt.namespace}
		assert.Equal(t, tt.want, x.ResolveID(caller.PeerAt("", tt.address).ID(), External).Service.ID(), tt.address)
	}
}

func TestTwoBrokersStayApartFromTheQueue(t *testing.T) {
	brokers := []Resource{parse(scrape("east", "a:15692", "exporter=rabbitmq")), parse(scrape("west", "b:15692", "exporter=rabbitmq"))}
	assert.Equal(t, "east", NewIndex(tracedResources(), brokers).Resolve(brokers[0]).Service.Name)
}

func TestDatabasesAtOneAddressAreOneEntity(t *testing.T) {
	want := map[string]string{
		"mysql@sql":                          "mysql@sql",
		"driver@sql:3306":                    "mysql@sql",
		"driver@sql:3307":                    "driver@sql:3307",
		"mysql@sql:3307":                     "driver@sql:3307",
		"driver@sql:3306,environment=remote": "driver@sql:3306,environment=remote",
		"redis@sql":                          "redis@sql",
		"valkey@sql":                         "redis@sql",
	}

	var traced []Resource
	for id := range want {
		traced = append(traced, Resource{Service: ParseService(id), Dependency: Database})
	}

	x := NewIndex(traced, nil)
	for id, identity := range want {
		assert.Equal(t, identity, x.ResolveID(id, Database).Service.ID(), id)
	}

	assert.Equal(t, "mysql@sql", x.ResolveID("sql:3306", External).Service.ID())
}

func TestLoopbackNamesAreOneDatabase(t *testing.T) {
	byName := Resource{Service: Service{Name: "postgresql@localhost:6432"}, Dependency: Database}
	byAddress := Resource{Service: Service{Name: "postgresql@127.0.0.1:6432"}, Dependency: Database}

	x := NewIndex([]Resource{byName, byAddress}, nil)
	require.Equal(t, byAddress.Service, x.Resolve(byName).Service)
}
