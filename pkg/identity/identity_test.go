package identity

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/summary"
)

const app = "app,environment=prod"

func exporterOn(host string) Sender {
	r := entity.Resource{Service: entity.Service{Name: "postgres"}, Instance: host + ":9187", Target: host, Exporter: "postgresql"}
	return Sender{r, entity.Metrics}
}

func logsOn(name, host string) Sender {
	return Sender{entity.Resource{Service: entity.Service{Name: name}, Instance: host, Host: host}, entity.Logs}
}

// query returns a call from app to a database. An empty host leaves the database unnamed.
func query(host string) *summary.Row {
	r := &summary.Row{Key: summary.Key{Role: summary.Call, Step: summary.Step{Service: app, Name: "query", Peer: summary.Peer{Kind: entity.Database}}}}
	if host != "" {
		r.Peer.ID = "postgresql@" + host + ",environment=prod"
		r.Peer.Address = host + ":5432"
	}

	return r
}

func TestStoreExporterAndLogsAreOneEntity(t *testing.T) {
	orders, users := query("orders"), query("users")
	senders := []Sender{exporterOn("orders"), exporterOn("users"), logsOn("database", "orders"), logsOn("app", "web-1")}
	table := New(senders, []*summary.Row{orders, users}, nil)

	require.Len(t, table.Entities(), 3)
	require.Same(t, table.Callee(&orders.Key), table.Sender("postgres", "orders"))
	require.Same(t, table.Callee(&orders.Key), table.Sender("database", "orders"))
	require.Same(t, table.Callee(&users.Key), table.Sender("postgres", "users"))
	require.Same(t, table.Sender(app, ""), table.Sender("app", "web-1"))
}

func TestSharedHostJoinsOnlyTheStore(t *testing.T) {
	table := New([]Sender{logsOn("nginx", "box"), logsOn("postgres", "box")}, []*summary.Row{query("box")}, nil)

	require.Equal(t, "nginx", table.Sender("nginx", "box").Label)
	require.Equal(t, "postgresql@box", table.Sender("postgres", "box").Label)
}

func TestIPAddressInAnErrorIsTheOnlyStoreWithItsPort(t *testing.T) {
	mentionsOf := func(text string, hosts ...string) (labels []string) {
		var rows []*summary.Row
		for _, host := range hosts {
			rows = append(rows, query(host))
		}

		table := New(nil, rows, nil)
		for _, e := range table.Mentions(table.Sender(app, ""), text) {
			labels = append(labels, e.Label)
		}

		return labels
	}

	require.Equal(t, []string{"postgresql@orders"}, mentionsOf("connect ECONNREFUSED 10.0.0.7:5432", "orders"))
	require.Empty(t, mentionsOf("connect ECONNREFUSED 10.0.0.7:6379", "orders"))
	require.Empty(t, mentionsOf("connect ECONNREFUSED 10.0.0.7:5432", "orders", "users"))
	require.Empty(t, mentionsOf("connect ECONNREFUSED 10.0.0.7:5432", "10.0.0.8"))
}

func TestErrorWithAnotherPortDoesNotNameAStore(t *testing.T) {
	store := query("box")
	store.Peer.ID = "postgresql@box:21900,environment=prod"
	store.Peer.Address = "box:21900"

	table := New(nil, []*summary.Row{store}, nil)

	for text, isNamed := range map[string]bool{
		"HTTPConnectionPool(host='box', port=21212): Read timed out":  false,
		"500 Server Error for url: http://box:21212/price":            false,
		`connection to server at "box" (10.0.0.7), port 21900 failed`: true,
		"dial tcp box:21900: connection refused":                      true,
		"could not connect to host=box":                               true,
	} {
		require.Equal(t, isNamed, len(table.Mentions(table.Sender(app, ""), text)) > 0, text)
	}
}

