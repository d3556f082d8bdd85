package assembly

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/services/assembly/internal/model"
	. "github.com/triflow/triflow/services/assembly/internal/spantest"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// testTenantDeletion interleaves deletions with commits, including traces shared by tenants.
func testTenantDeletion(t *testing.T, s tracestore.Store, reopen func() tracestore.Store) {
	number := uint64(0)
	rapid.Check(t, func(t *rapid.T) {
		spans := make(map[uint64]map[string][]string) // by trace and tenant
		_, err := s.Retain(time.Unix(0, 0), 0)        // empty the store
		require.NoError(t, err)
		t.Repeat(map[string]func(*rapid.T){
			"store": func(t *rapid.T) {
				number++
				trace := rapid.Uint64Range(max(number, 3)-2, number).Draw(t, "trace")
				tenant := rapid.SampledFrom([]string{"ann", "bob", "eve"}).Draw(t, "tenant")
				_, stored, err := s.Trace(TraceID(trace))
				if err != nil {
					require.ErrorIs(t, err, tracestore.ErrNotFound)
				}
				name := fmt.Sprint("span ", number)
				f := tracestore.Fragment{Trace: TraceID(trace), Spans: model.Spans{
					Request:  EncodeRequest(t, ServiceSpans(tenant, NewSpan(trace, number, 0, name, KindServer, int(number), int(number)+5))),
					Arrivals: []model.Arrival{{Spans: 1, Time: 1, Tenant: tenant}},
				}}
				tv, err := model.ParseView(append(stored, f.Spans))
				require.NoError(t, err)
				f.Summary = model.Summarize(f.Trace, tv, 2, nil)
				require.NoError(t, s.Commit(&tracestore.Commit{Time: BaseTime(), Fragments: []tracestore.Fragment{f}}))
				if spans[trace] == nil {
					spans[trace] = make(map[string][]string)
				}
				spans[trace][tenant] = append(spans[trace][tenant], name)
			},
			"delete": func(t *rapid.T) {
				tenant := rapid.SampledFrom([]string{"ann", "bob", "eve", "unknown"}).Draw(t, "tenant")
				want := 0
				for _, trace := range spans {
					if trace[tenant] != nil {
						want++
					}
					delete(trace, tenant)
				}
				n, err := s.Delete(context.Background(), BaseTime().Add(time.Second), tenant)
				require.NoError(t, err)
				require.Equal(t, want, n)
			},
			"reopen": func(t *rapid.T) {
				if rapid.IntRange(0, 4).Draw(t, "really") > 0 {
					t.Skip()
				}
				require.NoError(t, s.Close())
				s = reopen()
			},
			"": func(t *rapid.T) {
				listed := make(map[uint64]bool)
				for q := (tracestore.Query{Limit: 200}); ; {
					page, err := s.Search(q)
					require.NoError(t, err)
					for _, n := range TraceNumbers(page) {
						listed[n] = true
					}
					if q.Cursor = page.Cursor; q.Cursor == "" {
						break
					}
				}
				for trace, tenants := range spans {
					var want, got []string
					for _, names := range tenants {
						want = append(want, names...)
					}
					summary, stored, err := s.Trace(TraceID(trace))
					require.Equal(t, len(want) > 0, listed[trace])
					if len(want) == 0 {
						require.ErrorIs(t, err, tracestore.ErrNotFound)
						delete(spans, trace)
						continue
					}
					require.NoError(t, err)
					tv, err := model.ParseView(stored)
					require.NoError(t, err)
					for i := range tv.Entries {
						got = append(got, tv.Operation(int32(i)))
					}
					slices.Sort(got)
					slices.Sort(want)
					require.Equal(t, want, got)
					require.Len(t, summary.Tenants, len(tenants))
				}
			},
		})
	})
	require.NoError(t, s.Close())
}
