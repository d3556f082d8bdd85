package detect

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSilenceOfLowRate(t *testing.T) {
	const stop, resume, windowNanos = 2000, 2120, int64(5e9)
	random := rand.New(rand.NewPCG(1, 2))
	for name, gap := range map[string]func() float64{ // in windows
		"2/s":          func() float64 { return random.ExpFloat64() / 10 },
		"1/s":          func() float64 { return random.ExpFloat64() / 5 },
		"0.05/s":       func() float64 { return random.ExpFloat64() * 4 },
		"every minute": func() float64 { return 12 },
	} {
		s, next := New(Rate, Options{Silence: true}), 0.0
		var found []Anomaly
		for window := range int64(resume + 200) {
			count := 0.0
			for ; next <= float64(window); next += gap() {
				if window < stop || window >= resume {
					count++
				}
			}
			if s.Add(Point{At: window * windowNanos, Value: count / 5, Weight: count, Exposure: 5}).Change == Closed {
				found = append(found, s.Anomaly())
			}
			if window == stop+5 {
				state, err := s.AppendBinary(nil)
				require.NoError(t, err)
				require.NoError(t, s.UnmarshalBinary(state))
			}
		}
		require.Len(t, found, 1, name)
		require.Zero(t, found[0].Value, name)
		require.InDelta(t, stop, found[0].Start/windowNanos, 15, name)
		require.InDelta(t, resume, found[0].End/windowNanos, 15, name)
	}
}
