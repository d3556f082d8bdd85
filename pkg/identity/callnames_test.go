package identity

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/summary"
)

// callTo returns a call from app to an address. responder is empty if the call has no server span.
func callTo(address, name, responder string) *summary.Row {
	peer := summary.Peer{ID: address + ",environment=prod", Kind: entity.External, Address: address}
	step := summary.Step{Service: app, Name: name, Peer: peer}

	return &summary.Row{Key: summary.Key{Role: summary.Call, Step: step, Callee: summary.Callee{Service: responder}}}
}

func TestRPCMethodsIdentifyAnAddress(t *testing.T) {
	const history = "history,environment=prod"

	senders := []Sender{
		logsOn("etcd", "etcd-1"), logsOn("etcd", "etcd-2"),
		{entity.Resource{Service: entity.ParseService(history)}, entity.Traces},
	}
	answered := []*summary.Row{callTo("10.0.0.1:7234", "api.History/Get", history), callTo("10.0.0.1:7234", "GET /health", history)}

	for _, tc := range []struct {
		name, address string
		methods       []string
		want          string
	}{
		{"a new address of a service", "10.0.0.2:7234", []string{"api.History/Get"}, "history"},
		{"a member of a store", "10.0.0.14:2379", []string{"etcdserverpb.KV/Range", "etcdserverpb.Lease/LeaseGrant"}, "etcd"},
		{"a further method of an unknown server", "10.0.0.2:7234", []string{"api.History/Get", "api.Billing/Charge"}, "10.0.0.2:7234"},
		{"an HTTP route", "10.0.0.2:7234", []string{"GET /health"}, "10.0.0.2:7234"},
		{"a public address", "203.0.113.7:7234", []string{"api.History/Get"}, "203.0.113.7:7234"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var rows []*summary.Row
			for _, name := range tc.methods {
				rows = append(rows, callTo(tc.address, name, ""))
			}

			table := New(senders, append(rows, answered...), nil)
			callee := table.Callee(&rows[0].Key)

			require.Equal(t, tc.want, callee.Name)
			require.Contains(t, table.Sender(app, "").Dependencies, callee)
		})
	}
}

func TestMembersOfAStoreAreItsReplicas(t *testing.T) {
	first, second := callTo("10.0.0.14:2379", "etcdserverpb.KV/Range", ""), callTo("10.0.0.15:2379", "etcdserverpb.KV/Txn", "")
	table := New([]Sender{logsOn("etcd", "etcd-1")}, []*summary.Row{first, second}, nil)

	require.Same(t, table.Callee(&first.Key), table.Callee(&second.Key))
	require.Equal(t, "10.0.0.15:2379", table.ReplicaAt("10.0.0.15:2379"))
}
