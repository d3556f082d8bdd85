package otlp

import (
	"math/bits"

	"github.com/cespare/xxhash/v2"

	"github.com/triflow/triflow/pkg/otlp/internal/wire"
)

// Attributes is a view of a repeated KeyValue field. The zero value is empty.
type Attributes struct {
	message []byte
	field   uint32
}

// AttributesOf returns a view of the field with the given number in an encoded message.
func AttributesOf(message []byte, field uint32) Attributes { return Attributes{message, field} }

// All yields the attributes in their encoded order. The keys alias the message.
func (a Attributes) All(yield func([]byte, Value) bool) {
	attrs(a.message, Range{Len: uint32(len(a.message))}, a.field)(yield)
}

// Get returns the value of the first attribute with the given key, or the empty value.
func (a Attributes) Get(key string) Value {
	v, _ := findAttr(a.message, Range{Len: uint32(len(a.message))}, a.field, key)
	return v
}

// ParseKeyValue returns the key and the value of an encoded KeyValue. Both alias b.
func ParseKeyValue(b []byte) (key []byte, v Value) { return splitKeyValue(b) }

// Hash hashes all keys and values, regardless of their order and encoding.
func (a Attributes) Hash() uint64 { return a.hash(0) }

func (a Attributes) hash(depth int) (sum uint64) {
	for key, v := range a.All {
		sum += MixHash(v.hash(depth), xxhash.Sum64(key))
	}
	return sum
}

// HashKeyValue hashes the key and value of an encoded KeyValue, regardless of its encoding. A short
// string attribute is hashed in its canonical encoding, which usually needs no decoding.
func HashKeyValue(b []byte) uint64 {
	if isCanonicalString(b) {
		return xxhash.Sum64(b)
	}

	key, v := splitKeyValue(b)
	if s, ok := v.StringBytes(); ok && len(key)+len(s)+canonicalOverhead <= maxCanonicalBytes {
		canonical := wire.AppendBytes(make([]byte, 0, maxCanonicalBytes), 1, key)
		return xxhash.Sum64(wire.AppendBytes(wire.AppendPrefix(canonical, 2, len(s)+2), 1, s))
	}
	return MixHash(v.Hash(), xxhash.Sum64(key))
}

// A canonical string attribute has three tags and three lengths of one byte each.
const canonicalOverhead, maxCanonicalBytes = 6, 128

// isCanonicalString reports whether b is a short KeyValue of exactly a key and then a string.
func isCanonicalString(b []byte) bool {
	if len(b) < canonicalOverhead || len(b) > maxCanonicalBytes {
		return false
	}

	startsWithKey := b[0] == 1<<3|wire.Bytes && int(b[1]) <= len(b)-canonicalOverhead
	if !startsWithKey {
		return false
	}

	v := b[2+int(b[1]):]
	endsWithValue := v[0] == 2<<3|wire.Bytes && int(v[1]) == len(v)-2
	return endsWithValue && v[2] == 1<<3|wire.Bytes && int(v[3]) == len(v)-4
}

// Map returns the entries of v, which are empty unless v is a map.
func (v Value) Map() Attributes {
	if k, _, b := v.decode(); k == ValueMap {
		return Attributes{b, 1}
	}
	return Attributes{}
}

// Elements yields the elements of v if it is an array.
func (v Value) Elements(yield func(Value) bool) {
	k, _, b := v.decode()
	for c := (wire.Cursor{Buf: b, End: len(b)}); k == ValueArray && c.Next(); {
		if c.Num == 1 && c.Type == wire.Bytes && !yield(Value{c.Value()}) {
			return
		}
	}
}

// Hash hashes the type and content of v, regardless of its encoding. Hashes appear in stored labels,
// so changing them starts new series.
func (v Value) Hash() uint64 { return v.hash(0) }

func (v Value) hash(depth int) uint64 {
	k, content, b := v.decode()
	switch {
	case k == ValueString || k == ValueBytes || depth > MaxDepth:
		content = xxhash.Sum64(b)
	case k == ValueBool:
		content = min(content, 1)
	case k == ValueMap:
		content = v.Map().hash(depth + 1)
	case k == ValueArray:
		content = v.hashElements(depth + 1)
	}
	return MixHash(uint64(k), content)
}

func (v Value) hashElements(depth int) (h uint64) {
	for element := range v.Elements {
		h = MixHash(h, element.hash(depth))
	}
	return h
}

// MixHash extends the hash h with x, using the finalizer of SplitMix64. It is not cryptographic.
func MixHash(h, x uint64) uint64 {
	h = bits.RotateLeft64((h+1)*0x9e3779b97f4a7c15, 31) + x
	h = (h ^ h>>30) * 0xbf58476d1ce4e5b9
	h = (h ^ h>>27) * 0x94d049bb133111eb
	return h ^ h>>31
}