func TestUnnamedStore(t *testing.T) {
	unnamed := query("")
	both := []Sender{exporterOn("orders"), exporterOn("users")}
	labelWith := func(senders []Sender, links []Link) string {
		return New(senders, []*summary.Row{unnamed}, links).Callee(&unnamed.Key).Label
	}

	require.Equal(t, "the database of app", labelWith(both, nil))
	require.Equal(t, "postgresql@orders", labelWith(both[:1], nil))
	require.Equal(t, "postgresql@users", labelWith(both, []Link{{Kind: Dependency, From: "app", To: "postgresql@users"}}))

	t.Run("an error names its address", func(t *testing.T) {
		connect := &summary.Row{Key: summary.Key{Role: summary.Call, Step: summary.Step{Service: app, Name: "open"}}}
		connect.Text = "dial tcp users:5432: connection refused"

		table := New(both, []*summary.Row{unnamed, connect}, nil)
		require.Equal(t, "postgresql@users", table.Callee(&connect.Key).Label)
		require.Equal(t, "postgresql@users", labelWith(both, table.Learned))
	})

	t.Run("an error names a store without telemetry", func(t *testing.T) {
		failed := query("")
		failed.Peer.ID = "postgresql"
		failed.Text = `connection to server at "ledger" (10.0.0.7), port 5432 failed`

		require.Equal(t, "postgresql@ledger", New(nil, []*summary.Row{failed}, nil).Callee(&failed.Key).Label)
	})

	t.Run("the store keeps the ID that spans give it", func(t *testing.T) {
		named := query("")
		named.Peer.ID = "shop"

		store := New(both[:1], []*summary.Row{named}, nil).Callee(&named.Key)
		require.Equal(t, "postgresql@orders", store.Label)
		require.Equal(t, []UnaddressedCall{{CallerID: app, PeerID: "shop"}}, store.UnaddressedCalls)
	})

	t.Run("an error names a table", func(t *testing.T) {
		failed := query("")
		failed.Text = `relation "users" does not exist`

		require.Empty(t, New(both, []*summary.Row{failed}, nil).Learned)
	})
}

func TestCyclicAliasesGiveOneEntity(t *testing.T) {
	links := []Link{{Kind: Alias, From: "a", To: "b", Evidence: "declared"}, {Kind: Alias, From: "b", To: "a", Evidence: "declared"}}
	require.Len(t, New([]Sender{logsOn("a", "x"), logsOn("b", "y")}, nil, links).Entities(), 1)
}

func TestForkedWorkersAreOneReplica(t *testing.T) {
	var senders []Sender

	for _, instance := range []string{"d4c91c0b-0f2f-4f00-8000-000000000001", "d4c91c0b-0f2f-4f00-8000-000000000002", "canary"} {
		senders = append(senders, Sender{entity.Resource{Service: entity.Service{Name: "web"}, Instance: instance, Host: "web-1"}, entity.Traces})
	}

	require.Equal(t, map[string]bool{"web-1": true, "canary": true}, New(senders, nil, nil).Entities()[0].Replicas)
}

func TestScrapeTargetHasTheNamespaceOfItsLabels(t *testing.T) {
	for name, pods := range map[string][]string{
		"one pod":                        {"cart-7c9d5b6f4-k2x8q"},
		"a new pod has the same address": {"cart-7c9d5b6f4-k2x8q", "cart-5d8f7c6b9-m4wzt"},
	} {
		t.Run(name, func(t *testing.T) {
			target := entity.Resource{Service: entity.Service{Name: "pods"}, Instance: "10.0.0.7:8080", Target: "10.0.0.7"}
			senders := []Sender{{target, entity.Metrics}}

			for _, pod := range pods {
				labels := map[string]string{"namespace": "shop", "pod": pod}
				senders = append(senders, Sender{target.WithTargetLabels(func(name string) string { return labels[name] }), entity.Metrics})
			}

			table := New(senders, nil, nil)

			require.Len(t, table.Entities(), 1)
			require.Equal(t, "cart,namespace=shop", table.Sender("pods", "10.0.0.7").ID())
		})
	}
}
