package raftgroup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// snapshotSyncBytes bounds unsynced snapshot data, which would delay log writes on the same disk.
const snapshotSyncBytes = 4 << 20

// syncingSnapshotStore is a raft.FileSnapshotStore that syncs snapshots incrementally.
type syncingSnapshotStore struct {
	raft.SnapshotStore
	dir string
}

func openSnapshots(dir string, log hclog.Logger) (raft.SnapshotStore, error) {
	s, err := raft.NewFileSnapshotStoreWithLogger(filepath.Clean(dir), snapshotsKept, log)
	return syncingSnapshotStore{s, filepath.Clean(dir)}, err
}

// Create implements raft.SnapshotStore.
func (s syncingSnapshotStore) Create(version raft.SnapshotVersion, index, term uint64, members raft.Configuration, membersIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.SnapshotStore.Create(version, index, term, members, membersIndex, trans)
	if err != nil {
		return nil, err
	}

	file, err := os.Open(filepath.Join(s.dir, "snapshots", sink.ID()+".tmp", "state.bin")) // path used by raft.FileSnapshotStore
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open snapshot to sync it: %w", err), sink.Cancel())
	}
	return &syncingSink{SnapshotSink: sink, file: file}, nil
}

type syncingSink struct {
	raft.SnapshotSink
	file     *os.File
	unsynced int
}

// Write implements raft.SnapshotSink.
func (s *syncingSink) Write(b []byte) (int, error) {
	n, err := s.SnapshotSink.Write(b)
	if s.unsynced += n; err == nil && s.unsynced >= snapshotSyncBytes {
		s.unsynced, err = 0, s.file.Sync()
	}
	return n, err
}

// Close implements raft.SnapshotSink.
func (s *syncingSink) Close() error { return s.finish(s.SnapshotSink.Close) }

// Cancel implements raft.SnapshotSink.
func (s *syncingSink) Cancel() error { return s.finish(s.SnapshotSink.Cancel) }

// finish may be called more than once.
func (s *syncingSink) finish(closeSink func() error) error {
	_ = s.file.Close()
	return closeSink()
}
