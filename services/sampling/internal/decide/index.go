package decide

import (
	"encoding/binary"
	"math/bits"

	"github.com/triflow/triflow/pkg/id"
)

const (
	shardBits = 8
	// A shard grows by 50% at a load factor of 3/4, which leaves it half full.
	minBuckets = 8
)

// index maps trace IDs to decisions. It uses linear probing with cells ordered by hash (Amble and
// Knuth, "Ordered hash tables", 1974), so misses end early and resizing is a sequential copy.
// Sharding keeps each resize short.
type index struct {
	seed   uint64 // protects against hash flooding; not replicated
	shards [1 << shardBits]shard
}

// shard has one cell per bucket plus overflow cells at the end. The last cell is always empty.
type shard struct {
	cells   []cell
	buckets uint32
	used    uint32
}

// cell packs an odd 32-bit hash above the low 32 bits of a decision number. Zero means empty.
type cell uint64

func makeCell(hash, ref uint32) cell { return cell(hash)<<32 | cell(ref) }

func (c cell) hash() uint32 { return uint32(c >> 32) }

func (c cell) ref() uint32 { return uint32(c) }

// locate returns the shard and hash of a trace.
func (x *index) locate(trace *id.Trace) (*shard, uint32) {
	const odd = 0x9e3779b97f4a7c15
	a := binary.LittleEndian.Uint64(trace[:8]) ^ x.seed
	b := binary.LittleEndian.Uint64(trace[8:]) ^ bits.RotateLeft64(x.seed, 32) ^ odd
	high, low := bits.Mul64(a, b)
	sum := high ^ low
	return &x.shards[sum>>(64-shardBits)], uint32(sum>>(32-shardBits)) | 1
}

func (s *shard) bucket(hash uint32) uint32 { return uint32(uint64(hash) * uint64(s.buckets) >> 32) }

// seek returns the position of the first cell with the given hash, or its insertion point.
func (s *shard) seek(hash uint32) int {
	pos := int(s.bucket(hash))
	for pos < len(s.cells) && s.cells[pos] != 0 && s.cells[pos].hash() < hash {
		pos++
	}
	return pos
}

// touch loads the first cell that a lookup of trace would probe.
func (x *index) touch(trace *id.Trace) cell {
	s, hash := x.locate(trace)
	if len(s.cells) == 0 {
		return 0
	}
	return s.cells[s.bucket(hash)]
}

// insert adds c at a position returned by seek.
func (s *shard) insert(pos int, c cell) {
	for 4*s.used >= 3*s.buckets || !s.put(pos, c) {
		s.resize(s.buckets + s.buckets/2)
		pos = s.seek(c.hash())
	}
	s.used++
}

// put shifts cells to insert c. It returns false if that would fill the last cell.
func (s *shard) put(pos int, c cell) bool {
	end := pos
	for s.cells[end] != 0 {
		end++
	}
	if end == len(s.cells)-1 {
		return false
	}
	copy(s.cells[pos+1:end+1], s.cells[pos:end])
	s.cells[pos] = c
	return true
}

// remove deletes a cell and shifts displaced cells back.
func (s *shard) remove(pos int) {
	next := pos + 1
	for s.cells[next] != 0 && int(s.bucket(s.cells[next].hash())) < next {
		next++
	}
	copy(s.cells[pos:next-1], s.cells[pos+1:next])
	s.cells[next-1] = 0
	s.used--
	if s.buckets > minBuckets && 4*s.used < s.buckets {
		s.resize(s.buckets / 2)
	}
}

// resize rehashes into at least the given number of buckets.
func (s *shard) resize(buckets uint32) {
	old := s.cells
	for {
		buckets = max(buckets, minBuckets)
		s.buckets, s.cells = buckets, make([]cell, buckets+buckets/32+minBuckets)
		if s.rehash(old) {
			return
		}

		buckets += buckets / 4
	}
}

// rehash inserts sorted cells and reports whether they fit.
func (s *shard) rehash(sorted []cell) bool {
	free := 0
	for _, c := range sorted {
		if c == 0 {
			continue
		}

		pos := max(free, int(s.bucket(c.hash())))
		if pos >= len(s.cells)-1 {
			return false
		}

		s.cells[pos], free = c, pos+1
	}
	return true
}

func (x *index) sizeBytes() (total int) {
	const cellBytes = 8
	for i := range x.shards {
		total += cellBytes * cap(x.shards[i].cells)
	}
	return total
}
