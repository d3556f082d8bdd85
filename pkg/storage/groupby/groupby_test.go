package groupby_test

import (
	"cmp"
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/pkg/storage/groupby"
)

type keyedSample struct {
	key string
	groupby.Sample
}

var keyedSamples = rapid.SliceOfN(rapid.Custom(func(t *rapid.T) keyedSample {
	return keyedSample{rapid.SampledFrom([]string{"a", "b", "c", ""}).Draw(t, "key"), groupby.Sample{
		Weight: float64(rapid.IntRange(1, 9).Draw(t, "weight")), Duration: rapid.Uint64().Draw(t, "duration") >> rapid.IntRange(0, 63).Draw(t, "shift"),
		Failed: rapid.Bool().Draw(t, "failed"),
	}}
}), 1, 40)

// quantile returns the exact weighted quantile.
func quantile(all []keyedSample, q float64) float64 {
	slices.SortFunc(all, func(a, b keyedSample) int { return cmp.Compare(a.Duration, b.Duration) })

	total := 0.0
	for _, s := range all {
		total += s.Weight
	}

	left := q * total
	for _, s := range all {
		if left -= s.Weight; left <= 0 {
			return float64(s.Duration)
		}
	}
	return math.NaN()
}

func TestGroupsMatchWeightedSamples(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		all, parts := keyedSamples.Draw(t, "samples"), []*groupby.Table{groupby.New(4), groupby.New(4)}
		want := make(map[string][]keyedSample)
		for i, s := range all {
			parts[i%2].Add([]byte(s.key), &s.Sample)
			want[s.key] = append(want[s.key], s)
		}
		parts[0].Merge(parts[1])
		rows, other := parts[0].Top(9)
		require.Len(t, rows, len(want))
		require.Zero(t, other.Kept)

		for i, r := range rows {
			require.True(t, i == 0 || rows[i-1].Count >= r.Count)

			count, failed := 0.0, 0.0
			for _, s := range want[r.Key] {
				count += s.Weight
				if s.Failed {
					failed += s.Weight
				}
			}
			require.Equal(t, []float64{count, failed, float64(len(want[r.Key]))}, []float64{r.Count, r.Failed, float64(r.Kept)})
			rebuilt := groupby.Group{Count: r.Count, Max: r.Max}
			for bucket, weight := range r.Durations() {
				require.True(t, rebuilt.AddBucket(bucket, weight))
			}

			for _, q := range []float64{0.01, 0.5, 0.9, 1} {
				exact := quantile(want[r.Key], q)
				require.InDelta(t, exact, r.Quantile(q), exact/65+1e-9)
				require.Equal(t, r.Quantile(q), rebuilt.Quantile(q))
			}
		}
	})
}

func TestExcessGroupsOverflow(t *testing.T) {
	table := groupby.New(2)
	for _, key := range []string{"a", "b", "c", "a", "d"} {
		table.Add([]byte(key), &groupby.Sample{Weight: 2, Duration: 5})
	}

	more := groupby.New(2)
	more.Add([]byte("e"), &groupby.Sample{Weight: 3, Duration: 7, Failed: true})
	table.Merge(more)
	rows, other := table.Top(1)
	require.Equal(t, "a", rows[0].Key)
	require.Equal(t, []float64{9, 3, 4, 7}, []float64{other.Count, other.Failed, float64(other.Kept), float64(other.Max)})
}
