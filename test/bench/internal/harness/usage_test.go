package harness

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestReadMetrics(t *testing.T) {
	var h Heap
	err := readMetrics(strings.NewReader("# TYPE go_memstats_mallocs_total counter\ngo_memstats_mallocs_total 1.2e+06\n"+
		"go_memstats_alloc_bytes 5\ngo_memstats_alloc_bytes_total{scope=\"a b\"} 3.5e+07\n"), h.metrics())
	require.NoError(t, err)
	require.Equal(t, Heap{Bytes: 3.5e7, Objects: 1.2e6}, h)
}

func TestReadMetricsErrors(t *testing.T) {
	var h Heap
	err := readMetrics(strings.NewReader("go_memstats_mallocs_total 1\n"), h.metrics())
	require.ErrorContains(t, err, "no go_memstats_alloc_bytes_total")
	err = readMetrics(strings.NewReader("go_memstats_mallocs_total many\n"), h.metrics())
	require.ErrorContains(t, err, "go_memstats_mallocs_total")
}

func TestUsageSince(t *testing.T) {
	before := Usage{CPU: time.Second, ClientCPU: time.Second, Heap: Heap{Bytes: 10, Objects: 1}}
	after := Usage{CPU: 3 * time.Second, ClientCPU: 4 * time.Second, Heap: Heap{Bytes: 30, Objects: 5}}
	require.Equal(t, Usage{CPU: 2 * time.Second, ClientCPU: 3 * time.Second, Heap: Heap{Bytes: 20, Objects: 4}}, after.Since(before))
}
