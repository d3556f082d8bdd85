package assembly

import (
	"bytes"
	"context"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/tenant"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/model"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// corruptSpans flips a bit in every stored occurrence of the span name "GET /".
func corruptSpans(t *testing.T, disk *vfs.MemFS, dir string) {
	names, err := disk.List(dir)
	require.NoError(t, err)

	for _, name := range names {
		f, err := disk.OpenReadWrite(disk.PathJoin(dir, name), vfs.WriteCategoryUnspecified)
		require.NoError(t, err)
		info, err := f.Stat()
		require.NoError(t, err)

		b := make([]byte, info.Size())
		_, err = f.ReadAt(b, 0)
		require.NoError(t, err)

		for at := bytes.Index(b, []byte("GET /")); at >= 0; at = bytes.Index(b, []byte("GET /")) {
			b[at] ^= 1
		}

		_, err = f.WriteAt(b, 0)
		require.NoError(t, err)
		require.NoError(t, f.Close())
	}
}

func TestCorruptSpansAreReportedAndSkipped(t *testing.T) {
	h := newHarness(t)
	defer h.close()
	h.push(1, ShopTrace(7)...)
	h.wait(3 * time.Second)
	corruptSpans(t, h.disk, "traces/spans")
	_, err := h.trace(7)
	require.ErrorContains(t, err, "stored spans are corrupt")

	for _, q := range []tracestore.Query{{Limit: 5}, {Limit: 5, Service: "cart"}} {
		q.Tenant = tenant.Default
		page, err := h.store.Search(context.Background(), q)
		require.NoError(t, err)
		require.Equal(t, []uint64{7}, TraceNumbers(page), "the summary is intact")
	}

	page, err := h.store.Search(context.Background(), tracestore.Query{Tenant: tenant.Default, Limit: 5, Attributes: []tracestore.Attribute{{Key: "db.system.name", Value: "postgresql"}}})
	require.NoError(t, err)
	require.Empty(t, page.Traces)

	h.push(2, ServiceSpans("late", NewSpan(7, 9, 1, "late", KindServer, 10, 20)))
	done := h.push(3, ShopTrace(8)...)
	h.wait(40 * time.Second)
	require.True(t, *done)
	h.crash()

	for trace, spans := range map[uint64]int{7: 1, 8: 4} {
		got, err := h.trace(trace)
		require.NoError(t, err)
		require.Len(t, spansOf(got), spans)
	}
}

func TestPartlyCorruptTraceIsIncomplete(t *testing.T) {
	h := newHarness(t)
	defer h.close()
	h.push(1, ServiceSpans("front", NewSpan(7, 1, 0, "root", KindServer, 0, 100)))
	h.wait(3 * time.Second)
	h.push(2, ServiceSpans("front", NewSpan(7, 2, 1, "GET /", KindClient, 10, 90)))
	h.wait(31 * time.Second)
	got, err := h.trace(7)
	require.NoError(t, err)
	require.Equal(t, assemblyv1.TraceState_TRACE_STATE_COMPLETE, got.GetSummary().GetState())
	corruptSpans(t, h.disk, "traces/spans")
	require.Len(t, spansOf(requireIncomplete(t, h, 7, model.ReasonCorrupt)), 1)
}
