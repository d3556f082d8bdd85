package blockstore

import (
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func TestPostingsLookup(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		spread := rapid.SampledFrom([]uint32{1, 1 << 20, 1<<32 - 1}).Draw(t, "spread")
		var lists [][]uint32
		for range rapid.IntRange(0, 100).Draw(t, "blocks") {
			var marks []uint32
			for range rapid.IntRange(0, 40).Draw(t, "fingerprints") {
				marks = append(marks, rapid.Uint32Range(0, 300).Draw(t, "fingerprint")*(spread/300+1))
			}
			slices.Sort(marks)
			lists = append(lists, slices.Compact(marks))
		}
		p := invert(lists)
		file, err := vfs.NewMem().Create("index", vfs.WriteCategoryUnspecified)
		require.NoError(t, err)
		_, err = file.Write(append([]byte("before"), p.bytes...))
		require.NoError(t, err)
		x, s := &index{file: file, sheets: p.sheets, postings: 6}, &segment{blocks: make([]head, len(lists))}
		for n := range uint32(302) {
			m := n * (spread/300 + 1)
			found := newBlocks(len(lists))
			require.NoError(t, x.post(s, m, found))
			for block, marks := range lists {
				require.Equal(t, slices.Contains(marks, m), found.has(block), "fingerprint %d, block %d", m, block)
			}
		}
	})
}

func TestFingerprintEncodingRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		marks := rapid.SliceOf(rapid.Uint32()).Draw(t, "fingerprints")
		slices.Sort(marks)
		got := parseMarks(appendMarks(nil, marks))
		require.Equal(t, append([]uint32{}, marks...), got)
	})
}
