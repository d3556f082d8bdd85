package livetraces

import (
	"encoding/binary"
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/id"
)

func TestIndexMatchesMap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var s slotTable
		var x traceIndex
		want := make(map[id.Trace]uint32)
		// Force collisions at the end of the table to exercise deletion and wraparound.
		draw := rapid.Custom(func(t *rapid.T) id.Trace {
			for n := rapid.Uint16().Draw(t, "trace"); ; n++ {
				key := id.Trace{byte(n), byte(n >> 8), 1}
				if indexHash(&key)%minIndexSize > minIndexSize-8 {
					return key
				}
			}
		})
		for range rapid.IntRange(0, 200).Draw(t, "steps") {
			key := draw.Draw(t, "id")
			slot, known := want[key]
			if known {
				x.remove(&key, slot)
				s.remove(slot)
				delete(want, key)
			} else {
				want[key] = s.alloc(key, 0, 1)
				s.promote(s.at(want[key])).Tenant = "acme"
				x.add(&key, want[key])
			}

			slot, found := x.find(&s, "acme", &key)
			require.Equal(t, !known, found)
			require.Equal(t, want[key], slot)
			require.Equal(t, len(want), x.count)
		}

		for key, slot := range want {
			got, found := x.find(&s, "acme", &key)
			require.True(t, found)
			require.Equal(t, slot, got)

			_, found = x.find(&s, "globex", &key)
			require.False(t, found)
		}
		require.ElementsMatch(t, slices.Collect(maps.Values(want)), slices.Collect(x.all()))
	})
}

func TestHashSpreadsSymmetricIDs(t *testing.T) {
	shards := make(map[uint32]int)
	for n := range uint64(6400) {
		var trace id.Trace
		binary.BigEndian.PutUint64(trace[:8], n+1)
		binary.BigEndian.PutUint64(trace[8:], n+1)
		shards[hashTrace(&trace)%64]++
	}

	for _, n := range shards {
		require.Less(t, n, 300)
	}
}

func TestHashSpreadsSequentialIDs(t *testing.T) {
	const places, each = 64, 100
	for shift := range 57 {
		var shards, table [places]int
		for n := range uint64(places * each) {
			var trace id.Trace
			var span id.Span
			binary.BigEndian.PutUint64(trace[8:], n<<shift)
			binary.BigEndian.PutUint64(span[:], n<<shift)
			if n<<shift>>shift != n {
				break // overflow
			}
			shards[hashTrace(&trace)%places]++
			table[hashSpan(span)%places]++
		}

		for i := range places {
			require.Less(t, shards[i], 3*each, "shift %d", shift)
			require.Less(t, table[i], 3*each, "shift %d", shift)
		}
	}
}
