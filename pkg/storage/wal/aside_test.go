package wal

import (
	"bytes"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// aside gives what the segments that were set aside hold, by name.
func (d *memory) aside() map[string][]byte {
	d.mu.Lock()
	defer d.mu.Unlock()
	all := map[string][]byte{}
	for name, f := range d.files {
		if isAside(name) {
			all[name] = bytes.Clone(f.data)
		}
	}
	return all
}

// size is what all files take.
func (d *memory) size() (n int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, f := range d.files {
		n += len(f.data)
	}
	return n
}

// die opens the log, stores a record, releases it if told so, and dies in the middle of the next one.
func die(t *testing.T, d *memory, releases bool, rng *rand.Rand, w fate) *memory {
	o := modelOptions
	require.NoError(t, o.complete())
	l, err := open(d, o)
	require.NoError(t, err)
	last := put(t, l, 1, "stored")
	if releases {
		require.NoError(t, l.Release(last))
	}
	d.set(func() { d.left, d.torn = 0, rng.IntN(1400) })
	_, err = l.Append(t.Context(), 1, []byte(strings.Repeat("torn", 350)))
	require.Error(t, err)
	_ = l.Close() // the disk has no power
	return d.cut(w)
}

func TestACrashLoopDoesNotGrowTheFolder(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for name, w := range map[string]fate{"the process dies": {all, all, always}, "the machine does": chance(rng)} {
		t.Run(name, func(t *testing.T) {
			d := newMemory()
			for i := range 1000 {
				d = die(t, d, true, rng, w)
				require.LessOrEqual(t, d.size(), int((2+maxSpares)*modelOptions.SegmentBytes+markStride*markSlots), "opening %d", i)
				require.Empty(t, d.aside(), "opening %d", i)
			}
		})
	}
}

func TestACrashLoopKeepsRoomForWhatNobodyHasReleased(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	d := newMemory()
	for range 100 { // of which 16 whole segments would fill the log
		d = die(t, d, false, rng, fate{all, all, always})
	}
	l := openMemory(t, d, Options{MaxBytes: modelOptions.MaxBytes})
	require.Len(t, rest(t, l, 1), 100)
}

func TestEveryDamageIsKeptForEver(t *testing.T) {
	d := newMemory()
	want := map[string]bool{}
	for i := range 40 {
		if i == 20 { // somebody makes the log anew, so that positions are given again
			d.set(func() { maps.DeleteFunc(d.files, func(name string, _ *memoryFile) bool { return !isAside(name) }) })
		}
		l := openMemory(t, d, Options{})
		first := put(t, l, 1, fmt.Sprint("hit ", i))
		put(t, l, 1, "next")
		name := l.segments[len(l.segments)-1].name
		require.NoError(t, l.Close())
		d.flip(name, headerBytes+recordBytes, 1)
		want[string(d.files[name].data)] = true

		l = openMemory(t, d, Options{})
		require.Equal(t, first+1, rest(t, l, first)[0].Position)
		require.NoError(t, l.Release(put(t, l, 1, "last")))
		require.NoError(t, l.Close())
	}
	got := map[string]bool{}
	for _, data := range d.aside() {
		got[string(data)] = true
	}
	require.Equal(t, want, got)
}

// TestARecordThatWasKnownIsDamagedAndNotTorn has the last record hit: the mark, written at Close, tells that it was there.
func TestARecordThatWasKnownIsDamagedAndNotTorn(t *testing.T) {
	d := newMemory()
	l := openMemory(t, d, Options{})
	put(t, l, 1, "hit")
	require.NoError(t, l.Close())
	d.flip(segmentName(1), headerBytes+recordBytes, 1)
	hit := bytes.Clone(d.files[segmentName(1)].data)
	l = openMemory(t, d, Options{})
	require.Equal(t, uint64(1), l.Stats().LostRecords)
	require.NoError(t, l.Release(put(t, l, 1, "next")))
	for _, data := range d.aside() {
		require.Equal(t, hit, data)
	}
	require.Len(t, d.aside(), 1)
}

func TestMoreDamageThanAllowedIsSaidAndKept(t *testing.T) {
	d := newMemory()
	var told bytes.Buffer
	o := Options{AsideBytes: 10_000, Log: slog.New(slog.NewTextHandler(&told, nil))}
	for i := range 3 {
		l := openMemory(t, d, o)
		for range 12 { // four in a segment
			put(t, l, 1, strings.Repeat("x", 960))
		}
		d.flip(l.segments[0].name, headerBytes+recordBytes, 1)
		rest(t, l, 1)
		require.NoError(t, l.Release(l.Stats().Position))
		require.Equal(t, int64((i+1)*4096), l.Stats().Aside)
		require.Equal(t, i == 2, strings.Contains(told.String(), "take more room than allowed"))
		require.NoError(t, l.Close())
	}
	told.Reset()
	l := openMemory(t, d, o)
	require.Contains(t, told.String(), "bytes=12288 allowed=10000")
	require.Len(t, d.aside(), 3)
	require.Equal(t, int64(12288), l.Stats().Aside)
}
