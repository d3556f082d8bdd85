package raftgroup

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

func TestLargeSnapshotIsSyncedIncrementally(t *testing.T) {
	store, err := openSnapshots(t.TempDir(), hclog.NewNullLogger())
	require.NoError(t, err)
	sink, err := store.Create(raft.SnapshotVersionMax, 7, 1, raft.Configuration{}, 1, nil)
	require.NoError(t, err)

	want := bytes.Repeat([]byte("decision"), snapshotSyncBytes/4)
	for part := range slices.Chunk(want, 1<<16) {
		_, err = sink.Write(part)
		require.NoError(t, err)
	}
	require.Less(t, sink.(*syncingSink).unsynced, snapshotSyncBytes)
	require.NoError(t, sink.Close())
	_, from, err := store.Open(sink.ID())
	require.NoError(t, err)
	got, err := io.ReadAll(from)
	require.NoError(t, errors.Join(err, from.Close()))
	require.True(t, bytes.Equal(want, got))
}
