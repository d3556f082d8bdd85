package embedded

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	"github.com/triflow/triflow/services/logs/internal/logstore"
	"github.com/triflow/triflow/services/logs/internal/logstore/storetest"
)

func TestCorruptBlockIsIsolatedAndLogged(t *testing.T) {
	fs := vfs.NewMem()
	var logged strings.Builder
	o := Options{SegmentBytes: 1 << 20, BlockBytes: 10, Log: slog.New(slog.NewTextHandler(&logged, nil))}
	s := openStore(t, fs, "logs", o)

	for i := range 20 {
		storetest.Commit(t, s, storetest.Entry{Service: "cart", Body: fmt.Sprint(i, " ", strings.Repeat("x", 200))})
	}

	full, err := s.Search(context.Background(), logstore.Query{Limit: 100, ScanLimit: 1000})
	require.NoError(t, err)
	require.Len(t, full.Logs, 20)
	require.NoError(t, s.Close())

	dir := fs.PathJoin(s.path(currentDir), recordsDir)
	names, err := fs.List(dir)
	require.NoError(t, err)
	f, err := fs.OpenReadWrite(fs.PathJoin(dir, names[0]), vfs.WriteCategoryUnspecified)
	require.NoError(t, err)
	info, err := f.Stat()
	require.NoError(t, err)
	_, err = f.WriteAt(make([]byte, 30), info.Size()/2+300)
	require.NoError(t, err)
	require.NoError(t, f.Close())

	s = openStore(t, fs, "logs", o)
	defer s.Close()

	remaining, err := s.Search(context.Background(), logstore.Query{Limit: 100, ScanLimit: 1000})
	require.NoError(t, err)
	require.Len(t, remaining.Logs, 19)
	require.Contains(t, logged.String(), "stored log records cannot be read")

	lost := 0
	for _, l := range full.Logs {
		r, err := id.ParseTrace(l.GetId())
		require.NoError(t, err)
		if _, err = s.Record(context.Background(), r); err != nil {
			require.True(t, blockstore.IsLost(err) || errors.Is(err, logstore.ErrNotFound), err)
			lost++
		}
	}
	require.Equal(t, 1, lost)
	storetest.Commit(t, s, storetest.Entry{Body: "next"})
	remaining, err = s.Search(context.Background(), logstore.Query{Limit: 100, ScanLimit: 1000})
	require.NoError(t, err)
	require.Len(t, remaining.Logs, 20)
}
