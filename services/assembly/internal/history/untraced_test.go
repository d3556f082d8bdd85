package history

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/spanseries"
)

func TestServicesWithoutSpansHaveNoStatistics(t *testing.T) {
	h := newHarness(t)
	api := entity.Resource{Service: entity.Service{Name: "api"}}
	h.count(entity.ItemsSeries, 0, 1, api.Labels(entity.Logs)...)
	h.observe(spanseries.EdgeClient, 0, 0, spanseries.Client, "api", spanseries.Server, "example.com", spanseries.ServerKind, "external")

	batch := entity.Resource{Service: entity.Service{Name: "batch"}}
	h.count(entity.ItemsSeries, 0, 1, batch.Labels(entity.Logs)...)

	web := entity.Resource{Service: entity.Service{Name: "web", Environment: "prod"}, Instance: "web-0", Version: "2"}
	h.count(entity.ItemsSeries, 0, 1, web.Labels(entity.Metrics)...)
	h.receive("hostmetrics", attributes{"host.name": "n1"}, nil)

	r := Range{Window: time.Hour}
	services, err := h.Services(t.Context(), r, allStatistics)
	require.NoError(t, err)

	var got []string
	for _, s := range services {
		got = append(got, fmt.Sprint(s.GetId(), " ", s.GetRed() != nil))
	}
	require.Equal(t, []string{"api true", "batch false", "example.com true", "web,environment=prod false"}, got)

	for _, idOrName := range []string{"web", "web,environment=prod"} {
		details, err := h.Service(t.Context(), idOrName, r)
		require.NoError(t, err)
		require.Equal(t, "prod", details.GetService().GetEnvironment())
		require.Len(t, details.GetInstances(), 1)
		require.Equal(t, "web-0", details.GetInstances()[0].GetId())
		require.Equal(t, "2", details.GetInstances()[0].GetVersion())
	}

	_, err = h.Service(t.Context(), "n1", r)
	require.ErrorIs(t, err, ErrNotFound)
}
