package history

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/spanseries"
)

func TestReceiverMatchesOnlyCompatibleDependency(t *testing.T) {
	var edges []*series
	for _, id := range []string{"redis@a,environment=prod", "redis@b,namespace=x", "redis@b,namespace=y"} {
		edges = append(edges, &series{Labels: map[string]string{spanseries.Server: id, spanseries.ServerKind: entity.Database}})
	}
	for monitored, want := range map[string]string{
		"redis@a":                              "redis@a,environment=prod",
		"redis@a,environment=dev":              "redis@a,environment=dev",
		"redis@b":                              "redis@b",
		"redis@b,namespace=x,environment=prod": "redis@b,namespace=x",
	} {
		assert.Equal(t, want, newDependencyIndex(edges).match(entity.ParseService(monitored)).ID())
	}
}
