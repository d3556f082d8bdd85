package assembly

import (
	"fmt"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/internal/clickhousetest"
	"github.com/triflow/triflow/pkg/tenant"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// BenchmarkClickHouse searches the traces that its first part inserts, so -benchtime sets their number.
func BenchmarkClickHouse(b *testing.B) {
	const tracesPerCommit, spansPerTrace = 4096, 4
	s := onClickHouse(b, clickhousetest.New(b))(openCheckpoint(b, vfs.NewMem()))
	defer s.Close()
	_, err := s.Retain(b.Context(), BaseTime(), 1<<40) // creates the tables
	require.NoError(b, err)
	n := uint64(0)
	b.Run("insert", func(b *testing.B) {
		for b.Loop() {
			b.StopTimer()
			c := &tracestore.Commit{Time: BaseTime().Add(time.Duration(n) * time.Millisecond)}
			for range tracesPerCommit {
				n++
				spans := ShopTraceAt(n, int(n))
				WithAttrs(spans[0].GetScopeSpans()[0].GetSpans()[0], StringAttr("user", fmt.Sprint(n)))
				c.Fragments = append(c.Fragments, NewFragment(b, n, EncodeRequest(b, spans...)))
			}
			b.StartTimer()
			require.NoError(b, s.Commit(b.Context(), c))
		}
		b.ReportMetric(float64(b.N*tracesPerCommit*spansPerTrace)/b.Elapsed().Seconds(), "spans/s")
	})
	for name, q := range map[string]tracestore.Query{
		"newest":           {},
		"operation":        {Service: "cart", Operation: "SELECT"},
		"common attribute": {Attributes: []tracestore.Attribute{{Key: "db.system.name", Value: "postgresql"}}},
		"rare attribute":   {Attributes: []tracestore.Attribute{{Key: "user", Value: "1"}}},
	} {
		q.Tenant, q.Limit = tenant.Default, 20
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				page, err := s.Search(b.Context(), q)
				require.NoError(b, err)
				require.NotEmpty(b, page.Traces)
			}
		})
	}
}
