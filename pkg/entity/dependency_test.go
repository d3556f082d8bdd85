package entity

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/triflow/triflow/pkg/trace/spanclass"
)

func TestResolvePeer(t *testing.T) {
	prod := Service{Name: "api", Namespace: "team", Environment: "prod"}
	vm := Resource{Service: prod, Host: "h"}
	shop := Resource{Service: prod, Host: "h", Namespace: "shop", Pod: "api-1", Workload: Workload{"Deployment", "api"}}
	billing := Resource{Service: prod, Host: "h", Namespace: "billing", Pod: "p"}
	const shared = "redis@redis,namespace=shop,environment=prod"

	for _, test := range []struct {
		caller     Resource
		host, want string
	}{
		{shop, "redis", shared},
		{billing, "redis.shop.svc", shared},
		{vm, "redis.shop.svc.cluster.local.", shared},
		{billing, "redis", "redis@redis,namespace=billing,environment=prod"},
		{vm, "redis", "redis@redis,environment=prod"},
		{vm, "localhost", "redis@localhost,namespace=h"},
		{vm, "/run/redis.sock", "redis@/run/redis.sock,namespace=h"},
		{shop, "127.0.0.1", "redis@127.0.0.1,namespace=shop/api,environment=prod"},
		{billing, "::1", "redis@::1,namespace=billing/p,environment=prod"},
		{Resource{}, "localhost", "redis@localhost"},
		{shop, "10.0.0.1", "redis@10.0.0.1,environment=prod"},
		{shop, "cache.internal", "redis@cache.internal,environment=prod"},
		{shop, "2001:db8::1", "redis@2001:db8::1"},
		{shop, "a.b.svc.example.com", "redis@a.b.svc.example.com"},
	} {
		peer := spanclass.Peer{System: []byte("redis"), Location: []byte(test.host), IsHost: true}
		assert.Equal(t, test.want, test.caller.ResolvePeer(peer).ID())
	}
	assert.Equal(t, "kafka@orders,environment=prod", shop.ResolvePeer(spanclass.Peer{System: []byte("kafka"), Location: []byte("orders")}).ID())
	assert.Equal(t, "bank", shop.ResolvePeer(spanclass.Peer{Location: []byte("bank")}).ID(), "peer.service")
	assert.Zero(t, shop.ResolvePeer(spanclass.Peer{}))
}
