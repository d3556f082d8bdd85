package meter

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func TestHistoryMatchesSlice(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var h history
		var want []record
		t.Repeat(map[string]func(*rapid.T){
			"push": func(t *rapid.T) {
				r := record{rapid.Int64().Draw(t, "at"), rapid.Uint64().Draw(t, "value"), rapid.Uint64().Draw(t, "extra"), rapid.Uint8Max(15).Draw(t, "flags")}
				h.push(r)
				want = append(want, r)
			},
			"pop": func(*rapid.T) {
				if len(want) > 0 {
					h.pop()
					want = want[:len(want)-1]
				}
			},
			"keep": func(t *rapid.T) {
				n := rapid.IntRange(1, 10).Draw(t, "n")
				h.keep(n)
				want = want[max(0, len(want)-n):]
			},
			"": func(t *rapid.T) {
				rest := h
				for _, r := range slices.Backward(want) {
					require.Equal(t, r, rest.pop())
				}
				require.Zero(t, rest.len)
				require.Empty(t, rest.buf)
			},
		})
	})
}

func TestLimitsAreExactDespiteBatchedEviction(t *testing.T) {
	for last := int64(30); last < 40; last++ {
		m := New(Limits{Series: 1, Points: 12, Samples: 16})
		for at := int64(2); at <= last; at++ {
			read(m, request(sum(cumulative, number(1, at, float64(at*at)))))
		}
		s := onlyStream(t, m)
		require.Len(t, s.Points(), 12)
		require.Equal(t, (last-12)*second, s.LastEvicted())
		require.EqualValues(t, 2*(last-11)-1, s.Points()[0].DeltaSum)
		require.Len(t, s.Series[0].Since(0), 16)
		require.Equal(t, []Sample{{At: last * second, Value: float64(2*last - 1), Weight: float64(2*last - 1)}}, s.Series[0].Since(last*second))
	}
}
