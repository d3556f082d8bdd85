package history

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

func TestViewsOmitStatistics(t *testing.T) {
	h := newHarness(t)
	h.serveSteadily(10, request{service: "api", duration: time.Second})

	red := func(view assemblyv1.StatisticsView) *assemblyv1.Red {
		services, err := h.Services(t.Context(), lastMinute, view)
		require.NoError(t, err)
		require.Len(t, services, 2)

		return services[0].GetRed()
	}

	assert.Positive(t, red(allStatistics).GetMeanConcurrency())

	basic := red(assemblyv1.StatisticsView_STATISTICS_VIEW_BASIC)
	assert.EqualValues(t, 10, basic.GetRequests())
	assert.Zero(t, basic.GetMeanConcurrency())

	names := red(assemblyv1.StatisticsView_STATISTICS_VIEW_NAMES)
	require.NotNil(t, names, "only a service without spans has no Red")
	assert.Zero(t, names.GetRequests())
}
