package journal

import (
	"bytes"
	"io"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"
)

func testOptions(t *testing.T) Options {
	return Options{FS: vfs.NewMem(), Retention: 3 * time.Minute, MaxBytes: 1 << 20, OnCorruption: func(err error) { t.Error(err) }}
}

func mustOpen(t *testing.T, opts Options, extents []Extent) *Journal {
	j, err := Open(opts, extents, time.Unix(0, 0))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, j.Close()) })
	return j
}

func mustSync(t *testing.T, j *Journal) []Extent {
	extents, err := j.Sync()
	require.NoError(t, err)
	return extents
}

func TestOpenDiscardsWritesBeyondTheExtents(t *testing.T) {
	opts := testOptions(t)
	j := mustOpen(t, opts, nil)
	j.Put(1, []byte("committed"), 7)
	extents := mustSync(t, j)
	j.Put(1, []byte("uncommitted"))
	j.Put(2, []byte("uncommitted"), 7)
	require.Equal(t, "uncommitted", string(j.Get(1)))
	mustSync(t, j)

	j = mustOpen(t, opts, extents)
	require.Equal(t, "committed", string(j.Get(1)))
	require.Nil(t, j.Get(2))
	require.Equal(t, []uint64{1}, j.AppendTagged(nil, 7))
}

func TestValuesExpire(t *testing.T) {
	for name, c := range map[string]struct{ seconds, sizeBytes int64 }{"by age": {60, 1}, "by size": {0, 1 << 18}} {
		opts := testOptions(t)
		j := mustOpen(t, opts, nil)
		for i := range int64(segmentCount) {
			j.Put(uint64(i), make([]byte, c.sizeBytes))
			mustSync(t, j)
			require.NotNil(t, j.Get(0), name)
			_, err := j.Rotate(time.Unix((i+1)*c.seconds, 0))
			require.NoError(t, err)
		}
		require.Nil(t, j.Get(0), name)
		require.NotNil(t, j.Get(1), name)
		require.NoError(t, j.Prune())

		files, err := opts.FS.List("")
		require.NoError(t, err)
		require.Len(t, files, segmentCount)
	}
}

func TestCorruptValuesAreReported(t *testing.T) {
	opts, reports := testOptions(t), 0
	opts.OnCorruption = func(error) { reports++ }
	j := mustOpen(t, opts, nil)
	j.Put(1, []byte("intact"))
	j.Put(2, []byte("damaged"))
	extents := mustSync(t, j)
	_, err := j.segments[0].file.WriteAt([]byte{0}, extents[0].SizeBytes-1)
	require.NoError(t, err)

	for _, j := range []*Journal{j, mustOpen(t, opts, extents)} {
		require.Equal(t, "intact", string(j.Get(1)))
		require.Nil(t, j.Get(2))
	}
	require.Equal(t, 2, reports)
}

func TestEraseOverwritesOnlyMatchingValues(t *testing.T) {
	opts := testOptions(t)
	j := mustOpen(t, opts, nil)
	j.Put(1, []byte("secret, replaced"))
	j.Put(2, []byte("kept"), 7)
	j.Put(1, []byte("secret"), 7)
	extents := mustSync(t, j)

	j.Put(3, []byte("secret, never committed"))
	mustSync(t, j)

	j = mustOpen(t, opts, extents)
	generation := j.Generation()
	require.NoError(t, j.Erase(func(value []byte) bool { return bytes.HasPrefix(value, []byte("secret")) }))
	require.Greater(t, j.Generation(), generation, "the caller must write its symbols again")

	file, err := opts.FS.Open(segmentName(1))
	require.NoError(t, err)

	defer file.Close()

	content, err := io.ReadAll(file)
	require.NoError(t, err)
	require.NotContains(t, string(content), "secret")

	for _, j := range []*Journal{j, mustOpen(t, opts, extents)} {
		require.Nil(t, j.Get(1))
		require.Equal(t, "kept", string(j.Get(2)))
	}
}
