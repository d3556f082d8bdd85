package assembly

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
)

func TestQualityIsCountedByService(t *testing.T) {
	h := newHarness(t)
	defer h.close()
	h.push(1, ShopTrace(1)...)
	h.push(2, ServiceSpans("cart", NewSpan(2, 3, 2, "cart.get", KindServer, 20, 70)))
	twice := ServiceSpans("stock", NewSpan(3, 1, 0, "stock.get", KindServer, 20, 70), NewSpan(3, 1, 0, "stock.get", KindServer, 20, 80))
	h.push(3, twice)
	h.wait(40 * time.Second)
	h.push(4, ServiceSpans("cart", NewSpan(1, 9, 3, "late", KindInternal, 20, 30)))
	h.wait(40 * time.Second)

	got, err := h.server.ListQuality(t.Context(), nil)
	require.NoError(t, err)
	require.EqualExportedValues(t, []*assemblyv1.TraceQuality{
		{ServiceId: "cart", Traces: 2, Incomplete: 1, Inconsistent: 1},
		{ServiceId: "front", Traces: 1},
		{ServiceId: "stock", Traces: 1, Inconsistent: 1},
	}, got.GetServices())
}
