package assembly

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

func TestQualityIsCountedByService(t *testing.T) {
	b := newBench(t)
	defer b.close()
	b.push(1, shop(1)...)
	b.push(2, from("cart", span(2, 3, 2, "cart.get", serving, 20, 70)))
	twice := from("stock", span(3, 1, 0, "stock.get", serving, 20, 70), span(3, 1, 0, "stock.get", serving, 20, 80))
	b.push(3, twice)
	b.wait(40 * time.Second)
	b.push(4, from("cart", span(1, 9, 3, "late", internal, 20, 30)))
	b.wait(40 * time.Second)

	got, err := b.server.ListQuality(t.Context(), nil)
	require.NoError(t, err)
	require.EqualExportedValues(t, []*assemblyv1.TraceQuality{
		{Service: "cart", Traces: 2, Incomplete: 1, Inconsistent: 1},
		{Service: "front", Traces: 1},
		{Service: "stock", Traces: 1, Inconsistent: 1},
	}, got.GetServices())
}
