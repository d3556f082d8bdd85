package assembly

import (
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/id"
)

func TestIndexMatchesMap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var s slots
		var x index
		want := make(map[id.Trace]uint32)
		// Force collisions at the end of the table to exercise deletion and wraparound.
		draw := rapid.Custom(func(t *rapid.T) id.Trace {
			for n := rapid.Uint16().Draw(t, "trace"); ; n++ {
				key := id.Trace{byte(n), byte(n >> 8), 1}
				if indexHash(&key)%leastIndex > leastIndex-8 {
					return key
				}
			}
		})
		for range rapid.IntRange(0, 200).Draw(t, "steps") {
			key := draw.Draw(t, "id")
			slot, known := want[key]
			if known {
				x.remove(&key, slot)
				s.end(slot)
				delete(want, key)
			} else {
				want[key] = s.begin(key, 0, 1)
				x.add(&key, want[key])
			}
			slot, found := x.find(&s, &key)
			require.Equal(t, !known, found)
			require.Equal(t, want[key], slot)
			require.Equal(t, len(want), x.count)
		}
		for key, slot := range want {
			got, found := x.find(&s, &key)
			require.True(t, found)
			require.Equal(t, slot, got)
		}
		require.ElementsMatch(t, slices.Collect(maps.Values(want)), slices.Collect(x.all()))
	})
}
