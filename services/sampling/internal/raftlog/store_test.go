package raftlog_test

import (
	"errors"
	"fmt"
	"hash/crc32"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/services/sampling/internal/raftlog"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const dir = "log"

func open(t require.TestingT, fs vfs.FS) *raftlog.Store {
	s, err := raftlog.Open(dir, raftlog.Options{FS: fs, SegmentBytes: 4096})
	require.NoError(t, err)
	return s
}

func entries(from uint64, n, size int, term uint64) []*raft.Log {
	list := make([]*raft.Log, n)
	for i := range list {
		e := &raft.Log{Index: from + uint64(i), Term: term, Type: raft.LogType(i % 3), Data: make([]byte, size), Extensions: []byte{}}
		for offset := range e.Data {
			e.Data[offset] = byte(int(e.Index) + offset + int(term))
		}
		if i%2 == 1 {
			e.Extensions, e.AppendedAt = []byte("more"), time.Unix(int64(term), int64(i))
		}

		list[i] = e
	}
	return list
}

// content is the observable state of a store.
type content struct {
	first, last uint64
	entries     []string // summaries, for readable diffs
	term        uint64
	vote        string
}

type store interface {
	raft.LogStore
	raft.StableStore
}

func read(t require.TestingT, s store) content {
	var c content
	var err error
	c.first, err = s.FirstIndex()
	require.NoError(t, err)
	c.last, err = s.LastIndex()
	require.NoError(t, err)

	for i := c.first; i <= c.last && i > 0; i++ {
		var e raft.Log
		require.NoError(t, s.GetLog(i, &e))
		c.entries = append(c.entries, fmt.Sprintf("%d %d %d %v %d %08x %s", e.Index, e.Term, e.Type, e.AppendedAt, len(e.Data), crc32.ChecksumIEEE(e.Data), e.Extensions))
	}
	var e raft.Log
	require.ErrorIs(t, s.GetLog(c.last+1, &e), raft.ErrLogNotFound)
	if c.first > 0 {
		require.ErrorIs(t, s.GetLog(c.first-1, &e), raft.ErrLogNotFound)
	}
	if c.term, err = s.GetUint64([]byte("term")); err != nil {
		require.EqualError(t, err, "not found")
	}

	vote, err := s.Get([]byte("vote"))
	if err != nil {
		require.EqualError(t, err, "not found")
	}

	c.vote = string(vote)
	return c
}

func TestStoreMatchesInmemStore(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		fs := vfs.NewCrashableMem()
		s, reference := open(t, fs), raft.NewInmemStore()
		defer func() { require.NoError(t, s.Close()) }()

		both := func(fn func(store) error,
		) {
			require.NoError(t, fn(s))
			require.NoError(t, fn(reference))
		}
		for term := range rapid.Uint64Range(1, 40).Draw(t, "steps") {
			first, _ := reference.FirstIndex()
			last, _ := reference.LastIndex()
			switch rapid.IntRange(0, 9).Draw(t, "kind") {
			case 0:
				both(func(s store) error {
					return errors.Join(s.SetUint64([]byte("term"), term), s.Set([]byte("vote"), fmt.Append(nil, "node-", term)))
				})
			case 1:
				if last == 0 {
					continue // InmemStore mishandles deletion from an empty log
				}

				to := rapid.Uint64Range(first, last).Draw(t, "to")
				both(func(s store) error {
					return s.DeleteRange(first, to)
				})
			case 2:
				from := rapid.Uint64Range(max(first, 1), last+1).Draw(t, "from")
				if from <= last {
					both(func(s store) error {
						return s.DeleteRange(from, last)
					})
				}
			case 3:
				require.NoError(t, s.Close())
				s = open(t, fs)
			case 4:
				crashed := fs.CrashClone(vfs.CrashCloneCfg{})
				require.NoError(t, s.Close())

				fs = crashed
				s = open(t, fs)
			default:
				if last == 0 {
					last = rapid.Uint64Range(0, 9).Draw(t, "gap") // as after a snapshot
				}

				list := entries(last+1, rapid.IntRange(1, 20).Draw(t, "entries"), rapid.SampledFrom([]int{0, 1, 40, 600}).Draw(t, "size"), term)
				both(func(s store) error {
					return s.StoreLogs(list)
				})
			}

			want, got := read(t, reference), read(t, s)
			require.Equal(t, want, got)
		}
	})
}

func TestInvalidWriteChangesNothing(t *testing.T) {
	s := open(t, vfs.NewMem())
	defer func() { require.NoError(t, s.Close()) }()
	require.NoError(t, s.StoreLogs(entries(5, 10, 3, 1)))
	before := read(t, s)
	require.EqualError(t, s.StoreLogs(entries(14, 2, 3, 1)), "store entry 14: expected index 15")
	require.EqualError(t, s.StoreLogs([]*raft.Log{{Index: 15}, {Index: 17}}), "store entry 17: expected index 16")
	require.EqualError(t, s.DeleteRange(6, 7), "delete entries 6 to 7: not a prefix or suffix of 5 to 14")
	require.ErrorContains(t, s.Set([]byte("vote"), make([]byte, 4096)), "more than 4068 bytes")
	require.Equal(t, before, read(t, s))
	require.NoError(t, s.StoreLogs(entries(15, 1, 3, 1)))
}

func TestGapDiscardsEarlierEntries(t *testing.T) {
	fs := vfs.NewMem()
	s := open(t, fs)
	require.NoError(t, s.StoreLogs(entries(1, 10, 3, 1)))
	require.NoError(t, s.StoreLogs(entries(20, 2, 3, 1)))
	after := read(t, s)
	require.Equal(t, uint64(20), after.first)
	require.NoError(t, s.Close())
	s = open(t, fs)
	require.Equal(t, after, read(t, s))
	require.NoError(t, s.Close())
}

func TestSegmentsAreRecycled(t *testing.T) {
	fs := vfs.NewMem()
	s := open(t, fs)
	defer func() { require.NoError(t, s.Close()) }()

	for offset := uint64(1); offset < 1000; offset += 10 {
		require.NoError(t, s.StoreLogs(entries(offset, 10, 100, 1)))
		if offset > 20 {
			require.NoError(t, s.DeleteRange(1, offset-20))
		}
	}

	names, err := fs.List(dir)
	require.NoError(t, err)
	require.LessOrEqual(t, len(names), 6, "%v", names) // lock, state, a spare, and three segments at most
}

func TestDirectoryLockAndClose(t *testing.T) {
	fs := vfs.NewMem()
	s := open(t, fs)
	_, err := raftlog.Open(dir, raftlog.Options{FS: fs})
	require.ErrorContains(t, err, "lock raft log")
	require.NoError(t, s.Close())
	require.NoError(t, s.Close())
	require.EqualError(t, s.StoreLogs(entries(1, 1, 1, 1)), "raft log is closed")
}
