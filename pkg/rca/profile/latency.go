package profile

import (
	"math"
	"slices"

	"github.com/triflow/triflow/pkg/rca/evidence"
)

const (
	// levelRequests is the smallest number of requests that have a level.
	levelRequests = 10
	// A new profile assumes priorLevels with the deviation priorDrift. That is more than the 0.26 and 0.39 of
	// two real services, because the first minute says little about the next.
	priorDrift, priorLevels = 0.5, 3
)

// Histogram has the counts of consecutive buckets of durations. The zero value is empty.
type Histogram struct {
	// First is the evidence.Bucket index of the first count.
	First  int32
	Counts []float64
}

// Latency summarizes a distribution of durations. It is zero without requests.
type Latency struct {
	// The quantiles are in seconds.
	Median, P75, P90 float64
	// Center and Deviation are the mean and the standard deviation of the natural logarithm of seconds.
	Center, Deviation float64
	// Drift is the standard deviation of Levels, without their sampling error.
	Drift float64
}

// Durations returns the buckets of the timed requests in a window of e. If e has none, all requests have the
// mean duration.
func Durations(e *evidence.Entry, window int) []evidence.Bucket {
	if len(e.Durations) > 0 {
		return e.Durations[window]
	}
	if e.Timed[window] <= 0 {
		return nil
	}

	index := math.Ceil(Position(totalSeconds(e, window) / e.Timed[window]))
	return []evidence.Bucket{{Index: int32(index), Count: e.Timed[window]}}
}

// Position returns the place of a duration on the scale of bucket indexes. Bucket i covers (i-1, i].
func Position(seconds float64) float64 {
	if !(seconds > 0) {
		return evidence.MinBucket
	}
	return min(max(evidence.BucketsPerOctave*math.Log2(seconds), evidence.MinBucket), evidence.MaxBucket)
}

// Log returns the natural logarithm of the seconds in the middle of a bucket.
func Log(index int32) float64 { return (float64(index) - 0.5) * math.Ln2 / evidence.BucketsPerOctave }

// Above returns the part of a bucket that lies above a position, 0 to 1.
func Above(index int32, position float64) float64 { return min(max(float64(index)-position, 0), 1) }

func (h *Histogram) add(index int32, count float64) {
	if count <= 0 {
		return
	}

	index = min(max(index, evidence.MinBucket), evidence.MaxBucket)
	if len(h.Counts) == 0 {
		h.First = index
	}

	if index < h.First {
		h.Counts = slices.Insert(h.Counts, 0, make([]float64, h.First-index)...)
		h.First = index
	}

	for int(index-h.First) >= len(h.Counts) {
		h.Counts = append(h.Counts, 0)
	}

	h.Counts[index-h.First] += count
}

// CountAbove returns the number of durations above a position.
func (h *Histogram) CountAbove(position float64) (above float64) {
	for i, count := range slices.Backward(h.Counts) {
		part := Above(h.First+int32(i), position)
		if part == 0 {
			break
		}

		above += part * count
	}
	return above
}

func (h *Histogram) summary() Latency {
	var total, sum, squares float64
	for i, count := range h.Counts {
		x := Log(h.First + int32(i))
		total += count
		sum += count * x
		squares += count * x * x
	}

	if total == 0 {
		return Latency{}
	}

	center := sum / total
	return Latency{
		Median: h.atRank(0.5 * total), P75: h.atRank(0.75 * total), P90: h.atRank(0.9 * total),
		Center: center, Deviation: math.Sqrt(max(0, squares/total-center*center)),
	}
}

// atRank returns the duration that a number of requests do not exceed. It interpolates exponentially.
func (h *Histogram) atRank(rank float64) (seconds float64) {
	position := float64(h.First - 1)
	for _, count := range h.Counts {
		if count >= rank {
			position += rank / count
			break
		}

		rank -= count
		position++
	}
	return math.Exp2(position / evidence.BucketsPerOctave)
}

// Levels describes the levels of groups of consecutive requests. A level is the mean of the natural logarithm of
// their seconds. Durations are autocorrelated, so levels vary more than those of independent requests would.
type Levels struct {
	Count, Sum, Squares float64
	// Noise is the sum of the reciprocals of the sizes of the groups.
	Noise float64
}

func (l *Levels) add(o Levels) {
	l.Count += o.Count
	l.Sum += o.Sum
	l.Squares += o.Squares
	l.Noise += o.Noise
}

func (l *Levels) scale(factor float64) {
	l.Count *= factor
	l.Sum *= factor
	l.Squares *= factor
	l.Noise *= factor
}

// deviation returns the standard deviation of the levels, without the sampling error of requests with a given deviation.
// That error is large for a route that serves several features. While there are few levels, the result is near priorDrift.
func (l *Levels) deviation(ofRequests float64) float64 {
	var squares float64

	if l.Count > 1 {
		samplingError := ofRequests * ofRequests * l.Noise * (l.Count - 1) / l.Count
		squares = max(0, l.Squares-l.Sum*l.Sum/l.Count-samplingError)
	}

	return math.Sqrt((squares + priorLevels*priorDrift*priorDrift) / (max(0, l.Count-1) + priorLevels))
}
