package wal

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func isQuarantined(name string) bool { return strings.HasSuffix(name, segmentSuffix+quarantineSuffix) }

// quarantined returns the contents of the quarantined segments by file name.
func (d *memDisk) quarantined() map[string][]byte {
	d.mu.Lock()
	defer d.mu.Unlock()

	all := map[string][]byte{}
	for name, f := range d.files {
		if isQuarantined(name) {
			all[name] = bytes.Clone(f.data)
		}
	}
	return all
}

func (d *memDisk) size() (n int) {
	d.mu.Lock()
	defer d.mu.Unlock()

	for _, f := range d.files {
		n += len(f.data)
	}
	return n
}

// crashDuringAppend opens the log, appends and optionally releases a record, and crashes partway
// through the next append.
func crashDuringAppend(t *testing.T, d *memDisk, releases bool, rng *rand.Rand, w crashMode) *memDisk {
	o := modelOptions
	require.NoError(t, o.normalize())
	l, err := open(d, o)
	require.NoError(t, err)
	last := mustAppend(t, l, 1, "stored")
	if releases {
		require.NoError(t, l.Release(last))
	}
	d.withLock(func() { d.stepsLeft, d.tornBytes = 0, rng.IntN(1400) })

	_, err = l.Append(t.Context(), 1, []byte(strings.Repeat("torn", 350)))
	require.Error(t, err)

	_ = l.Close() // fails after the power loss
	return d.crash(w)
}

func TestCrashLoopDoesNotGrowDirectory(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for name, w := range map[string]crashMode{"process crash": {keepAll, keepAll, allSectors}, "power loss": randomCrash(rng)} {
		t.Run(name, func(t *testing.T) {
			d := newMemDisk()
			for i := range 1000 {
				d = crashDuringAppend(t, d, true, rng, w)
				require.LessOrEqual(t, d.size(), int((2+maxSpares)*modelOptions.SegmentBytes+slotStride*slotCount), "opening %d", i)
				require.Empty(t, d.quarantined(), "opening %d", i)
			}
		})
	}
}

func TestCrashLoopDoesNotFillLog(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	d := newMemDisk()
	for range 100 { // 16 untrimmed segments would fill the log
		d = crashDuringAppend(t, d, false, rng, crashMode{keepAll, keepAll, allSectors})
	}

	l := openMemory(t, d, Options{MaxBytes: modelOptions.MaxBytes})
	require.Len(t, mustReadAll(t, l, 1), 100)
}

func TestQuarantinedSegmentsAreNeverOverwritten(t *testing.T) {
	d := newMemDisk()
	want := map[string]bool{}
	for i := range 40 {
		if i == 20 { // recreate the log so that positions are reused
			d.withLock(func() { maps.DeleteFunc(d.files, func(name string, _ *memFile) bool { return !isQuarantined(name) }) })
		}

		l := openMemory(t, d, Options{})
		first := mustAppend(t, l, 1, fmt.Sprint("hit ", i))
		mustAppend(t, l, 1, "next")
		name := l.segments[len(l.segments)-1].name
		require.NoError(t, l.Close())
		d.flip(name, headerBytes+recordHeaderBytes, 1)
		want[string(d.files[name].data)] = true

		l = openMemory(t, d, Options{})
		require.Equal(t, first+1, mustReadAll(t, l, first)[0].Position)
		require.NoError(t, l.Release(mustAppend(t, l, 1, "last")))
		require.NoError(t, l.Close())
	}

	got := map[string]bool{}
	for _, data := range d.quarantined() {
		got[string(data)] = true
	}
	require.Equal(t, want, got)
}

// The checkpoint written by Close proves that the last record was durable.
func TestCorruptLastRecordIsQuarantined(t *testing.T) {
	d := newMemDisk()
	l := openMemory(t, d, Options{})
	mustAppend(t, l, 1, "hit")
	require.NoError(t, l.Close())
	d.flip(segmentName(1), headerBytes+recordHeaderBytes, 1)
	corrupted := bytes.Clone(d.files[segmentName(1)].data)
	l = openMemory(t, d, Options{})
	require.Equal(t, uint64(1), l.Stats().LostRecords)
	require.NoError(t, l.Release(mustAppend(t, l, 1, "next")))

	for _, data := range d.quarantined() {
		require.Equal(t, corrupted, data)
	}
	require.Len(t, d.quarantined(), 1)
}
