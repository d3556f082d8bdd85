package alert

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/triflow/triflow/pkg/detect"
)

// replicas returns one route for each named replica, with some requests per window.
func replicas(perWindow float64, names ...string) (routes []route) {
	for _, name := range names {
		routes = append(routes, checkout().with(func(r *route) { r.replica = name; r.perWindow = perWindow }))
	}

	return routes
}

func TestReplicaWhoseRequestsAreLostIsSilent(t *testing.T) {
	for seed := range uint64(5) {
		s := newSimulation(seed)
		s.run(10*time.Minute, replicas(5, "web-1", "web-2", "web-3")...)
		s.run(5*time.Minute, replicas(5, "web-1", "web-2")...)

		assert.NotEmpty(t, s.named("web-3", detect.SilentReplica), "seed %d", seed)
	}
}

func TestFallOfTrafficSilencesNoReplica(t *testing.T) {
	for seed := range uint64(20) {
		s := newSimulation(seed)
		s.run(10*time.Minute, replicas(3, "web-1", "web-2", "web-3")...)
		s.run(5*time.Minute, replicas(0.3, "web-1", "web-2", "web-3")...)

		for _, a := range s.alerts {
			assert.NotEqual(t, detect.SilentReplica, a.Kind, "seed %d", seed)
		}
	}
}
