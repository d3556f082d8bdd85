package sharedclock

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestReaderFollowsWriter(t *testing.T) {
	path := filepath.Join(t.TempDir(), "clock")

	writer, err := Open(path)
	require.NoError(t, err)
	writer.Set(time.Date(2020, 6, 1, 0, 0, 0, 0, time.UTC))

	reader, err := Open(path)
	require.NoError(t, err)
	require.Equal(t, 2020, reader.Now().Year())

	writer.Set(time.Date(2021, 6, 1, 0, 0, 0, 0, time.UTC))
	require.Equal(t, 2021, reader.Now().Year())
}
