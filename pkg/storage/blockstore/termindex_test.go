package blockstore

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTermIndexFindsBlocksBeforeAndAfterSealing(t *testing.T) {
	const blocks = 2*groupBlocks + 5
	rng := rand.New(rand.NewPCG(1, 2))
	want := map[uint32][]int{}

	var index termIndex
	for block := range blocks {
		list := []uint32{0, math.MaxUint32}
		for range 50 {
			list = append(list, rng.Uint32(), rng.Uint32N(256)<<24) // a rare term and a common one
		}
		slices.Sort(list)
		list = slices.Compact(list)

		if block%10 == 0 {
			list = nil
		}

		for _, fp := range list {
			want[fp] = append(want[fp], block)
		}
		index.add(list)
	}

	for fp, wantBlocks := range want {
		var got []int
		index.visit(fp, fp, func(_ uint32, block int) { got = append(got, block) })
		require.Equal(t, wantBlocks, got)
	}

	sealed, got := index.postings(), map[uint32][]int{}
	collect := func(fp uint32, block int) { got[fp] = append(got[fp], block) }
	for i, page := range sealed.pages {
		visitPage(sealed.bytes[sealed.pages.offset(i):page.end], page.first, blocks, 0, math.MaxUint32, collect)
	}
	require.Equal(t, want, got)
}
