package blockstore_test

import (
	"bytes"
	"runtime"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/storage/blockstore"
)

func TestReadReusesDecompressedBlock(t *testing.T) {
	const chunks, blockBytes = 64, 1 << 20
	store, err := blockstore.Open(blockstore.Options{FS: vfs.NewMem(), Dir: "a", BlockBytes: blockBytes}, blockstore.End{}, nil)
	require.NoError(t, err)
	defer store.Close()
	var batch []blockstore.Chunk
	for n := range byte(chunks) {
		batch = append(batch, blockstore.Chunk{ID: idOf(n + 1), Data: bytes.Repeat([]byte{n}, blockBytes/chunks)})
	}

	written, err := store.Write(time.Unix(1, 0), batch)
	require.NoError(t, err)
	store.Commit(written)

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)

	for range 2 {
		for i, p := range written.Locations {
			data, err := store.Read(p)
			require.NoError(t, err)
			require.Equal(t, batch[i].Data, data)
			clear(data) // must not affect the next read
		}
	}
	runtime.ReadMemStats(&after)
	require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(chunks*blockBytes/2))
}
