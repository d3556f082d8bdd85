package detect

import "math"

const (
	hour = 3600.0 // seconds
	day  = 24 * hour
	week = 7 * day

	dailyBins, weeklyBins, cycleBins = 48, 168, 30
)

// profile is the mean of a series by phase within a period. Points are averaged per visit to a bin,
// and the bin is updated when the visit ends. The zero value is unallocated.
type profile struct {
	means   []float32 // NaN until visited
	spreads []float32 // mean absolute error per bin; optional
	kept    binSet    // the valid bins after trim; empty if all are valid
	visits  int32     // completed, over all bins

	// The current visit.
	bin, points   int32
	sum, absolute float32 // of the errors
}

func newProfile(bins, spreads int) profile {
	p := profile{means: make([]float32, bins), spreads: make([]float32, spreads)}
	for i := range p.means {
		p.means[i] = float32(math.NaN())
	}
	return p
}

// at returns the interpolated mean and the spread at a phase in [0, 1). The mean is NaN if unknown.
func (p *profile) at(phase float64) (mean, spread float64) {
	n := len(p.means)
	if n == 0 {
		return math.NaN(), 0
	}

	position := phase * float64(n)
	i := min(int(position), n-1)
	before, after := i-1, i+1
	if before < 0 {
		before = n - 1
	}
	if after == n {
		after = 0
	}

	mean = float64(p.means[i])
	// The limited slope (monotonized central, van Leer 1977) preserves steps between bins.
	left, right := mean-float64(p.means[before]), float64(p.means[after])-mean
	mean += (position - float64(i) - 0.5) * closerToZero((left+right)/2, 2*closerToZero(left, right))
	if len(p.spreads) > 0 {
		spread = float64(max(p.spreads[i], (p.spreads[before]+p.spreads[i]+p.spreads[after])/3))
	}
	return mean, spread
}

func (p *profile) binAt(phase float64) int {
	n := len(p.means)
	return min(int(phase*float64(n)), n-1)
}

// add records y, for which the profile predicted mean. scale is the typical error, or 0 if unknown.
func (p *profile) add(phase, y, mean, scale float64) {
	if len(p.means) == 0 {
		return
	}
	if bin := int32(p.binAt(phase)); bin != p.bin {
		p.commit(scale)
		p.bin = bin
	}
	if !math.IsNaN(mean) {
		y -= mean
	}
	p.points++
	p.sum += float32(y)
	p.absolute += float32(math.Abs(y))
}

// commit ends a visit. The update is bounded, so that a deviation is learned only if it recurs.
func (p *profile) commit(scale float64) {
	if p.points == 0 {
		return
	}

	change, absolute := float64(p.sum)/float64(p.points), float64(p.absolute)/float64(p.points)
	p.points = 0
	p.sum = 0
	p.absolute = 0
	periods := float64(p.visits / int32(len(p.means)))
	p.visits = min(p.visits+1, 1<<20)
	switch mean := &p.means[p.bin]; {
	case math.IsNaN(float64(*mean)):
		*mean = float32(change)
	case len(p.spreads) == 0:
		*mean += float32(0.4 * change)
	default:
		spread := &p.spreads[p.bin]
		if periods >= 2 {
			limit := 4 * max(float64(*spread), scale)
			change, absolute = clip(change, limit), min(absolute, limit)
		}

		*mean += float32(change / clamp(periods+1, 2, 5))
		*spread += (float32(absolute) - *spread) / float32(clamp(periods, 1, 5))
	}
}

// phaseOf returns the position of a time within a period, both in seconds.
func phaseOf(t, period float64) float64 { return t/period - math.Floor(t/period) }
