package receipt_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/triflow/triflow/services/ingestion/internal/receipt"
)

// A minority of instances is faulty, and receipts are lost, repeated and reordered.
func TestHonestInstanceIsNeverSuspected(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		names := []string{"a", "b", "c", "d", "e"}[:rapid.IntRange(2, 5).Draw(t, "instances")]
		faulty := names[:rapid.IntRange(0, (len(names)-1)/2).Draw(t, "liars")]
		var all []receipt.Receipt
		for n := range uint64(3) {
			for _, name := range names {
				if !slices.Contains(faulty, name) {
					all = append(all, sign(t, name, batch(n), "true"))
					continue
				}

				for _, contents := range rapid.SliceOfN(rapid.SampledFrom([]string{"true", "lie", "other"}), 0, 3).Draw(t, "lies") {
					all = append(all, sign(t, name, batch(n), contents))
				}
			}
		}

		w := receipt.NewStore(nil, ring(t, names...), 100)
		digests := map[string]map[receipt.Digest]bool{} // by instance and batch
		for range rapid.IntRange(0, 2*len(all)).Draw(t, "shown") {
			r := rapid.SampledFrom(all).Draw(t, "receipt")
			key := fmt.Sprint(r.Instance, r.Sequence)
			if digests[key] == nil {
				digests[key] = map[receipt.Digest]bool{}
			}

			second := len(digests[key]) == 1 && !digests[key][r.Digest]
			digests[key][r.Digest] = true
			c := add(t, w, r)
			if second {
				require.Contains(t, c.Equivocators, r.Instance)
			}
			if c == nil {
				continue
			}
			require.NotEmpty(t, faulty)
			require.Subset(t, faulty, c.Suspects)
		}
	})
}

// history generates receipts. Honest instances always sign the same digest.
func history(t *rapid.T, names, faulty []string) []receipt.Receipt {
	var all []receipt.Receipt
	for _, name := range names {
		for i := range rapid.IntRange(0, 12).Draw(t, "receipts") {
			contents := "true"
			if slices.Contains(faulty, name) {
				contents = rapid.SampledFrom([]string{"true", "lie", "other"}).Draw(t, "contents")
			}

			n := rapid.Uint64Range(0, 8).Draw(t, "batch")
			all = append(all, signAt(t, seconds+int64(i), name, batch(n), contents))
		}
	}
	return all
}

// latest is a reference implementation of the retention rule.
func latest(all []receipt.Receipt, instance string, size int) map[receipt.Batch]bool {
	last := map[receipt.Batch]int64{}
	for _, r := range all {
		if r.Instance == instance {
			last[r.Batch] = max(last[r.Batch], r.Time)
		}
	}

	kept := map[receipt.Batch]bool{}
	for b, at := range last {
		newer := 0
		for _, other := range last {
			if other > at {
				newer++
			}
		}

		kept[b] = newer < size
	}
	return kept
}

func TestRetentionIgnoresOrderAndReplays(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		names := []string{"a", "b"}
		all := history(t, names, nil)
		size := rapid.IntRange(1, 5).Draw(t, "size")
		w := receipt.NewStore(signer(t, "c"), ring(t, names...), size)

		for _, r := range rapid.Permutation(all).Draw(t, "order") {
			require.Nil(t, add(t, w, r), "all are honest")
			if len(all) > 0 && rapid.Bool().Draw(t, "again") {
				require.Nil(t, add(t, w, rapid.SampledFrom(all).Draw(t, "replayed")))
			}
		}

		want := 0
		for _, name := range names {
			kept := latest(all, name, size)
			for _, r := range all {
				if r.Instance != name {
					continue
				}
				require.Equal(t, kept[r.Batch], w.Has(name, r.Batch), "batch %d of %s", r.Sequence, name)
			}

			for _, ok := range kept {
				if ok {
					want++
				}
			}
		}
		require.Equal(t, want, retained(w))
	})
}

func TestReplayHasNoEffect(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		names := []string{"a", "b", "c"}
		all := history(t, names, names[:1])
		w := receipt.NewStore(nil, ring(t, names...), rapid.IntRange(1, 4).Draw(t, "size"))

		for _, r := range all {
			add(t, w, r)
		}

		before := retained(w)
		if len(all) == 0 {
			return
		}

		for range rapid.IntRange(1, 20).Draw(t, "replays") {
			require.Nil(t, add(t, w, rapid.SampledFrom(all).Draw(t, "replayed")))
			require.Equal(t, before, retained(w))
		}
	})
}

func TestSigningTimesIncrease(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := receipt.NewStore(signer(t, "a"), ring(t, "a"), 4)
		last := int64(0)
		for n, now := range rapid.SliceOfN(rapid.Int64Range(seconds, 100*seconds), 1, 20).Draw(t, "clock") {
			r, _, err := w.Sign(at(now), batch(uint64(n)), digest("x"))
			require.NoError(t, err)
			require.Greater(t, r.Time, last)
			require.GreaterOrEqual(t, r.Time, now)
			last = r.Time
		}
	})
}

func TestEquivocationIsAlwaysDetected(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		others := history(t, []string{"b", "c"}, nil)
		one, two := signAt(t, seconds, "a", batch(1), "true"), signAt(t, 2*seconds, "a", batch(1), "lie")
		w := receipt.NewStore(nil, ring(t, "a", "b", "c"), 100)
		named := 0
		for _, r := range rapid.Permutation(append(others, one, two)).Draw(t, "order") {
			if c := add(t, w, r); c != nil && slices.Contains(c.Equivocators, "a") {
				require.Equal(t, []string{"a"}, c.Suspects)
				named++
			}
		}
		require.Positive(t, named)
	})
}
