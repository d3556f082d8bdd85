package wal

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// openMemory opens a log with 4 KiB segments on d.
func openMemory(t *testing.T, d *memDisk, o Options) *Log {
	t.Helper()

	o.SegmentBytes = 4096
	require.NoError(t, o.normalize())
	l, err := open(d, o)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, l.Close()) })
	return l
}

func (d *memDisk) withLock(do func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	do()
}

// flip inverts size bytes of a file.
func (d *memDisk) flip(name string, at, size int) {
	d.withLock(func() {
		for i := range size {
			d.files[name].data[at+i] ^= 0xff
		}
	})
}

func TestFailedSyncRotatesWithoutLoss(t *testing.T) {
	d := newMemDisk()
	var logs bytes.Buffer
	l := openMemory(t, d, Options{Log: slog.New(slog.NewTextHandler(&logs, nil))})
	mustAppend(t, l, 1, "before")
	d.withLock(func() { d.failSync = 1 })
	require.Equal(t, uint64(2), mustAppend(t, l, 1, "during"))
	mustAppend(t, l, 1, "after")
	require.Equal(t, uint64(1), l.Stats().SyncFailures)
	require.Contains(t, logs.String(), "abandoned WAL segment")
	require.Contains(t, logs.String(), errBroken.Error())

	first := d.files[segmentName(1)]
	written := bytes.Clone(first.data)

	for range 20 {
		mustAppend(t, l, 1, strings.Repeat("x", 900))
	}
	require.Equal(t, written, first.data, "the segment was modified after its sync failed")

	records := mustReadAll(t, l, 1)
	require.Len(t, records, 23)
	require.Equal(t, "during", string(records[1].Data))
	require.NoError(t, l.Release(10))

	for _, f := range d.files {
		require.NotSame(t, first, f, "the segment must not become a spare")
	}
	require.Zero(t, l.Stats().Quarantined, "the segment has no lost records")
}

// The disk may still complete the failed write later, which would corrupt a recycled file.
func TestFailedSegmentIsNotRecycledAfterRestart(t *testing.T) {
	d := newMemDisk()
	l := openMemory(t, d, Options{})
	mustAppend(t, l, 1, "before")

	first := d.files[segmentName(1)]
	d.withLock(func() { d.failSync = 1 })
	mustAppend(t, l, 1, "during")
	require.NoError(t, l.Close())
	l = openMemory(t, d, Options{})
	require.NoError(t, l.Release(mustAppend(t, l, 1, "after")))

	for name, f := range d.files {
		require.NotSame(t, first, f, name)
	}
}

func TestAppendFailsUntilDiskRecovers(t *testing.T) {
	d := newMemDisk()
	l := openMemory(t, d, Options{})
	mustAppend(t, l, 1, "a")
	d.withLock(func() { d.failSync = 1 << 20 })

	for range 3 {
		_, err := l.Append(t.Context(), 1, []byte("rejected"))
		require.ErrorIs(t, err, errBroken)
	}
	d.withLock(func() { d.failSync = 0 })
	require.Equal(t, uint64(2), mustAppend(t, l, 1, "b"))
	records := mustReadAll(t, l, 1)
	require.Len(t, records, 2)
	require.Equal(t, "b", string(records[1].Data))
}

func TestFullDiskReturnsErrFull(t *testing.T) {
	d := newMemDisk()
	l := openMemory(t, d, Options{})
	data := strings.Repeat("x", 3000)
	mustAppend(t, l, 1, data)
	d.withLock(func() { d.full = true })

	_, err := l.Append(t.Context(), 1, []byte(data))
	require.ErrorIs(t, err, ErrFull)
	require.ErrorIs(t, err, syscall.ENOSPC)
	mustAppend(t, l, 1, "a small record still fits")
	d.withLock(func() { d.full = false })
	require.Equal(t, uint64(3), mustAppend(t, l, 1, data))
}

func TestCorruptionIsCountedAndQuarantined(t *testing.T) {
	d := newMemDisk()
	l := openMemory(t, d, Options{})

	for range 12 { // four per segment
		mustAppend(t, l, 5, strings.Repeat("x", 960))
	}
	require.NoError(t, l.Close())
	d.flip(segmentName(1), headerBytes+1000, 1500) // records 2 and 3
	d.flip(segmentName(5), headerBytes+3000, 10)   // header of record 8, the last in its segment

	l = openMemory(t, d, Options{})
	s := l.Stats()
	require.Equal(t, uint64(3), s.LostRecords)
	require.Equal(t, uint64(15), s.LostWeight)
	require.Equal(t, uint64(2), s.Corruptions)
	require.Zero(t, s.TornTails)
	var positions []uint64
	for range 2 { // rereading must not count the same corruption again
		positions = nil
		for _, r := range mustReadAll(t, l, 1) {
			positions = append(positions, r.Position)
			require.Equal(t, 5*r.Position, r.Total)
		}
	}
	require.Equal(t, []uint64{1, 4, 5, 6, 7, 9, 10, 11, 12}, positions)
	require.Equal(t, uint64(2), l.Stats().Corruptions)
	require.Equal(t, uint64(13), mustAppend(t, l, 5, ""))

	require.NoError(t, l.Release(12))
	require.Equal(t, uint64(2), l.Stats().Quarantined)
	require.Len(t, d.quarantined(), 2)
}

