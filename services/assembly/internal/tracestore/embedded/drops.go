package embedded

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/triflow/triflow/pkg/storage/blockstore/blockdb"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// dropSet holds hashes of the traces dropped in the current and previous hour. A key per trace
// would dominate the cost of a drop, so each commit writes a single key. These rounds are
// periodically moved into buckets with Pebble's append merge.
type dropSet struct {
	mu     sync.RWMutex // guards all fields; only commits write them
	rounds []dropRound  // not yet moved into buckets
	next   uint64       // number of the next round
	hour   uint64       // earlier hours have been deleted
}

// dropRound holds the drops of one commit.
type dropRound struct {
	hour    uint64
	digests []uint64 // sorted
}

const (
	// bucketBits is the digest prefix that selects a bucket. With 10 million drops, a lookup takes
	// 80 µs, mostly in Pebble. 16 bits is no faster and makes writes 25% slower.
	bucketBits  = 12
	digestBytes = 8
	// maxRounds and maxDigests bound the rounds held in memory.
	maxRounds, maxDigests = 256, 1 << 18
)

func digestOf(t model.TraceKey) uint64 {
	d := t.Digest()
	return binary.LittleEndian.Uint64(d[:])
}

func bucketOf(digest uint64) uint64 { return digest >> (64 - bucketBits) }

// put adds drops to w and returns a function to call once w is durable.
func (d *dropSet) put(w *blockdb.Batch, now time.Time, traces []model.TraceKey) (done func()) {
	rounds, next, hour := d.rounds, d.next, d.hour
	round := dropRound{hour: hourOf(now)}
	if round.hour > hour+1 {
		hour = round.hour - 1
		w.DeleteRange(dropRoundKey(0, 0), dropRoundKey(hour, 0))
		w.DeleteRange(dropBucketKey(0, 0), dropBucketKey(hour, 0))

		// Readers may still use d.rounds, so it is not filtered in place.
		rounds = nil
		for _, r := range d.rounds {
			if r.hour >= hour {
				rounds = append(rounds, r)
			}
		}
	}

	if len(traces) > 0 {
		if needsCompaction(rounds) {
			compactRounds(w, rounds)
			rounds = nil
		}

		for _, t := range traces {
			round.digests = append(round.digests, digestOf(t))
		}
		slices.Sort(round.digests)
		w.Set(dropRoundKey(round.hour, next), appendDigests(nil, round.digests))
		rounds = append(slices.Clip(rounds), round)
		next++
	}

	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()

		d.rounds, d.next, d.hour = rounds, next, hour
	}
}

// needsCompaction reports whether the rounds have reached a limit.
func needsCompaction(rounds []dropRound) bool {
	digests := 0
	for _, r := range rounds {
		digests += len(r.digests)
	}
	return len(rounds) >= maxRounds || digests >= maxDigests
}

// compactRounds moves the digests of rounds into buckets.
func compactRounds(w *blockdb.Batch, rounds []dropRound) {
	var value []byte
	hours := map[uint64][]uint64{}

	for _, r := range rounds {
		hours[r.hour] = append(hours[r.hour], r.digests...)
	}

	for hour, digests := range hours {
		slices.Sort(digests)

		for len(digests) > 0 {
			bucket, n := bucketOf(digests[0]), 1
			for n < len(digests) && bucketOf(digests[n]) == bucket {
				n++
			}

			value = appendDigests(value[:0], digests[:n])
			w.Merge(dropBucketKey(hour, bucket), value)

			digests = digests[n:]
		}
	}
	w.DeleteRange([]byte{prefixDropRound}, []byte{prefixDropRound + 1})
}

// has reports whether a round of the given hour or later contains digest.
func (d *dropSet) has(digest, since uint64) bool {
	d.mu.RLock()
	defer d.mu.RUnlock()

	for _, r := range d.rounds {
		if _, found := slices.BinarySearch(r.digests, digest); found && r.hour >= since {
			return true
		}
	}
	return false
}

// load reads the uncompacted rounds.
func (d *dropSet) load(db *pebble.DB) error {
	return blockdb.Scan(db, prefixDropRound, func(key, value []byte) error {
		if len(key) != 1+8+8 || len(value)%digestBytes != 0 {
			return corruptIf(true, "drop round")
		}

		r := dropRound{hour: binary.BigEndian.Uint64(key[1:])}
		for ; len(value) > 0; value = value[digestBytes:] {
			r.digests = append(r.digests, binary.LittleEndian.Uint64(value))
		}

		d.rounds, d.next = append(d.rounds, r), max(d.next, binary.BigEndian.Uint64(key[1+8:])+1)
		return nil
	})
}

func appendDigests(dst []byte, digests []uint64) []byte {
	for _, d := range digests {
		dst = binary.LittleEndian.AppendUint64(dst, d)
	}
	return dst
}

// Dropped implements tracestore.Store. Hash collisions affect about one in 10⁹ lookups at 10⁹
// drops.
func (s *Store) Dropped(t model.TraceKey, now time.Time) (found bool, err error) {
	db, done, err := s.db.Acquire()
	if err != nil {
		return false, err
	}
	defer done()

	digest, hour := digestOf(t), hourOf(now)
	if s.drops.has(digest, hour-1) {
		return true, nil
	}

	for _, h := range []uint64{hour, hour - 1} {
		err := get(db, dropBucketKey(h, bucketOf(digest)), func(v []byte) error {
			for ; len(v) >= digestBytes && !found; v = v[digestBytes:] {
				found = binary.LittleEndian.Uint64(v) == digest
			}
			return nil
		})
		if err != nil && !errors.Is(err, tracestore.ErrNotFound) {
			return false, fmt.Errorf("look up trace %s: %w", t.ID, err)
		}
		if found {
			return true, nil
		}
	}
	return false, nil
}
