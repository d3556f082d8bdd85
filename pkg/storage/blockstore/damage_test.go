package blockstore_test

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/storage/blockstore"
)

// shelf is an archive of several segments, each with several blocks of 3 pieces.
func shelf(t *testing.T) (*vfs.MemFS, []kept, blockstore.End) {
	fs := vfs.NewMem()
	a, err := blockstore.Open(blockstore.Options{FS: fs, Dir: "a", SegmentBytes: 1000, BlockBytes: 150}, blockstore.End{}, nil)
	require.NoError(t, err)
	var all []kept
	var end blockstore.End
	for i := range 10 {
		var batch []blockstore.Piece
		for j := range 3 {
			n := byte(3*i + j + 1)
			batch = append(batch, blockstore.Piece{
				ID: idOf(n), Start: int64(n), Terms: []uint64{termOf(uint64(n))}, Data: []byte(strings.Repeat(fmt.Sprint(n, " "), 30)),
			})
		}
		d, err := a.Write(time.Unix(1, 0), batch)
		require.NoError(t, err)
		a.Keep(d)
		end = d.End
		for j := range batch {
			all = append(all, kept{batch[j], d.Places[j]})
		}
	}
	require.NoError(t, a.Close())
	return fs, all, end
}

// flip turns a bit of a byte around.
func flip(t *testing.T, fs vfs.FS, name string, at int64) {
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

func TestAFlippedBitCostsNoMoreThanItsBlockAndIsReported(t *testing.T) {
	fs, all, end := shelf(t)
	names, err := fs.List("a")
	require.NoError(t, err)
	require.Greater(t, len(names), 4)
	lostOnce := false
	for _, name := range names {
		info, err := fs.Stat("a/" + name)
		require.NoError(t, err)
		// The pages of an index are mostly empty: some of them will do, and the sheets behind.
		for at := int64(0); at < info.Size(); at += 1 + at/200 {
			if at > 2500 {
				at = max(at, info.Size()-40)
			}
			flip(t, fs, "a/"+name, at)
			reported := 0
			a, err := blockstore.Open(blockstore.Options{FS: fs, Dir: "a", SegmentBytes: 1500, Damaged: func(*blockstore.Damage) { reported++ }}, end, nil)
			require.NoError(t, err)
			lost := 0
			for _, p := range all {
				hits, next, err := a.Search(blockstore.Query{MaxStart: 99, MaxDuration: 1, Terms: p.Terms, Limit: 5, Effort: 99}, func(h *blockstore.Hit) (bool, error) {
					return h.ID == p.ID, nil
				})
				require.NoError(t, err)
				require.Nil(t, next)
				data, err := a.Read(p.place)
				if err != nil {
					require.True(t, blockstore.Lost(err), err)
					lost++
					continue
				}
				require.Equal(t, string(p.Data), string(data))
				require.Len(t, hits, 1)
				found, ok := a.Find(p.ID)
				require.True(t, ok)
				require.Equal(t, p.place, found.Place)
			}
			require.LessOrEqual(t, lost, 3, "%s %d", name, at)
			require.True(t, lost == 0 || reported > 0 && strings.HasSuffix(name, "segment"))
			lostOnce = lostOnce || lost > 0
			require.NoError(t, a.Close())
			if strings.HasSuffix(name, "segment") {
				flip(t, fs, "a/"+name, at)
				continue
			}
			a, err = blockstore.Open(blockstore.Options{FS: fs, Dir: "a", SegmentBytes: 1500}, end, nil) // makes the index again
			require.NoError(t, err)
			require.NoError(t, a.Close())
		}
	}
	require.True(t, lostOnce)
}

func TestWhatANewerProgramWroteIsRefused(t *testing.T) {
	fs, _, end := shelf(t)
	f, err := fs.Create("a/0000000000000001.segment", vfs.WriteCategoryUnspecified)
	require.NoError(t, err)
	_, err = f.Write(blockstore.HeaderOfVersion(3, 1))
	require.NoError(t, err)
	require.NoError(t, f.Close())
	_, err = blockstore.Open(blockstore.Options{FS: fs, Dir: "a"}, end, nil)
	require.ErrorContains(t, err, "it has version 3, want at most 2")
}

// TestAnArchiveOfVersion1IsReadAndGoneOnWith opens what shelf wrote when blocks had filters.
func TestAnArchiveOfVersion1IsReadAndGoneOnWith(t *testing.T) {
	fs, end := vfs.NewMem(), blockstore.End{Segment: 3, Offset: 832}
	require.NoError(t, fs.MkdirAll("a", 0o755))
	old, err := os.ReadDir("testdata/version-1")
	require.NoError(t, err)
	for _, file := range old {
		b, err := os.ReadFile("testdata/version-1/" + file.Name())
		require.NoError(t, err)
		f, err := fs.Create("a/"+file.Name(), vfs.WriteCategoryUnspecified)
		require.NoError(t, err)
		_, err = f.Write(b)
		require.NoError(t, errors.Join(err, f.Close()))
	}
	_, all, _ := shelf(t)
	for range 3 {
		a, err := blockstore.Open(blockstore.Options{FS: fs, Dir: "a", SegmentBytes: 1500, BlockBytes: 1, Damaged: func(d *blockstore.Damage) { t.Error(d) }}, end, nil)
		require.NoError(t, err)
		asked := 0
		for _, p := range all {
			hits, _, err := a.Search(blockstore.Query{MaxStart: 99, MaxDuration: 1, Terms: p.Terms, Limit: 5, Effort: 99}, func(h *blockstore.Hit) (bool, error) {
				asked++
				data, err := h.Data()
				return string(data) == string(p.Data), err
			})
			require.NoError(t, err)
			require.Len(t, hits, 1)
			found, ok := a.Find(p.ID)
			require.True(t, ok)
			require.Equal(t, hits[0].Place, found.Place)
		}
		require.Less(t, asked, 5*len(all), "no more than a block or two for each")
		more := blockstore.Piece{ID: idOf(byte(len(all) + 1)), Start: 50, Terms: []uint64{termOf(uint64(100 + len(all)))}, Data: []byte("more")}
		d, err := a.Write(time.Unix(1, 0), []blockstore.Piece{more})
		require.NoError(t, err)
		a.Keep(d)
		end, all = d.End, append(all, kept{more, d.Places[0]})
		require.NoError(t, a.Close())
	}
	require.Equal(t, uint64(4), end.Segment, "the last of version 1 is not written to")
}

func TestAPieceThatIsTooLargeIsRefused(t *testing.T) {
	a, err := blockstore.Open(blockstore.Options{FS: vfs.NewMem(), Dir: "a"}, blockstore.End{}, nil)
	require.NoError(t, err)
	_, err = a.Write(time.Unix(1, 0), []blockstore.Piece{{ID: idOf(1), Data: make([]byte, blockstore.MaxData+1)}})
	require.ErrorContains(t, err, "has 1073741825 bytes, want at most 1073741824")
	require.NoError(t, a.Close())
}
