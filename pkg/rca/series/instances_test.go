package series

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rca/evidence"
)

func TestContainerInheritsHistory(t *testing.T) {
	memory := func(pod, container, id string, from, to int) evidence.Series {
		s := ofInstance(gauge("container_memory_working_set_bytes", constant(1e8)), pod, from, to)
		s.Attributes = map[string]string{
			"pod": pod, "container": container, "id": "/kubepods/" + id, "name": id, "image": "api:" + id,
			"node": "node-" + id, "topology_kubernetes_io_zone": "zone-" + id,
		}
		return s
	}

	for name, tt := range map[string]struct {
		pod, container string
		inherits       bool
	}{
		"new pod":             {pod: "api-1", container: "app", inherits: true},
		"restarted container": {pod: "api-0", container: "app", inherits: true},
		"other container":     {pod: "api-1", container: "proxy"},
	} {
		t.Run(name, func(t *testing.T) {
			prepared := Prepare(&evidence.Snapshot{Series: []evidence.Series{
				memory("api-0", "app", "a", 0, faultStart),
				memory(tt.pod, tt.container, "b", faultStart, testPoints),
			}})

			first := at(faultStart)
			if tt.inherits {
				first = at(0)
				require.Equal(t, at(faultStart), prepared[1].Started)
			}

			require.Equal(t, first, prepared[1].WithHistory().Times[0])
		})
	}
}