func TestMissingSegmentIsCounted(t *testing.T) {
	d := newMemDisk()
	l := openMemory(t, d, Options{})

	for range 12 { // four per segment
		mustAppend(t, l, 3, strings.Repeat("x", 960))
	}
	require.NoError(t, l.Close())
	d.withLock(func() { delete(d.files, segmentName(5)) })
	l = openMemory(t, d, Options{})
	require.Len(t, mustReadAll(t, l, 1), 8)
	require.Equal(t, uint64(4), l.Stats().LostRecords)
	require.Equal(t, uint64(12), l.Stats().LostWeight)
	require.Equal(t, uint64(13), mustAppend(t, l, 1, ""))
}

func TestUnreadableSegmentIsRetained(t *testing.T) {
	d := newMemDisk()
	l := openMemory(t, d, Options{})

	for range 3 { // one per segment
		mustAppend(t, l, 2, strings.Repeat("x", 3000))
	}
	require.NoError(t, l.Close())
	d.flip(segmentName(1), headerBytes, recordHeaderBytes)

	for range 2 {
		l = openMemory(t, d, Options{})
		require.Equal(t, uint64(1), l.Stats().LostRecords)
		require.Equal(t, uint64(2), l.Stats().LostWeight)
		require.Zero(t, l.Released())
		require.Contains(t, d.files, segmentName(1))
		require.NoError(t, l.Close())
	}
}

func TestReaderSkipsCorruptionAfterOpen(t *testing.T) {
	d := newMemDisk()
	l := openMemory(t, d, Options{})

	for _, data := range []string{"a", "b", "c"} {
		mustAppend(t, l, 1, data)
	}
	d.flip(segmentName(1), headerBytes+int(recordSize(1))+recordHeaderBytes, 1) // the payload of b

	records := mustReadAll(t, l, 1)
	require.Len(t, records, 2)
	require.Equal(t, uint64(3), records[1].Position)
	require.Equal(t, uint64(1), l.Stats().Corruptions)
}

func TestCheckpointSurvivesLossOfEitherSlot(t *testing.T) {
	for slot := range slotCount {
		d := newMemDisk()
		l := openMemory(t, d, Options{})

		for range 3 {
			mustAppend(t, l, 1, "x")
		}
		require.NoError(t, l.Release(1))
		require.NoError(t, l.Release(2))
		require.NoError(t, l.Close())
		d.flip(checkpointFileName, slot*slotStride+20, 1)
		l = openMemory(t, d, Options{})
		require.Contains(t, []uint64{1, 2}, l.Released())
		require.Len(t, mustReadAll(t, l, 1), 3)
		require.NoError(t, l.Close())
	}
}

func TestPositionsContinueAfterAllSegmentsAreLost(t *testing.T) {
	d := newMemDisk()
	l := openMemory(t, d, Options{})

	for range 3 {
		mustAppend(t, l, 7, "x")
	}
	require.NoError(t, l.Close())
	d.withLock(func() { delete(d.files, segmentName(1)) })
	l = openMemory(t, d, Options{})
	require.Equal(t, uint64(4), mustAppend(t, l, 1, "y"))
	require.Equal(t, []Record{{4, 1, 22, []byte("y")}}, mustReadAll(t, l, 1))
}

func TestFailedIntervalSyncAbandonsSegment(t *testing.T) {
	d := newMemDisk()
	l := openMemory(t, d, Options{Sync: SyncInterval, SyncPeriod: 1 << 60})
	mustAppend(t, l, 1, strings.Repeat("x", 3000))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	_, err := l.Reader(1).Next(ctx)
	require.ErrorIs(t, err, context.Canceled, "the record is not durable yet")
	d.withLock(func() { d.failSync = 1 })
	mustAppend(t, l, 1, strings.Repeat("x", 3000)) // rotation syncs the first segment
	require.Equal(t, uint64(1), l.Stats().SyncFailures)
	require.Len(t, mustReadAll(t, l, 1), 1)
}
