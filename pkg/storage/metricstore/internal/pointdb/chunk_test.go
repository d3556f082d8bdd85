package pointdb

import (
	"maps"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/storage/codec"
)

func TestMergedChunkMatchesMapOfWindows(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var (
			m      merger
			merged chunkWriter
		)

		times := rapid.Int64Range(0, 20)
		counts := map[int64]float64{}

		for range 10 {
			var added chunkWriter

			for _, at := range slices.Sorted(slices.Values(rapid.SliceOfNDistinct(times, 0, 3, rapid.ID).Draw(t, "times"))) {
				added.append(at, Value{F: 1}.Append(nil))
				counts[at]++
			}

			require.NoError(t, m.add(&merged, added.chunk.first()))

			from := rapid.Int64Range(-1, 21).Draw(t, "from")
			want := maps.Clone(counts)
			maps.DeleteFunc(want, func(at int64, _ float64) bool { return at <= from })

			got := map[int64]float64{}
			for c := merged.after(from); c.at != exhausted; c.next() {
				got[c.at] = ReadValue(&codec.Reader{Buf: c.value}, new(histogram.FloatHistogram)).F
			}

			require.Equal(t, want, got)
		}
	})
}
