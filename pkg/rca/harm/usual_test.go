package harm

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestUsualRangeCoversMostMeanDurations(t *testing.T) {
	const points, spread = 4000, 0.6

	random := rand.New(rand.NewPCG(1, 2))

	for _, requests := range []int{1, 5, 100} {
		usual := meanDurationRange(math.Exp(spread*spread/2), spread, float64(requests))
		covered := 0.0

		for range points {
			shared := math.Sqrt(durationCorrelation) * random.NormFloat64()
			mean := 0.0

			for range requests {
				own := math.Sqrt(1-durationCorrelation) * random.NormFloat64()
				mean += math.Exp(spread*(shared+own)) / float64(requests)
			}

			if usual.Low <= mean && mean <= usual.High {
				covered++
			}
		}

		require.InDelta(t, 0.95, covered/points, 0.025, "%d requests", requests)
	}
}
