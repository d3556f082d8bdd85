package series

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/rca/evidence"
)

func TestSpareCPU(t *testing.T) {
	for _, test := range []struct {
		name           string
		before, during float64
		want           bool
	}{
		{"nodejs.eventloop.utilization", 0.14, 0.23, true},
		{"nodejs.eventloop.utilization", 0.06, 0.3, false},
		{"k8s.pod.cpu_limit_utilization", 0.01, 0.04, true},
		{"process.cpu.utilization", 0.01, 0.06, false},
		{"cpu_percent", 14, 23, true},
		{"cpu_percent", 50, 95, false},
		{"cpu_throttled_percent", 14, 23, false},
		{"k8s.pod.cpu.usage", 0.1, 0.2, false},
	} {
		p := fromMetric(&evidence.Series{Name: test.name, Values: []float64{test.during}})
		p.Kind = p.kind()
		require.Equal(t, test.want, p.hasSpareCPU(test.before, test.during) || test.during-test.before < p.MinChange, "%+v", test)
	}
}
