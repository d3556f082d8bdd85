package pagination_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/rpc/pagination"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

func TestLastingRowIsInExactlyOnePage(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		order := rapid.SampledFrom([]pagination.Order{pagination.ByKey, pagination.ByRank}).Draw(t, "order")
		lasting := rapid.SliceOfDistinct(rapid.StringMatching(`[a-c]{1,3}`), rapid.ID).Draw(t, "lasting")
		transient := rapid.SliceOfNDistinct(rapid.StringMatching(`[a-c]{0,2}x`), 0, 5, rapid.ID)

		req := new(assemblyv1.ListServicesRequest)
		counts := map[string]int{}

		for first := true; first || req.PageToken != ""; first = false {
			req.PageSize = rapid.Int32Range(1, 4).Draw(t, "size")
			rows := rapid.Permutation(append(transient.Draw(t, "transient"), lasting...)).Draw(t, "rows")

			pager, err := pagination.NewPager(req, order, 10, 10)
			require.NoError(t, err)

			var page []string
			page, req.PageToken = pagination.Page(pager, rows, func(row string) string { return row })
			require.LessOrEqual(t, len(page), int(req.PageSize))

			for _, row := range page {
				counts[row]++
				require.Equal(t, 1, counts[row], row)
			}
		}

		for _, row := range lasting {
			require.Contains(t, counts, row)
		}
	})
}

func TestPagerRejectsForeignCursor(t *testing.T) {
	for _, cursor := range []string{"17", "aftercart", "seenabc"} {
		req := new(assemblyv1.ListServicesRequest)
		req.PageToken = pagination.Encode(req, cursor)

		_, err := pagination.NewPager(req, pagination.ByRank, 10, 10)
		require.ErrorContains(t, err, "page_token: has expired", cursor)
	}
}
