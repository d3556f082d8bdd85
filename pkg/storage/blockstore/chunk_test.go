package blockstore_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/storage/blockstore"
)

func TestChunkEncodingRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		p := blockstore.Chunk{ID: id.Trace(rapid.SliceOfN(rapid.Byte(), 16, 16).Draw(t, "id")), Start: rapid.Int64().Draw(t, "start"), Duration: rapid.Int64().Draw(t, "duration")}
		if rapid.Bool().Draw(t, "known") {
			p.Terms = append([]uint64{}, rapid.SliceOf(rapid.Uint64()).Draw(t, "terms")...)
		}

		p.Data = rapid.SliceOfN(rapid.Byte(), 1, -1).Draw(t, "data")
		b := p.AppendTo(nil)
		got, err := blockstore.ParseChunk(b)
		require.NoError(t, err)
		require.Equal(t, p, got)
		_, err = blockstore.ParseChunk(b[:rapid.IntRange(0, len(b)-1).Draw(t, "truncated length")])
		require.ErrorIs(t, err, blockstore.ErrCorruptChunk)
	})
}
