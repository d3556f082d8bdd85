package blockstore_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/internal/testing/testenv"
	"github.com/triflow/triflow/pkg/storage/blockstore"
)

// populatedStore writes several segments, each with several blocks of 3 chunks.
func populatedStore(t *testing.T) (*vfs.MemFS, []storedChunk, blockstore.End) {
	fs := vfs.NewMem()
	store, err := blockstore.Open(blockstore.Options{FS: fs, Dir: "a", SegmentBytes: 1000, BlockBytes: 150}, blockstore.End{}, nil)
	require.NoError(t, err)
	var all []storedChunk
	var end blockstore.End
	for i := range 10 {
		var batch []blockstore.Chunk
		for j := range 3 {
			n := byte(3*i + j + 1)
			batch = append(batch, blockstore.Chunk{
				ID: idOf(n), Start: int64(n), Terms: []uint64{termOf(uint64(n))}, Data: []byte(strings.Repeat(fmt.Sprint(n, " "), 30)),
			})
		}

		d, err := store.Write(time.Unix(1, 0), batch)
		require.NoError(t, err)
		store.Commit(d)
		end = d.End
		for j := range batch {
			all = append(all, storedChunk{batch[j], d.Locations[j]})
		}
	}
	require.NoError(t, store.Close())
	return fs, all, end
}

func flipBit(t *testing.T, fs vfs.FS, name string, at int64) {
	f, err := fs.OpenReadWrite(name, vfs.WriteCategoryUnspecified)
	require.NoError(t, err)
	defer f.Close()

	b := make([]byte, 1)
	_, err = f.ReadAt(b, at)
	require.NoError(t, err)

	b[0] ^= 1 << (at % 8)
	_, err = f.WriteAt(b, at)
	require.NoError(t, err)
}

func TestBitFlipLosesAtMostOneBlock(t *testing.T) {
	testenv.SkipIfShort(t)
	fs, all, end := populatedStore(t)
	names, err := fs.List("a")
	require.NoError(t, err)
	require.Greater(t, len(names), 4)

	lostOnce := false
	for _, name := range names {
		info, err := fs.Stat("a/" + name)
		require.NoError(t, err)
		// ID pages are mostly padding, so sample them and then skip to the postings.
		for at := int64(0); at < info.Size(); at += 1 + at/200 {
			if at > 2500 {
				at = max(at, info.Size()-40)
			}
			flipBit(t, fs, "a/"+name, at)

			reported := 0
			store, err := blockstore.Open(blockstore.Options{FS: fs, Dir: "a", SegmentBytes: 1500, OnCorruption: func(*blockstore.CorruptionError) { reported++ }}, end, nil)
			require.NoError(t, err)

			lost := 0
			for _, p := range all {
				hits, next, err := store.Search(blockstore.Query{MaxStart: 99, MaxDuration: 1, Terms: p.Terms, Limit: 5, ScanLimit: 99}, func(h *blockstore.Hit) (bool, error) {
					return h.ID == p.ID, nil
				})
				require.NoError(t, err)
				require.Nil(t, next)

				data, err := store.Read(p.location)
				if err != nil {
					require.True(t, blockstore.IsLost(err), err)
					lost++
					continue
				}
				require.Equal(t, string(p.Data), string(data))
				require.Len(t, hits, 1)

				found, ok := store.Find(p.ID)
				require.True(t, ok)
				require.Equal(t, p.location, found.Location)
			}
			require.LessOrEqual(t, lost, 3, "%s %d", name, at)
			require.True(t, lost == 0 || reported > 0 && strings.HasSuffix(name, "segment"))
			lostOnce = lostOnce || lost > 0
			require.NoError(t, store.Close())
			if strings.HasSuffix(name, "segment") {
				flipBit(t, fs, "a/"+name, at)
				continue
			}

			store, err = blockstore.Open(blockstore.Options{FS: fs, Dir: "a", SegmentBytes: 1500}, end, nil) // rebuilds the index
			require.NoError(t, err)
			require.NoError(t, store.Close())
		}
	}
	require.True(t, lostOnce)
}

func TestUnknownVersionIsRejected(t *testing.T) {
	for _, version := range []uint32{1, 3} {
		fs, _, end := populatedStore(t)
		f, err := fs.Create("a/0000000000000001.segment", vfs.WriteCategoryUnspecified)
		require.NoError(t, err)
		_, err = f.Write(blockstore.EncodeSegmentHeader(version, 1))
		require.NoError(t, err)
		require.NoError(t, f.Close())

		_, err = blockstore.Open(blockstore.Options{FS: fs, Dir: "a"}, end, nil)
		require.ErrorContains(t, err, fmt.Sprintf("unsupported block store format version %d, expected 2", version))
	}
}

func TestOversizedChunkIsRejected(t *testing.T) {
	store, err := blockstore.Open(blockstore.Options{FS: vfs.NewMem(), Dir: "a"}, blockstore.End{}, nil)
	require.NoError(t, err)
	_, err = store.Write(time.Unix(1, 0), []blockstore.Chunk{{ID: idOf(1), Data: make([]byte, blockstore.MaxChunkBytes+1)}})
	require.ErrorContains(t, err, "has 1073741825 bytes, exceeding the limit of 1073741824")
	require.NoError(t, store.Close())
}
