package detect

import "math"

// tail learns the limit that one side of a statistic exceeds at the false-alarm rate. It fits a
// Gumbel distribution to the maxima of blocks of points. Rare peaks that this fit underestimates
// are covered by the two highest maxima.
type tail struct {
	peak            float32 // of the current block
	mean, deviation float32 // of the block maxima; the deviation is the mean absolute one
	first, second   float32 // highest maxima, decaying towards the mean
	limit           float32
}

// The numbers of high bits that a tail keeps of a float32, because tails are most of the encoded
// state. The rounding errors are up to 0.4% and 0.002%. The latter is for the values that move by a
// small fraction per block, which coarse rounding would undo.
const coarseBits, fineBits = 16, 24

func (t *tail) round() {
	t.peak = roundToBits(t.peak, coarseBits)
	t.deviation = roundToBits(t.deviation, coarseBits)
	t.limit = roundToBits(t.limit, coarseBits)
	t.mean = roundToBits(t.mean, fineBits)
	t.first = roundToBits(t.first, fineBits)
	t.second = roundToBits(t.second, fineBits)
}

// roundToBits returns the closest value in which only the high n bits are set.
func roundToBits(x float32, n int) float32 {
	unit := uint32(1) << (32 - n)
	return math.Float32frombits((math.Float32bits(x) + unit/2) &^ (unit - 1))
}

// tailFit holds the parameters of an update.
type tailFit struct {
	blocks     float64 // completed, including this one
	deviations float64 // from the mean to the Gumbel quantile
	decay      float64
}

// newTailFit returns the parameters for a block of points that are step seconds apart.
func newTailFit(blocks, points, step, falseAlarmsPerDay float64) tailFit {
	budget := falseAlarmsPerDay * points * step / day
	// The mean absolute deviation of a Gumbel distribution is within 2% of its scale parameter.
	quantile := max(1, math.Log(8/budget))
	if blocks < 12 {
		quantile *= blocks / 12 // the deviation is unreliable, and the minimum limits are still wide
	}
	return tailFit{blocks: blocks, deviations: quantile * (1 + 3/blocks), decay: min(1, 0.01*budget+points/2e5)}
}

// endBlock learns the maximum of a block and updates the limit. A single earlier peak raises the
// limit by at most a factor of 4.
func (t *tail) endBlock(fit tailFit, margin, tailWeight float64) {
	peak, mean, deviation := float64(t.peak), float64(t.mean), float64(t.deviation)
	e := peak - mean
	if fit.blocks > 4 {
		e = clip(e, 4*max(deviation, mean/8))
	}

	mean += e / min(fit.blocks, 48)
	if fit.blocks > 1 {
		deviation += (math.Abs(e) - deviation) / min(fit.blocks-1, 48)
	}

	first, second := float64(t.first), float64(t.second)
	first, second = first+fit.decay*(mean-first), second+fit.decay*(mean-second)
	first, second = max(first, peak), max(second, min(first, peak))
	limit := max(mean+tailWeight*fit.deviations*deviation, margin*second)
	limit = max(limit, min(margin*first, 4*limit))
	*t = tail{0, float32(mean), float32(deviation), float32(first), float32(second), float32(limit)}
	t.round()
}
