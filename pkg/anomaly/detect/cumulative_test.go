package detect

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestCumulativeAnomalyEndsWithItsIncreases(t *testing.T) {
	s, total := New(Untyped, DefaultOptions()), 0.0
	add := func(from, to int, increase float64) (r Result) {
		for i := from; i < to; i++ {
			total += increase
			r = s.Add(Point{At: int64(i) * int64(15*time.Second), Value: total, Cumulative: true})
		}
		return r
	}
	require.False(t, add(1, 100, 0).Open)
	require.True(t, add(100, 108, 150).Open)
	require.False(t, add(108, 120, 0).Open)
}
