package metricstore

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/summary"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

func TestSummariesAreStoredOnceAndDeleted(t *testing.T) {
	h := newHarness(t, 100)
	other := tenant.NewContext(h.ctx, "other")

	scan := func(ctx context.Context) (found []string) {
		require.NoError(t, h.ScanSummaries(ctx, summary.Ranges{{Start: 5000, End: 10_000}}, func(_ uint64, b summary.Block) error {
			found = append(found, string(b.Data))
			return nil
		}))
		return found
	}

	request := &anomalyv1.AddIncrementsRequest{Source: "writer", Sequence: 1, Summaries: []*anomalyv1.SummaryBlock{
		{Window: 5000, Data: []byte("earlier")}, {Window: 10_000, Data: []byte("rows")}, {Data: []byte("keys")},
	}}
	require.NoError(t, h.AddIncrements(h.ctx, request))
	require.NoError(t, h.AddIncrements(h.ctx, request))
	h.restart()
	require.Equal(t, []string{"keys", "rows"}, scan(h.ctx))
	require.Empty(t, scan(other))

	require.NoError(t, h.AddIncrements(other, request))
	require.NoError(t, h.AddIncrements(other, &anomalyv1.AddIncrementsRequest{Source: "writer", Sequence: 2, DeleteSummaries: true}))
	require.Empty(t, scan(other))

	h.wait(day / 2)
	require.NotEmpty(t, scan(h.ctx))

	h.wait(day)
	require.Empty(t, scan(h.ctx))
}
