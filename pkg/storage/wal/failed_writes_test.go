package wal

import (
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// letters returns the first byte of each record.
func letters(t *testing.T, l *Log) string {
	var out strings.Builder
	for _, r := range mustReadAll(t, l, 1) {
		require.Equal(t, strings.Repeat(string(r.Data[:1]), len(r.Data)), string(r.Data), "partial record")
		out.WriteByte(r.Data[0])
	}
	return out.String()
}

// crashAndReopen simulates a crash and opens the resulting log.
func crashAndReopen(t *testing.T, d *memDisk, w crashMode) (*memDisk, *Log) {
	after := d.crash(w)
	l, err := open64KiB(after)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, l.Close()) })
	return after, l
}

// findRecord returns the file and offset of the record that starts with letter.
func findRecord(t *testing.T, l *Log, letter byte) (*memFile, int64) {
	m := model{log: l}
	extents := m.extents()
	for _, r := range mustReadAll(t, l, 1) {
		if r.Data[0] == letter {
			s := extents[r.Position]
			return l.disk.(*memDisk).files[s.name], s.start
		}
	}
	t.Fatalf("record %c not found", letter)
	return nil, 0
}

// When fsync fails (record F), the record is rewritten to a new segment and acknowledged after that
// segment's fsync. The failed file must never be synced again.
func TestSequenceOfDiskFaults(t *testing.T) {
	processCrash := crashMode{keepAll, keepAll, allSectors}
	powerLoss := crashMode{keepNone, keepNone, allSectors}
	d, l := crashAndReopen(t, newMemDisk(), processCrash)
	mustAppend(t, l, 1, strings.Repeat("A", 900))

	// The disk fills up partway through B and is still full on the retry.
	d.withLock(func() { d.freeBytes = 300 })

	_, err := l.Append(t.Context(), 1, []byte(strings.Repeat("B", 900)))
	require.ErrorIs(t, err, ErrFull, "the error must be retryable")
	require.ErrorIs(t, err, syscall.ENOSPC)
	d.withLock(func() { d.freeBytes = -1 })

	for _, r := range []string{strings.Repeat("C", 900), strings.Repeat("D", 40000), strings.Repeat("E", 40000)} {
		mustAppend(t, l, 1, r)
	}

	d, l = crashAndReopen(t, d, processCrash)
	require.Equal(t, "ACDE", letters(t, l))
	require.Zero(t, l.Stats().LostRecords)

	// Corrupt a byte in the middle of C.
	c, at := findRecord(t, l, 'C')
	d.withLock(func() { c.data[at+recordHeaderBytes+450] ^= 1; c.durable[at+recordHeaderBytes+450] ^= 1 })
	files := len(segmentNames(d))
	d, l = crashAndReopen(t, d, processCrash)
	require.Equal(t, "ADE", letters(t, l))
	require.Equal(t, uint64(1), l.Stats().LostRecords)
	require.Equal(t, uint64(1), l.Stats().LostWeight)
	require.Len(t, segmentNames(d), files, "nothing is deleted")

	// Fail one fsync while writing F.
	mustAppend(t, l, 1, "f")

	active := d.files[segmentNames(d)[len(segmentNames(d))-1]]
	d.withLock(func() { d.failSync = 1 })
	mustAppend(t, l, 1, strings.Repeat("F", 100))

	segment := segmentNames(d)[len(segmentNames(d))-1]
	require.NotSame(t, active, d.files[segment], "a new segment")
	require.True(t, active.pending[len(active.pending)-1].lost, "the old file is not synced again")
	mustAppend(t, l, 1, strings.Repeat("G", 100))
	d, l = crashAndReopen(t, d, powerLoss)
	require.Equal(t, "ADEfFG", letters(t, l))

	// Corrupt A's length to 2 GiB.
	a, at := findRecord(t, l, 'A')
	d.withLock(func() { byteOrder.PutUint32(a.data[at+8:], 1<<31-1); byteOrder.PutUint32(a.durable[at+8:], 1<<31-1) })
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)

	d, l = crashAndReopen(t, d, processCrash)
	runtime.ReadMemStats(&after)
	require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(8<<20))
	require.Equal(t, "DEfFG", letters(t, l))
	require.Equal(t, uint64(2), l.Stats().LostRecords, "A and C")

	// Truncate the last segment.
	g, at := findRecord(t, l, 'G')
	d.withLock(func() { g.data = g.data[:at+recordHeaderBytes+93]; g.durable = g.data })
	d, l = crashAndReopen(t, d, processCrash)
	require.Equal(t, "DEfF", letters(t, l))
	require.Equal(t, uint64(1), l.Stats().TornTails)

	// Corrupt segments are quarantined on release, and the log remains usable.
	p := mustAppend(t, l, 1, "H")
	require.NoError(t, l.Release(p))

	quarantined := len(d.quarantined())
	require.Equal(t, l.Stats().Quarantined, uint64(quarantined))
	require.GreaterOrEqual(t, quarantined, 2)
}
