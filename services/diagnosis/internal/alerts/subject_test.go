package alerts

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/diff"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

func TestLabelsIdentifyEntity(t *testing.T) {
	const cart, staging = "cart,namespace=shop", "cart,namespace=staging"
	entities := []evidence.Entity{
		{ID: cart, Namespace: "shop", Cluster: "prod", Instances: []evidence.Instance{{ID: "web-0", Host: "node-a"}}},
		{ID: staging, Namespace: "staging"},
		{ID: "node-a"},
		{ID: "host node-a"},
		{ID: "host vm-1"},
		{ID: "10.0.0.1"},
		{ID: "postgresql@db", Instances: []evidence.Instance{{ID: "db:9187"}}},
	}
	known := newDirectory(entities, []*diagnosisv1.Identity{{Id: "postgresql@db", Aliases: []*diagnosisv1.Relation{{Name: "pg-exporter"}}}})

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
		{labels{"job": "node", "instance": "vm-1:9100"}, "host vm-1"},
		{labels{"job": "pg-exporter"}, "postgresql@db"},
		{labels{"service": "cart", "node": "node-a"}, ""}, // ambiguous
		{labels{"service": "cart", "namespace": "other"}, ""},
		{labels{"service": "cart", "namespace": "shop", "cluster": "test"}, ""},
		{labels{"namespace": "shop"}, ""},
	} {
		s := known.subjectOf(c.labels)
		assert.Equal(t, c.want, s.id, c.labels)
		assert.Equal(t, c.want == "", s.reason != "", c.labels)
	}

	assert.Equal(t, []string{cart, staging}, known.subjectOf(labels{"service": "cart"}).scope.Services, "an ambiguous name limits the facts")
	assert.Equal(t, []string{"node-a", cart, "host node-a"}, known.subjectOf(labels{"node": "node-a"}).scope.Services)
	assert.Equal(t, []string{cart}, known.subjectOf(labels{"namespace": "shop"}).scope.Services)
	assert.True(t, known.subjectOf(labels{"instance": "10.9.9.9:9100"}).isUnknown, "an unknown host has no facts")
	assert.True(t, known.subjectOf(labels{"namespace": "other"}).isUnknown)
	assert.Equal(t, subject{symptom: diff.ToneSlow, reason: "The labels name no entity, so the facts cover the whole system."},
		known.subjectOf(labels{"alertname": "HighLatency"}))
}
