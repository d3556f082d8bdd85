package raftgroup

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

func TestSoleVoterNeedsSnapshotThatCoversTheLog(t *testing.T) {
	for _, file := range []string{"meta.json", "state.bin"} {
		r := &Replica{dir: t.TempDir()}
		snaps, err := openSnapshots(r.dir, hclog.NewNullLogger())
		require.NoError(t, err)
		var newest string
		for _, index := range []uint64{10, 20} {
			sink, err := snaps.Create(raft.SnapshotVersionMax, index, 1, raft.Configuration{}, 1, nil)
			require.NoError(t, err)
			_, err = sink.Write([]byte("state"))
			require.NoError(t, err)
			require.NoError(t, sink.Close())
			newest = sink.ID()
		}

		verify := func(firstIndex uint64) error {
			log := raft.NewInmemStore()
			require.NoError(t, log.StoreLog(&raft.Log{Index: firstIndex}))
			return r.verifySnapshots(snaps, log)
		}
		require.NoError(t, verify(21))
		require.NoError(t, os.Truncate(filepath.Join(r.dir, "snapshots", newest, file), 2))
		require.NoError(t, verify(11), "the older snapshot is sufficient")
		require.ErrorContains(t, verify(12), "no readable snapshot")
	}
}
