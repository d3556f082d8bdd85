package meter

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/triflow/triflow/services/anomaly/internal/delta"
)

func TestImpliedPointsEqualStoredPoints(t *testing.T) {
	const capacity = 4
	for name, change := range map[string]func(*Point){
		"regular":       func(*Point) {},
		"gap":           func(p *Point) { p.Gap, p.Number = true, delta.Number{} },
		"infinite":      func(p *Point) { p.NonFinite, p.Number = true, delta.Number{Double: math.Inf(1)} },
		"double":        func(p *Point) { p.Number = delta.Number{Double: 0.5} },
		"large integer": func(p *Point) { p.Number = delta.Number{Int: maxExactInt + 1, IsInt: true} },
		"new start":     func(p *Point) { p.Start++ },
		"duplicate":     func(p *Point) { p.At -= 10 },
		"out of order":  func(p *Point) { p.At -= 45 },
		"late":          func(p *Point) { p.At -= 50 },
	} {
		for _, isInt := range []bool{false, true} {
			for last := range int64(3 * capacity) {
				want := &Stream{Series: make([]Series, 1), capacity: capacity}
				got := &Stream{Series: make([]Series, 1), capacity: capacity, implied: impliedPoints{active: true}}
				for i := range last + 1 {
					p := Point{Start: 1, At: 100 + 10*i, Number: numberFromBits(uint64(i), isInt)}
					if i == last {
						require.Zero(t, got.points.records.len, name)
						change(&p)
					}
					require.Equal(t, want.insert(new(p)), got.insert(&p), name)
					want.Series[0].trim(capacity + 1)
					got.Series[0].trim(capacity + 1)
				}
				require.Equal(t, want.Points(), got.Points(), name)
				require.Equal(t, want.LastEvicted(), got.LastEvicted(), name)
				require.Equal(t, want.Stats, got.Stats, name)
				require.Equal(t, want.Series[0].Since(0), got.Series[0].Since(0), name)
			}
		}
	}
}
