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
			var fingerprints []uint32
			for range rapid.IntRange(0, 40).Draw(t, "fingerprints") {
				fingerprints = append(fingerprints, rapid.Uint32Range(0, 300).Draw(t, "fingerprint")*(spread/300+1))
			}
			slices.Sort(fingerprints)
			lists = append(lists, slices.Compact(fingerprints))
		}

		var terms termIndex
		for _, list := range lists {
			terms.add(list)
		}

		p := terms.postings()
		file, err := vfs.NewMem().Create("index", vfs.WriteCategoryUnspecified)
		require.NoError(t, err)
		_, err = file.Write(append([]byte("before"), p.bytes...))
		require.NoError(t, err)

		x, s := &index{file: file, postingsPages: p.pages, postingsOffset: 6}, &segment{blocks: make([]blockHeader, len(lists))}
		for n := range uint32(302) {
			m := n * (spread/300 + 1)
			found := newBlockSet(len(lists))
			require.NoError(t, x.lookupTerm(s, m, found))

			for block, fingerprints := range lists {
				require.Equal(t, slices.Contains(fingerprints, m), found.has(block), "fingerprint %d, block %d", m, block)
			}
		}
	})
}

func TestFingerprintEncodingRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		fingerprints := rapid.SliceOf(rapid.Uint32()).Draw(t, "fingerprints")
		slices.Sort(fingerprints)
		got := parseFingerprints(appendFingerprints(nil, fingerprints))
		require.Equal(t, append([]uint32{}, fingerprints...), got)
	})
}
