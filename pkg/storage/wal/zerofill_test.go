package wal

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func TestWritePartsZeroFillsAhead(t *testing.T) {
	d, err := openDir(t.TempDir())
	require.NoError(t, err)
	defer func() { require.NoError(t, d.Close()) }()
	rapid.Check(t, func(rt *rapid.T) {
		size := rapid.Int64Range(1, 3*zeroFillBytes).Draw(rt, "size")
		f, err := d.Create("file", size)
		require.NoError(rt, err)
		defer f.Close()

		want, at := make([]byte, size), int64(0)
		for left := rapid.IntRange(1, 20).Draw(rt, "writes"); left > 0 && at < size; left-- {
			n := min(rapid.Int64Range(1, zeroFillBytes).Draw(rt, "length"), size-at)
			part := bytes.Repeat([]byte{byte(n) | 1}, int(n))
			copy(want[at:], part)
			require.NoError(rt, f.WriteParts([][]byte{part[:n/2], part[n/2:]}, at))
			at += n
		}

		got := make([]byte, size)
		_, err = f.ReadAt(got, 0)
		require.NoError(rt, err)
		if !bytes.Equal(want, got) {
			rt.Fatalf("the file differs after %d bytes", at)
		}

		now, err := f.Size()
		require.NoError(rt, err)
		require.Equal(rt, size, now, "the file must not grow")
	})
}
