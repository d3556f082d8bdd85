package soak

import (
	"fmt"
	"hash/crc32"
	"math/bits"
	"sync"
)

// tracker records which items of a signal were sent, acknowledged and delivered. It is safe for
// concurrent use.
type tracker struct {
	mu          sync.Mutex // guards the fields below
	next        uint64     // next unused sequence number
	acked       bitset
	delivered   bitset
	batches     map[uint64]uint32 // payload checksum by position
	redelivered int               // batches
	duplicates  []uint64          // items delivered at more than one position
	changed     []uint64          // positions redelivered with a different payload
}

func newTracker() *tracker { return &tracker{next: 1, batches: map[uint64]uint32{}} }

// allocate reserves n sequence numbers and returns the first.
func (t *tracker) allocate(n int) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()

	first := t.next
	t.next += uint64(n)
	return first
}

// acknowledged records that ingestion accepted n items starting at first.
func (t *tracker) acknowledged(first uint64, n int) {
	t.mu.Lock()
	defer t.mu.Unlock()

	for i := range uint64(n) {
		t.acked.add(first + i)
	}
}

// received records a delivered batch, deduplicating by position.
func (t *tracker) received(position uint64, payload []byte, items []uint64) {
	digest := crc32.ChecksumIEEE(payload)
	t.mu.Lock()
	defer t.mu.Unlock()
	if before, known := t.batches[position]; known {
		t.redelivered++
		if before != digest {
			t.changed = append(t.changed, position)
		}
		return
	}

	t.batches[position] = digest
	for _, n := range items {
		if !t.delivered.add(n) {
			t.duplicates = append(t.duplicates, n)
		}
	}
}

// lost returns the number of items that are acknowledged but not delivered.
func (t *tracker) lost() int {
	t.mu.Lock()
	defer t.mu.Unlock()

	n := 0
	for i, word := range t.acked.words {
		n += bits.OnesCount64(word &^ t.delivered.word(i))
	}
	return n
}

// check returns an error unless every acknowledged item was delivered at exactly one position.
func (t *tracker) check() error {
	lost := t.lost()
	t.mu.Lock()
	defer t.mu.Unlock()
	if lost > 0 || len(t.duplicates) > 0 || len(t.changed) > 0 {
		return fmt.Errorf("%d of %d acknowledged items lost, %d duplicated, %d positions changed payload",
			lost, t.acked.size, len(t.duplicates), len(t.changed))
	}
	return nil
}

// String summarizes the counts.
func (t *tracker) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return fmt.Sprintf("%d items sent, %d acknowledged, %d received in %d batches, of which %d were redelivered",
		t.next-1, t.acked.size, t.delivered.size, len(t.batches), t.redelivered)
}

type bitset struct {
	words []uint64
	size  int
}

// add inserts n and reports whether it was absent.
func (b *bitset) add(n uint64) bool {
	i, bit := int(n/64), uint64(1)<<(n%64)
	if i >= len(b.words) {
		b.words = append(b.words, make([]uint64, i+1-len(b.words)+len(b.words)/2)...)
	}
	if b.words[i]&bit != 0 {
		return false
	}

	b.words[i] |= bit
	b.size++
	return true
}

func (b *bitset) word(i int) uint64 {
	if i < len(b.words) {
		return b.words[i]
	}
	return 0
}
