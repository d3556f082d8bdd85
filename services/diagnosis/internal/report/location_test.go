package report

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/triflow/triflow/pkg/cause/evidence"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

func TestLocationIsThatOfCauseOrSharedByServices(t *testing.T) {
	s := &evidence.Snapshot{Entities: []evidence.Entity{
		{ID: "cart", Namespace: "shop", Cluster: "prod"}, {ID: "web", Namespace: "edge", Cluster: "prod"}, {ID: "db"},
	}}
	for want, services := range map[string][]string{"shop/prod": {"cart", "web"}, "edge/prod": {"db", "web"}, "/prod": {"db", "cart", "web"}, "/": {"db"}} {
		i := &diagnosisv1.Incident{Causes: []*diagnosisv1.Cause{{ServiceId: services[0]}}, ServiceIds: services}
		setLocation(i, s)
		assert.Equal(t, want, i.GetNamespace()+"/"+i.GetCluster())
	}
}

func TestEnvironmentIsThatOfCauseOrSharedByServices(t *testing.T) {
	const cart, web = "cart,environment=prod", "web,environment=staging"

	for want, services := range map[string][]string{"prod": {cart, web}, "staging": {"db", web}, "": {"db", cart, web}} {
		i := &diagnosisv1.Incident{Causes: []*diagnosisv1.Cause{{ServiceId: services[0]}}, ServiceIds: services}
		setLocation(i, new(evidence.Snapshot))
		assert.Equal(t, want, i.GetEnvironment())
	}
}
