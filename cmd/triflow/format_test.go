package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDataOfAnotherFormatIsRejected(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(dir, "lost+found"), 0o700))
	require.NoError(t, checkFormat(dir))
	require.NoError(t, os.Mkdir(filepath.Join(dir, "traces"), 0o700))
	require.NoError(t, checkFormat(dir))

	require.NoError(t, os.Rename(filepath.Join(dir, formatMarker), filepath.Join(dir, "format-1")))
	require.ErrorContains(t, checkFormat(dir), "incompatible version")
}
