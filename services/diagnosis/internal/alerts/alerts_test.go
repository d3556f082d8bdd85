package alerts

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/triflow/triflow/pkg/cause/evidence"
)

func TestLabelsIdentifyEntity(t *testing.T) {
	const cart, staging = "cart,namespace=shop", "cart,namespace=staging"
	entities := []evidence.Entity{
		{ID: cart, Namespace: "shop", Cluster: "prod", Instances: []evidence.Instance{{ID: "web-0"}}},
		{ID: staging, Namespace: "staging"},
		{ID: "node-a"},
		{ID: "10.0.0.1"},
		{ID: "postgresql@db", Instances: []evidence.Instance{{ID: "db:9187"}}},
	}
	type labels = map[string]string

	for _, c := range []struct {
		labels labels
		want   string
	}{
		{labels{"namespace": "shop", "deployment": "cart", "job": "kube-state-metrics", "pod": "kube-state-metrics-0"}, cart},
		{labels{"namespace": "staging", "pod": "cart-7c9d5b6f4-k2x8q", "node": "node-a"}, staging},
		{labels{"namespace": "shop", "job": "shop/cart"}, cart},
		{labels{"pod": "web-0"}, cart},
		{labels{"namespace": "monitoring", "job": "kube-state-metrics", "node": "node-a"}, "node-a"},
		{labels{"job": "node-exporter", "instance": "10.0.0.1:9100"}, "10.0.0.1"},
		{labels{"job": "postgres", "instance": "db:9187"}, "postgresql@db"},
		{labels{"service": "cart", "node": "node-a"}, ""}, // ambiguous
		{labels{"service": "cart", "namespace": "other"}, ""},
		{labels{"service": "cart", "namespace": "shop", "cluster": "test"}, ""},
		{labels{"namespace": "shop"}, ""},
	} {
		id, _, reason := findEntity(entities, c.labels)
		assert.Equal(t, c.want, id, c.labels)
		assert.Equal(t, c.want == "", reason != "", c.labels)
	}

	_, subject, _ := findEntity(entities, labels{"service": "cart"})
	assert.Equal(t, "cart", subject, "an ambiguous name still limits the facts")
}
