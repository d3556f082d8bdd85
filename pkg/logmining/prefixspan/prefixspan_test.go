package prefixspan

import (
	"cmp"
	"context"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// bruteForce enumerates every subsequence of every sequence.
func bruteForce(sequences [][]byte, o Options) (r Result[byte]) {
	found := map[string][]int{}
	for i, s := range sequences {
		for mask := 1; mask < 1<<len(s); mask++ {
			var p []byte
			for j, item := range s {
				if mask>>j&1 == 1 {
					p = append(p, item)
				}
			}
			if (o.MaxLength == 0 || len(p) <= o.MaxLength) && !slices.Contains(found[string(p)], i) {
				found[string(p)] = append(found[string(p)], i)
			}
		}
	}

	absorbed := map[string]bool{}
	for p, in := range found {
		for i := range len(p) {
			if shorter := p[:i] + p[i+1:]; len(found[shorter]) == len(in) {
				absorbed[shorter] = o.Closed
			}
		}
	}

	for p, in := range found {
		if len(in) >= o.MinSupport && !absorbed[p] {
			r.Patterns = append(r.Patterns, Pattern[byte]{[]byte(p), len(in), in[:min(len(in), o.Examples)]})
		}
	}
	slices.SortFunc(r.Patterns, func(a, b Pattern[byte]) int {
		return cmp.Or(b.Support-a.Support, len(b.Items)-len(a.Items), slices.Compare(a.Items, b.Items))
	})
	if o.MaxPatterns > 0 && len(r.Patterns) > o.MaxPatterns {
		r.Patterns, r.Truncated = r.Patterns[:o.MaxPatterns], true
	}
	return r
}

func TestMineEqualsBruteForce(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		sequences := rapid.SliceOfN(rapid.SliceOfN(rapid.ByteRange('a', 'd'), 0, 8), 0, 8).Draw(t, "sequences")
		o := Options{
			MinSupport: rapid.IntRange(1, 4).Draw(t, "support"), MaxLength: rapid.IntRange(0, 6).Draw(t, "length"),
			MaxPatterns: rapid.SampledFrom([]int{0, 1, 5}).Draw(t, "patterns"), Examples: 2,
		}
		for _, o.Closed = range []bool{false, true} {
			got, err := Mine(t.Context(), sequences, o)
			require.NoError(t, err)
			require.Equal(t, bruteForce(sequences, o), got)
		}
	})
}

// A prefix of three items has spare capacity, so appending to it overwrites the previous sibling.
func TestSiblingPatternsDoNotShareMemory(t *testing.T) {
	got, err := Mine(t.Context(), [][]byte{[]byte("abcx"), []byte("abcy")}, Options{MinSupport: 1, Closed: true})
	require.NoError(t, err)
	require.Equal(t, []Pattern[byte]{{[]byte("abc"), 2, nil}, {[]byte("abcx"), 1, nil}, {[]byte("abcy"), 1, nil}}, got.Patterns)
}

func TestLongCommonSequence(t *testing.T) {
	run := []byte("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ")
	sequences := [][]byte{run, run}
	got, err := Mine(t.Context(), sequences, Options{MinSupport: 2, Closed: true, MaxWork: 1e6})
	require.NoError(t, err)
	require.Equal(t, Result[byte]{Patterns: []Pattern[byte]{{run, 2, nil}}}, got)

	got, err = Mine(t.Context(), sequences, Options{MinSupport: 2, MaxWork: 1e4})
	require.NoError(t, err)
	require.True(t, got.Truncated)

	ctx, cancel := context.WithCancel(t.Context())
	go cancel()

	_, err = Mine(ctx, sequences, Options{MinSupport: 2, MaxPatterns: 10})
	require.ErrorIs(t, err, context.Canceled)
}

func TestMineRejectsInvalidOptions(t *testing.T) {
	for _, o := range []Options{{}, {MinSupport: 1, MaxLength: -1}} {
		_, err := Mine(t.Context(), [][]int{{1}}, o)
		require.ErrorContains(t, err, "must be at least")
	}
}
