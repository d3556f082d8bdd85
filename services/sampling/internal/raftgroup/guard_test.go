package raftgroup

import (
	"errors"
	"log/slog"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/triflow/triflow/services/sampling/internal/transport"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// openReplica opens a replica on an in-memory disk without starting Raft.
func openReplica(t *testing.T) *Replica {
	t.Helper()

	snapshots := raft.NewInmemSnapshotStore()
	host := Host{
		FS: vfs.NewMem(), SegmentBytes: 4096,
		OpenSnapshots: func(string, hclog.Logger) (raft.SnapshotStore, error) { return snapshots, nil },
	}
	r, err := New(Config{Node: "a", Voters: map[string]string{"a": "a:1"}},
		Deps{Log: slog.New(slog.DiscardHandler), Now: time.Now, Host: host},
		Options{Dir: "data/group", Mux: transport.NewMux(nil, nil, nil)})
	require.NoError(t, err)
	require.NoError(t, r.Open(nil))
	t.Cleanup(func() { require.NoError(t, r.Close()) })
	return r
}

func createSnapshot(t *testing.T, s *replicaState, index, term uint64) raft.SnapshotSink {
	t.Helper()

	store := guardedSnapshotStore{s.snaps, s.guard}
	sink, err := store.Create(raft.SnapshotVersionMax, index, term, raft.Configuration{}, 1, nil)
	require.NoError(t, err)
	return sink
}

func TestRepeatedInstallsFenceAndResetReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := openReplica(t)
		s := r.state.Load()
		require.NoError(t, s.guard.StoreLog(&raft.Log{Index: 1, Term: 1}))
		require.NoError(t, s.guard.SetUint64([]byte("term"), 2))

		for range maxRepeatedInstalls {
			require.NoError(t, s.guard.failure())
			require.NoError(t, createSnapshot(t, s, 7, 2).Close())
		}
		require.ErrorIs(t, s.guard.failure(), ErrSnapshotLoop)
		<-s.guard.failed
		_, err := s.stream.Accept()
		require.ErrorIs(t, err, net.ErrClosed)
		require.ErrorIs(t, s.guard.StoreLog(&raft.Log{Index: 8, Term: 2}), raft.ErrLeadershipLost)

		// Reopening clears the log but preserves the snapshot, term and incarnation.
		require.NoError(t, r.Close())
		require.NoError(t, r.Open(s.guard.failure()))
		reopened := r.state.Load()
		last, err := reopened.guard.LastIndex()
		require.NoError(t, err)
		require.Zero(t, last)
		require.True(t, reopened.hasState())
		term, err := reopened.guard.GetUint64([]byte("term"))
		require.NoError(t, err)
		require.Equal(t, uint64(2), term)
		require.Equal(t, s.self, reopened.self)
		require.NoError(t, reopened.guard.StoreLog(&raft.Log{Index: 8, Term: 2}))
	})
}

func TestOtherInstallsDoNotTripGuard(t *testing.T) {
	for name, install := range map[string]func(t *testing.T, s *replicaState, i uint64) error{
		"new index": func(t *testing.T, s *replicaState, i uint64) error { return createSnapshot(t, s, 7+i, 2).Close() },
		"new term":  func(t *testing.T, s *replicaState, i uint64) error { return createSnapshot(t, s, 7, 2+i).Close() },
		"canceled":  func(t *testing.T, s *replicaState, _ uint64) error { return createSnapshot(t, s, 7, 2).Cancel() },
		"append between installs": func(t *testing.T, s *replicaState, i uint64) error {
			return errors.Join(createSnapshot(t, s, 7, 2).Close(), s.guard.StoreLog(&raft.Log{Index: 8 + i, Term: 2}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := openReplica(t).state.Load()
				for i := range uint64(2 * maxRepeatedInstalls) {
					require.NoError(t, install(t, s, i))
				}
				require.NoError(t, s.guard.failure())
			})
		})
	}
}

func TestWriteAfterCloseIsNotADiskFailure(t *testing.T) {
	g := openReplica(t).state.Load().guard
	require.NoError(t, g.Close())
	require.ErrorIs(t, g.Set([]byte(votedKey), []byte{1}), raft.ErrRaftShutdown)
	require.NoError(t, g.failure())
}
