package assembly

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// testTenantDeletion interleaves deletions with commits, including traces shared by tenants.
func tenantsGoAlone(t *testing.T, s Store, again func() Store) {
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
				_, stored, err := s.Trace(traceOf(trace))
				if err != nil {
					require.ErrorIs(t, err, ErrNotFound)
				}
				name := fmt.Sprint("span ", number)
				f := Fragment{Trace: traceOf(trace), Spans: Spans{
					Request:  payload(t, from(tenant, span(trace, number, 0, name, serving, int(number), int(number)+5))),
					Arrivals: []Arrival{{Spans: 1, Time: 1, Tenant: tenant}},
				}}
				p, err := openPicture(append(stored, f.Spans))
				require.NoError(t, err)
				f.Row = summarise(f.Trace, p, 2, nil)
				require.NoError(t, s.Commit(&Commit{Time: t0(), Fragments: []Fragment{f}}))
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
				n, err := s.Delete(context.Background(), t0().Add(time.Second), tenant)
				require.NoError(t, err)
				require.Equal(t, want, n)
			},
			"reopen": func(t *rapid.T) {
				if rapid.IntRange(0, 4).Draw(t, "really") > 0 {
					t.Skip()
				}
				require.NoError(t, s.Close())
				s = again()
			},
			"": func(t *rapid.T) {
				listed := make(map[uint64]bool)
				for q := (Query{Limit: 200}); ; {
					page, err := s.Search(q)
					require.NoError(t, err)
					for _, n := range tracesOf(page) {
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
					row, stored, err := s.Trace(traceOf(trace))
					require.Equal(t, len(want) > 0, listed[trace])
					if len(want) == 0 {
						require.ErrorIs(t, err, ErrNotFound)
						delete(spans, trace)
						continue
					}
					require.NoError(t, err)
					p, err := openPicture(stored)
					require.NoError(t, err)
					for i := range p.entries {
						got = append(got, p.operation(int32(i)))
					}
					slices.Sort(got)
					slices.Sort(want)
					require.Equal(t, want, got)
					require.Len(t, row.Tenants, len(tenants))
				}
			},
		})
	})
	require.NoError(t, s.Close())
}
