package otlp

import (
	"math"
	"math/bits"
	"slices"

	"github.com/triflow/triflow/pkg/otlp/internal/wire"
)

// KeyFilter is a 128-bit Bloom filter of attribute keys, with four bits per key. It is built during
// the scan, so that most later lookups of absent keys avoid a cache miss. With ten keys the false
// positive rate is about 0.5%; spans of one operation share their keys and thus their false
// positives. The zero value matches every key.
type KeyFilter struct{ low, high uint64 }

// filterInitialized distinguishes an empty filter from the zero value.
const filterInitialized = 1

// MayContain reports whether an attribute with the given key may be present.
func (k *KeyFilter) MayContain(key string) bool {
	b := keyBits(key)
	hasBits := k.low&b.low == b.low && k.high&b.high == b.high
	return k.low == 0 || hasBits
}

// MayContainAny reports whether an attribute with one of the keys may be present.
func (k *KeyFilter) MayContainAny(keys []string) bool {
	return slices.ContainsFunc(keys, k.MayContain)
}

// Hash returns a hash of the filter.
func (k *KeyFilter) Hash() uint64 { return (k.low ^ k.high) * 0x9e3779b97f4a7c15 >> 32 }

// keyBits hashes the length, prefix and suffix of key to its filter bits.
func keyBits[T string | []byte](key T) KeyFilter {
	n := len(key)
	h := uint64(n)
	switch {
	case n >= 8:
		h += load64(key, 0) ^ bits.RotateLeft64(load64(key, n-8), 27)
	case n > 0:
		h |= uint64(key[0])<<8 | uint64(key[n/4])<<16 | uint64(key[n/2])<<24 | uint64(key[n-1])<<32
	default:
		return KeyFilter{low: filterInitialized}
	}

	h *= 0x9e3779b97f4a7c15
	return KeyFilter{low: 1<<(h>>58) | 1<<(h>>52&63), high: 1<<(h>>46&63) | 1<<(h>>40&63)}
}

// load64 reads eight little-endian bytes. It compiles to a single load.
func load64[T string | []byte](b T, at int) uint64 {
	_ = b[at+7]
	return uint64(b[at]) | uint64(b[at+1])<<8 | uint64(b[at+2])<<16 | uint64(b[at+3])<<24 |
		uint64(b[at+4])<<32 | uint64(b[at+5])<<40 | uint64(b[at+6])<<48 | uint64(b[at+7])<<56
}

// matchAll saturates the filter.
func (k *KeyFilter) matchAll() { *k = KeyFilter{math.MaxUint64, math.MaxUint64} }

// add inserts the key of an encoded KeyValue. Any layout other than one key followed by one value
// saturates the filter.
func (k *KeyFilter) add(kv []byte) {
	if len(kv) < 2 || kv[0] != 1<<3|wire.Bytes || kv[1] >= 0x80 {
		k.matchAll()
		return
	}

	end := 2 + int(kv[1])
	if end > len(kv) {
		k.matchAll()
		return
	}

	b := keyBits(kv[2:end])
	k.low, k.high = k.low|b.low, k.high|b.high
	switch rest := kv[end:]; {
	case len(rest) == 0:
	case rest[0] != 2<<3|wire.Bytes:
		k.matchAll()
	case len(rest) > 1 && rest[1] < 0x80 && int(rest[1]) == len(rest)-2:
	default:
		if size, at := wire.ShortLength(rest, 1); at+size != len(rest) {
			k.matchAll()
		}
	}
}

// addRun inserts the keys of the consecutive attributes starting at c, advances past them and
// returns their number.
func (k *KeyFilter) addRun(c *wire.Cursor) (n uint32) {
	k.add(c.Value())
	b, p, tag := c.Buf[:c.End], c.Pos, c.Buf[c.Start]
	for n = 1; p < len(b) && b[p] == tag && tag < 0x80; n++ {
		size, at := wire.ShortLength(b, p+1)
		if size > len(b)-at {
			break
		}

		p = at + size
		k.add(b[at:p])
	}

	c.Pos = p
	return n
}

// newKeyFilter returns the filter for the attributes in field num of the message at r.
func newKeyFilter(b []byte, r Range, num uint32) KeyFilter {
	k := KeyFilter{low: filterInitialized}
	for c := wire.NewCursor(b, r); c.Next(); {
		if c.Num == num && c.Type == wire.Bytes {
			k.addRun(&c)
		}
	}
	return k
}
