package entity

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNodeNameDoesNotMergeReplicas(t *testing.T) {
	attributes := map[string]string{"host.name": "cms-1", "service.instance.id": "a81b366f-5449-4872-87e5-3671fba63400"}

	for _, node := range []string{"", "node-1"} {
		attributes["k8s.node.name"] = node

		r := FromAttributes(func(key string) string { return attributes[key] })
		require.Equal(t, "cms-1", r.Replica())
	}
}
