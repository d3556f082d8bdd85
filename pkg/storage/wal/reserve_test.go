package wal

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPositionsAreNotReusedAfterPowerLoss(t *testing.T) {
	for _, policy := range []SyncPolicy{SyncNone, SyncInterval} {
		d := newMemDisk()
		l := openMemory(t, d, Options{Sync: policy, SyncPeriod: 1 << 60})

		for range 3 {
			mustAppend(t, l, 2, "read but not durable")
		}
		if policy == SyncNone {
			require.Len(t, mustReadAll(t, l, 1), 3)
		}

		after := d.crash(crashMode{keepNone, keepNone, allSectors})

		l = openMemory(t, after, Options{})
		require.Empty(t, mustReadAll(t, l, 1))
		p := mustAppend(t, l, 2, "another")
		require.Greater(t, p, uint64(3))
		require.Equal(t, uint64(1), l.Checkpoints()[0].Records, "skipped positions are not backlog")
		require.NoError(t, l.Release(p))
		require.Zero(t, l.Checkpoints()[0].Records)
		require.NoError(t, l.Close())

		l = openMemory(t, after, Options{})
		require.Equal(t, p+1, mustAppend(t, l, 1, "no gap after a clean shutdown"))
	}
}

func TestReservationIsRenewed(t *testing.T) {
	d := newMemDisk()
	l := openMemory(t, d, Options{Sync: SyncNone})
	l.mu.Lock()
	l.reserved = 2 // nearly exhausted
	l.mu.Unlock()
	d.withLock(func() { d.failSync = 1 })

	_, err := l.Append(t.Context(), 1, nil)
	require.ErrorIs(t, err, errBroken)
	mustAppend(t, l, 1, "begins a segment")

	after := d.crash(crashMode{keepNone, keepNone, allSectors})
	l = openMemory(t, after, Options{})
	require.Greater(t, mustAppend(t, l, 1, ""), uint64(reservation))
}

func TestFailedWriteSyncsEarlierRecords(t *testing.T) {
	d := newMemDisk()
	l := openMemory(t, d, Options{Sync: SyncInterval, SyncPeriod: 1 << 60})
	mustAppend(t, l, 1, "a")
	mustAppend(t, l, 1, "b")
	d.withLock(func() { d.freeBytes = 10 })

	_, err := l.Append(t.Context(), 1, make([]byte, 100))
	require.ErrorIs(t, err, ErrFull)
	require.Len(t, mustReadAll(t, l, 1), 2, "records acknowledged before the failed write must be synced")
	d.withLock(func() { d.freeBytes = -1 })
	require.Equal(t, uint64(3), mustAppend(t, l, 1, "c"))
	l = openMemory(t, d.crash(crashMode{keepNone, keepNone, allSectors}), Options{})
	require.Len(t, mustReadAll(t, l, 1), 2)
	require.Zero(t, l.Stats().LostRecords)
}

func TestPositionGapIsNotLoss(t *testing.T) {
	d := newMemDisk()
	l := openMemory(t, d, Options{Sync: SyncNone})
	mustAppend(t, l, 2, "a")
	mustAppend(t, l, 3, "hit")

	after := d.crash(crashMode{keepAll, keepAll, allSectors}) // unclean shutdown
	l = openMemory(t, after, Options{})
	require.Greater(t, mustAppend(t, l, 1, "after the gap"), uint64(reservation))
	require.NoError(t, l.Close())
	after.flip(segmentName(1), headerBytes+int(recordSize(1))+recordHeaderBytes, 1)
	l = openMemory(t, after, Options{})
	require.Equal(t, uint64(1), l.Stats().LostRecords)
	require.Equal(t, uint64(3), l.Stats().LostWeight)
	require.NoError(t, l.Close())
	after.withLock(func() { delete(after.files, segmentName(1)) })
	l = openMemory(t, after, Options{})
	require.Equal(t, uint64(2), l.Stats().LostRecords)
	require.Equal(t, uint64(5), l.Stats().LostWeight)
}
