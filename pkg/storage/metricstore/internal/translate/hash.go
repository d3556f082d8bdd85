package translate

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/cespare/xxhash/v2"
	"go.opentelemetry.io/collector/pdata/pcommon"
)

// These hashes appear in stored labels. Changing them starts new series.

func mix(a, b uint64) uint64 {
	var buf [16]byte
	binary.LittleEndian.PutUint64(buf[:], a)
	binary.LittleEndian.PutUint64(buf[8:], b)
	return xxhash.Sum64(buf[:])
}

func hashStrings(h uint64, texts ...string) uint64 {
	for _, s := range texts {
		h = mix(h, xxhash.Sum64String(s))
	}
	return h
}

// hashMap hashes keys, types and values, regardless of the order of the attributes.
func hashMap(m pcommon.Map) (h uint64) {
	m.Range(func(key string, v pcommon.Value) bool {
		h += hashStrings(hashValue(v), key)
		return true
	})
	return h
}

// hashKeys is like hashMap but omits the values that their label text determines.
func hashKeys(m pcommon.Map) (h uint64) {
	for key, v := range m.All() {
		if t := v.Type(); t == pcommon.ValueTypeMap || t == pcommon.ValueTypeSlice {
			h += hashStrings(hashValue(v), key)
		} else {
			h += hashStrings(uint64(t), key)
		}
	}
	return h
}

func hashValue(v pcommon.Value) uint64 {
	h := uint64(v.Type())
	switch v.Type() {
	case pcommon.ValueTypeInt:
		return mix(h, uint64(v.Int()))
	case pcommon.ValueTypeDouble:
		return mix(h, math.Float64bits(v.Double()))
	case pcommon.ValueTypeMap:
		return mix(h, hashMap(v.Map()))
	case pcommon.ValueTypeSlice:
		for i := range v.Slice().Len() {
			h = mix(h, hashValue(v.Slice().At(i)))
		}
		return h
	}
	return hashStrings(h, v.AsString())
}

func formatHash(h uint64) string { return fmt.Sprintf("%016x", h) }
