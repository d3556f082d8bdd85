package blockstore_test

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/storage/blockstore"
)

func TestConcurrentReadWriteAndDrop(t *testing.T) {
	store, err := blockstore.Open(blockstore.Options{FS: vfs.Default, Dir: t.TempDir(), SegmentBytes: 1000, BlockBytes: 10}, blockstore.End{}, nil)
	require.NoError(t, err)

	done := make(chan struct{})
	var readers sync.WaitGroup
	for range 3 {
		readers.Go(func() {
			for {
				select {
				case <-done:
					return
				default:
				}

				_, _, err := store.Search(blockstore.Query{MaxStart: 999, Limit: 5, ScanLimit: 99}, func(h *blockstore.Hit) (bool, error) {
					data, err := h.Data()
					return string(data) == "data", err
				})
				if err == nil {
					if f, ok := store.Find(idOf(7)); ok {
						_, err = store.Read(f.Location)
					}
				}
				if err != nil && !blockstore.IsLost(err) {
					t.Error(err)
					return
				}
			}
		})
	}

	for i := range 300 {
		d, err := store.Write(time.Unix(1, 0), []blockstore.Chunk{{ID: idOf(byte(i%9 + 1)), Start: int64(i), Data: []byte("data")}})
		require.NoError(t, err)
		store.Commit(d)
		if i%20 == 19 {
			require.NoError(t, store.DropOldest())
		}
	}
	close(done)
	readers.Wait()
	require.NoError(t, store.Close())
}

func TestSearchSeesEachChunkOnceDuringFlush(t *testing.T) {
	store, err := blockstore.Open(blockstore.Options{FS: vfs.NewMem(), Dir: "a", SegmentBytes: 1500, BlockBytes: 100}, blockstore.End{}, nil)
	require.NoError(t, err)
	var committed atomic.Int64
	var readers sync.WaitGroup
	const chunks = 5000
	for range 2 {
		readers.Go(func() {
			for before := committed.Load(); before < chunks; before = committed.Load() {
				seen := make(map[int64]bool)
				_, _, err := store.Search(blockstore.Query{MinStart: max(before-200, 0), MaxStart: chunks, Limit: chunks, ScanLimit: chunks}, func(h *blockstore.Hit) (bool, error) {
					if seen[h.Start] {
						t.Error("seen twice", h.Start)
					}

					seen[h.Start] = true
					return true, nil
				})
				for start := max(before-200, 0); start < before; start++ {
					if !seen[start] {
						t.Error("missed", start, "of", before)
					}
				}
				if err != nil || t.Failed() {
					t.Error(err)
					return
				}
			}
		})
	}

	for i := range int64(chunks) {
		d, err := store.Write(time.Unix(1, 0), []blockstore.Chunk{{ID: idOf(byte(i%200 + 1)), Start: i, Data: []byte("some of it")}})
		require.NoError(t, err)
		store.Commit(d)
		committed.Store(i + 1)
	}
	readers.Wait()
	require.NoError(t, store.Close())
}

// FuzzOpen opens a store with arbitrary file contents.
func FuzzOpen(f *testing.F) {
	f.Add(blockstore.EncodeSegmentHeader(2, 1), []byte("index"), uint64(500))
	f.Fuzz(func(t *testing.T, segment, index []byte, end uint64) {
		fs := vfs.NewMem()
		require.NoError(t, fs.MkdirAll("a", 0o755))

		for name, content := range map[string][]byte{"a/0000000000000001.segment": segment, "a/0000000000000001.index": index} {
			file, err := fs.Create(name, vfs.WriteCategoryUnspecified)
			require.NoError(t, err)
			_, err = file.Write(content)
			require.NoError(t, err)
			require.NoError(t, file.Close())
		}

		for _, last := range []uint64{1, 2} {
			store, err := blockstore.Open(blockstore.Options{FS: fs, Dir: "a"}, blockstore.End{Segment: last, Offset: end % 10_000}, nil)
			if err == nil {
				store.Find(idOf(1))
				require.NoError(t, store.Close())
			}
		}
	})
}
