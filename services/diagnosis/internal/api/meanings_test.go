package api

import (
	"testing"

	"github.com/stretchr/testify/require"

	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
)

func TestQueryIsNotAMetricName(t *testing.T) {
	sent := []*evidencev1.Metric{{Name: "Disk (C:) free"}}

	for _, query := range []string{"sum(rate(errors_total[5m]))", `up{job="web"}`, "a / b"} {
		_, err := findMetric(sent, query)
		require.ErrorContains(t, err, "must be the name of a metric", query)
	}

	for _, name := range []string{"Disk (C:) free", "job:errors:rate5m", "example.com/queue-depth"} {
		_, err := findMetric(sent, name)
		require.NoError(t, err, name)
	}
}
