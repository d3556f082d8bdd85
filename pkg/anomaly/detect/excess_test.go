package detect

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestModerateErrorRatioAtLowTraffic(t *testing.T) {
	const requests = 15 // 3 per second
	for seed := range uint64(20) {
		s, random, at := New(Ratio, DefaultOptions()), rand.New(rand.NewPCG(seed, 1)), int64(0)
		run := func(points int, probability float64) (opened int) {
			for range points {
				at += 5e9
				p := Point{At: at, Weight: requests}

				for range requests {
					if random.Float64() < probability {
						p.Value += 1.0 / requests
					}
				}
				if s.Add(p).Change == Opened {
					opened++
				}
			}
			return opened
		}
		usual := 0.005 * float64(seed%2)
		require.Zero(t, run(60+40*int(seed), usual), seed)
		require.NotZero(t, run(24, 0.125), seed)
		require.True(t, s.Anomaly().Up, seed)
		require.Less(t, s.Anomaly().Expected, 0.03, seed)
		run(15, usual)
		require.Nil(t, s.Open(), seed)
	}
}
