package raftlog_test

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/services/sampling/internal/raftlog"
)

// operations returns a workload that fills segments, truncates both ends of the log and votes.
func operations() []func(*raftlog.Store) error {
	store := func(from uint64, n, size int, term uint64) func(*raftlog.Store) error {
		return func(s *raftlog.Store) error { return s.StoreLogs(entries(from, n, size, term)) }
	}
	remove := func(low, high uint64) func(*raftlog.Store) error {
		return func(s *raftlog.Store) error { return s.DeleteRange(low, high) }
	}
	return []func(*raftlog.Store) error{
		func(s *raftlog.Store) error { return s.SetUint64([]byte("term"), 1) },
		store(1, 3, 300, 1), store(4, 1, 20, 1), store(5, 2, 1400, 1), remove(6, 6), store(6, 4, 100, 2),
		func(s *raftlog.Store) error { return s.Set([]byte("vote"), []byte("b")) },
		store(10, 1, 2500, 2), remove(1, 9), store(11, 1, 5000, 2), store(12, 3, 10, 2), remove(10, 14), store(20, 2, 30, 3),
	}
}

// runOperations runs the workload until an operation fails and returns the contents after each
// success.
func runOperations(t *testing.T, fs vfs.FS) []content {
	t.Helper()

	s, err := raftlog.Open(dir, raftlog.Options{FS: fs, SegmentBytes: 4096})
	if err != nil {
		return nil
	}

	seen := []content{read(t, s)}
	for _, op := range operations() {
		if err := op(s); err != nil {
			require.Error(t, s.StoreLogs(entries(21, 1, 1, 1)), "a failed store must reject further writes")
			break
		}

		seen = append(seen, read(t, s))
	}

	_ = s.Close() // may fail after the simulated power loss
	return seen
}

func TestPowerLossPreservesAcknowledgedWrites(t *testing.T) {
	intact := newFaultyFS()
	all := runOperations(t, intact)
	require.Len(t, all, len(operations())+1)

	rng := rand.New(rand.NewPCG(1, 1))
	for last, size := range intact.sizes {
		stride := 1
		if size > 512 || testing.Short() { // sample the offsets of large writes
			stride = 61 + size/64
		}

		for torn := 0; torn <= size; torn += stride {
			p := newFaultyFS()
			p.crashStep, p.torn = last, torn
			seen := runOperations(t, p)
			for _, kept := range []int{0, 50, 100} {
				after := p.FS.(*vfs.MemFS).CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: kept, RNG: rng})
				s := open(t, after)
				got := read(t, s)
				require.NoError(t, s.Close())
				if len(seen) == 0 {
					require.Equal(t, all[0], got)
					continue
				}

				next := all[min(len(seen), len(all)-1)] // the interrupted operation may have completed
				sameLog := got.last == next.last && len(got.entries) == len(next.entries)
				sameVote := got.term == next.term && got.vote == next.vote
				if !sameLog || !sameVote {
					next = seen[len(seen)-1]
				}
				require.Equal(t, next, got, "step %d torn at byte %d, %d%% of unsynced data preserved", last, torn, kept)
			}
		}
	}
}

func TestReopenAfterIOError(t *testing.T) {
	intact := newFaultyFS()
	all := runOperations(t, intact)
	for fails := range intact.sizes {
		p := newFaultyFS()
		p.failStep = fails
		seen := runOperations(t, p)
		s := open(t, p)
		got := read(t, s)
		require.NoError(t, s.Close())
		require.Contains(t, all[max(len(seen)-1, 0):min(len(seen)+1, len(all))], got, "step %d", fails)
		after := open(t, p.FS.(*vfs.MemFS).CrashClone(vfs.CrashCloneCfg{}))
		require.Equal(t, got, read(t, after), "data visible after Open must be durable")
		require.NoError(t, after.Close())
	}
}

// editFile returns the contents of a file and a function that replaces them.
func editFile(t *testing.T, fs vfs.FS, name string) ([]byte, func([]byte)) {
	t.Helper()

	f, err := fs.Open(fs.PathJoin(dir, name))
	require.NoError(t, err)
	info, err := f.Stat()
	require.NoError(t, err)

	b := make([]byte, info.Size())
	if len(b) > 0 {
		_, err = f.ReadAt(b, 0)
		require.NoError(t, err)
	}
	require.NoError(t, f.Close())
	return b, func(b []byte) {
		f, err := fs.Create(fs.PathJoin(dir, name), vfs.WriteCategoryUnspecified)
		require.NoError(t, err)
		_, err = f.Write(append([]byte(nil), b...))
		require.NoError(t, errors.Join(err, f.Close()))
	}
}

