package blockstore_test

import (
	"bytes"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/storage/blockstore"
)

func TestBlocksWithoutReadableStatisticsAreNotPruned(t *testing.T) {
	fs, old, end := populatedStore(t) // has no statistics
	statistics := []byte("statistics")
	reported := 0

	store, err := blockstore.Open(blockstore.Options{
		FS: fs, Dir: "a", BlockBytes: 2,
		Index:        func([]blockstore.Chunk) ([]uint64, []byte) { return []uint64{1}, statistics },
		OnCorruption: func(*blockstore.CorruptionError) { reported++ },
	}, end, nil)
	require.NoError(t, err)
	defer store.Close()

	w, err := store.Write(time.Unix(1, 0), []blockstore.Chunk{
		{ID: idOf(100), Data: []byte("a")},
		{ID: idOf(101), Data: []byte("b")},
	})
	require.NoError(t, err)
	store.Commit(w)

	count := func(remaining ...uint32) int {
		q := blockstore.MatchAll()
		q.ScanLimit = 1000
		q.Prune = func(got []byte) ([]uint32, bool) {
			require.Equal(t, statistics, got)
			return remaining, true
		}

		hits, _, err := store.Search(q, func(*blockstore.Hit) (bool, error) { return true, nil })
		require.NoError(t, err)
		return len(hits)
	}

	require.Equal(t, len(old), count())
	require.Equal(t, len(old)+1, count(1))
	require.Zero(t, reported)

	name := fmt.Sprintf("a/%016x.segment", w.End.Segment)
	file, err := fs.Open(name)
	require.NoError(t, err)
	defer file.Close()

	content, err := io.ReadAll(file)
	require.NoError(t, err)
	flipBit(t, fs, name, int64(bytes.Index(content, statistics)))

	require.Equal(t, len(old)+2, count())
	require.Equal(t, 1, reported)
}
