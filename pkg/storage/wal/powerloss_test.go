package wal

import (
	"maps"
	"math/rand/v2"
	"slices"
)

const sector = 512

// crashMode determines which unsynced changes survive a crash. As in a journaling file system, a
// prefix of the directory changes survives. Each write survives independently.
type crashMode struct {
	dirChanges func(n int) int       // number of the n directory changes that survive
	prefix     func(n int) int       // number of the n bytes of a write that survive
	sector     func(number int) bool // whether the sector is written
}

// keepAll models a process crash and keepNone the worst-case power loss.
func keepAll(n int) int { return n }

func keepNone(int) int { return 0 }

func allSectors(int) bool { return true }

func randomCrash(rng *rand.Rand) crashMode {
	some := func(n int) int {
		switch rng.IntN(3) {
		case 0:
			return 0
		case 1:
			return n
		}
		return rng.IntN(n + 1)
	}
	return crashMode{dirChanges: some, prefix: some, sector: func(int) bool { return rng.IntN(3) > 0 }}
}

// crash returns the state of the disk after a crash.
func (d *memDisk) crash(mode crashMode) *memDisk {
	d.mu.Lock()
	defer d.mu.Unlock()

	names := maps.Clone(d.synced)
	for _, change := range d.pending[:mode.dirChanges(len(d.pending))] {
		change(names, d.inodes)
	}

	after := newMemDisk()
	for _, name := range slices.Sorted(maps.Keys(names)) {
		after.add(name, names[name].afterCrash(mode))
	}
	return after
}

func (f *memFile) afterCrash(mode crashMode) []byte {
	data := slices.Clone(f.durable)
	for _, c := range f.pending {
		if c.data != nil {
			c.data = c.data[:mode.prefix(len(c.data))]
		} else if mode.prefix(1) == 0 {
			continue
		}

		data = c.apply(data, mode.sector)
	}
	return data
}

// flush makes the pending changes durable, or drops them if the sync fails.
func (f *memFile) flush(fails bool) {
	var rest []change
	for _, c := range f.pending {
		if c.lost = c.lost || fails; c.lost {
			rest = append(rest, c)
			continue
		}

		f.durable = c.apply(f.durable, allSectors)
	}

	f.pending = rest
}

// apply applies the change to the allowed sectors of data.
func (c change) apply(data []byte, allowed func(number int) bool) []byte {
	if c.data == nil {
		if c.at < len(data) {
			return slices.Clone(data[:c.at])
		}
		return append(data, make([]byte, c.at-len(data))...)
	}
	if len(c.data) > 0 && c.at+len(c.data) > len(data) {
		data = append(data, make([]byte, c.at+len(c.data)-len(data))...)
	}

	for from := 0; from < len(c.data); {
		number := (c.at + from) / sector
		to := min((number+1)*sector-c.at, len(c.data))
		if allowed(number) {
			copy(data[c.at+from:], c.data[from:to])
		}

		from = to
	}
	return data
}

func (d *memDisk) clone() *memDisk {
	d.mu.Lock()
	defer d.mu.Unlock()

	clone := newMemDisk()
	clone.pending = slices.Clone(d.pending)
	for _, f := range d.inodes {
		clone.inodes = append(clone.inodes, &memFile{
			disk: clone, number: f.number, data: slices.Clone(f.data), durable: slices.Clone(f.durable), pending: slices.Clone(f.pending),
		})
	}

	for name, f := range d.files {
		clone.files[name] = clone.inodes[f.number]
	}

	for name, f := range d.synced {
		clone.synced[name] = clone.inodes[f.number]
	}
	return clone
}