func TestIntegrationBitFlipIsRepairedOrDetected(t *testing.T) {
	fs := vfs.NewMem()
	s := open(t, fs)
	require.NoError(t, s.SetUint64([]byte("term"), 3))
	require.NoError(t, s.StoreLogs(entries(1, 20, 10, 1)))
	require.NoError(t, s.StoreLogs(entries(21, 2, 1700, 1))) // in a second segment
	require.NoError(t, s.DeleteRange(22, 22))
	require.NoError(t, s.StoreLogs(entries(22, 1, 5, 2)))
	want := read(t, s)
	require.NoError(t, s.Close())

	names, err := fs.List(dir)
	require.NoError(t, err)

	found := 0 // flips in segment headers are detected but not repaired
	for _, name := range names {
		b, write := editFile(t, fs, name)
		end := len(bytes.TrimRight(b, "\x00")) + 8
		for bit := 0; bit < len(b)*8; bit++ {
			switch {
			case bit > end*8:
				bit += 600 // sample the trailing zeros
			case bit > 1200*8:
				bit += 12 // sample large payloads
			}
			if bit >= len(b)*8 {
				break
			}

			b[bit/8] ^= 1 << (bit % 8)
			write(b)
			b[bit/8] ^= 1 << (bit % 8)
			s, err := raftlog.Open(dir, raftlog.Options{FS: fs, SegmentBytes: 4096})
			if err != nil {
				require.ErrorIs(t, err, raftlog.ErrCorrupt)
				require.ErrorContains(t, err, name)
				found++
				continue
			}
			require.Equal(t, want, read(t, s), "bit %d of %s", bit, name)
			require.NoError(t, s.Close())
		}
		write(b)
	}
	require.Equal(t, 2*40*8, found)
}

func TestMidLogCorruptionReportsOffset(t *testing.T) {
	fs := vfs.NewMem()
	s := open(t, fs)
	require.NoError(t, s.StoreLogs(entries(1, 1, 100, 1)))
	require.NoError(t, s.StoreLogs(entries(2, 1, 100, 1)))
	require.NoError(t, s.Close())
	b, write := editFile(t, fs, "0000000000000001.log")
	for _, offset := range []int{41, 100} { // in the header and in the payload of the first record
		corrupted := bytes.Clone(b)
		corrupted[offset], corrupted[offset+1] = ^corrupted[offset], ^corrupted[offset+1]
		write(corrupted)

		_, err := raftlog.Open(dir, raftlog.Options{FS: fs, SegmentBytes: 4096})
		require.EqualError(t, err, "open raft log: log/0000000000000001.log at byte 40: corrupt data")
	}

	corrupted := bytes.Clone(b)
	copy(corrupted[250:], make([]byte, 20)) // corruption of the last record looks like a torn write
	require.Empty(t, s.TornTail())
	write(corrupted)

	s = open(t, fs)
	require.Equal(t, "log/0000000000000001.log", s.TornTail())
	last, err := s.LastIndex()
	require.NoError(t, err)
	require.Equal(t, uint64(1), last)
	require.NoError(t, s.Close())
}

func FuzzOpen(f *testing.F) {
	f.Add(uint16(100), []byte{1, 2, 3}, uint16(4096))
	f.Add(uint16(0), []byte{}, uint16(50))
	f.Fuzz(func(t *testing.T, offset uint16, change []byte, size uint16) {
		fs := vfs.NewMem()
		s := open(t, fs)
		require.NoError(t, s.StoreLogs(entries(1, 20, 50, 1)))
		require.NoError(t, s.StoreLogs(entries(21, 20, 50, 1)))
		require.NoError(t, s.Close())

		names, err := fs.List(dir)
		require.NoError(t, err)
		b, write := editFile(t, fs, names[0])
		copy(b[min(int(offset), len(b)):], change)
		write(b[:min(len(b), int(size))])

		s, err = raftlog.Open(dir, raftlog.Options{FS: fs, SegmentBytes: 4096})
		if err != nil {
			return
		}

		last, err := s.LastIndex()
		require.NoError(t, err)
		require.NoError(t, s.StoreLogs(entries(last+1, 3, 50, 2)))
		read(t, s)
		require.NoError(t, s.Close())
	})
}
