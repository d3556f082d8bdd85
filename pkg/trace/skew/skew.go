// Package skew estimates clock offsets between hosts from the calls between them.
//
// A message cannot arrive before it is sent, so each call bounds the server's offset (Cristian,
// "Probabilistic clock synchronization", 1989):
//
//	replied − returned ≤ offset ≤ received − sent
//
// One-way messages and timed-out calls provide only the upper bound.
//
// Span timestamps are sometimes inaccurate, so the tightest quarter of the bounds on each side is
// discarded (Marzullo and Owicki, "Maintaining the time in a distributed system", 1983; compare RFC
// 5905 §11.2.1). More outliers than that make the result inconsistent or wrong.
//
// Bounds widen with age at the rate Drift. After a clock step, the estimate is first stale, then
// Inconsistent, and correct again within MaxSamples samples.
package skew

import (
	"slices"
	"time"
)

const (
	// Drift is the maximum relative drift of two clocks. A typical crystal is within 50 ppm.
	Drift = 100e-6
	// MaxSamples is the number of calls kept per host pair, and Spacing the minimum time between
	// them.
	MaxSamples = 16
	Spacing    = 250 * time.Millisecond
	// minSamples is the smallest number of bounds that tolerates an outlier.
	minSamples = 4

	// maxOffset is 73 years: enough for a clock reset to 1970, and safe to add without overflow.
	maxOffset = time.Duration(1 << 61)
)

// Status reports whether an offset is known.
type Status uint8

// Status values.
const (
	// Unknown means that there are too few calls to bound both sides.
	Unknown Status = iota
	// Known means that the offset is within its bounds.
	Known
	// Inconsistent means that calls contradict each other, because of a clock step or excessive
	// drift.
	Inconsistent
)

// Offset estimates how far one clock is ahead of another.
type Offset struct {
	Status Status
	// Lower and Upper are inclusive bounds. They are 0 unless Status is Known.
	Lower, Upper time.Duration
	// Guessed is set if the bounds come from a single call or an assumption, and prove nothing.
	Guessed bool
}

// Zero returns the offset of a clock from itself.
func Zero() Offset { return Offset{Status: Known} }

func newOffset(lower, upper time.Duration) Offset {
	switch {
	case lower > upper:
		return Offset{Status: Inconsistent}
	case lower < -maxOffset || upper > maxOffset:
		return Offset{}
	}
	return Offset{Status: Known, Lower: lower, Upper: upper}
}

// Midpoint returns the centre of the bounds and its maximum error.
func (o Offset) Midpoint() (at, uncertainty time.Duration) {
	half := (o.Upper - o.Lower + 1) / 2
	return o.Upper - half, half
}

// ExcludesZero reports whether the clocks differ.
func (o Offset) ExcludesZero() bool { return o.Lower > 0 || o.Upper < 0 }

// Add composes the offset of b from a with that of c from b. Uncertainties accumulate.
func (o Offset) Add(next Offset) Offset {
	if o.Status != Known || next.Status != Known {
		return Offset{Status: max(o.Status, next.Status) &^ Known} // Inconsistent if one is, else Unknown
	}

	sum := newOffset(o.Lower+next.Lower, o.Upper+next.Upper)
	sum.Guessed = o.Guessed || next.Guessed
	return sum
}

// Negate returns the offset in the opposite direction.
func (o Offset) Negate() Offset { return Offset{o.Status, -o.Upper, -o.Lower, o.Guessed} }

// bound is an upper or lower bound derived from one call.
type bound struct {
	at    int64 // Unix ns
	value time.Duration
}

// evidence holds the recent bounds for a pair of hosts.
type evidence struct{ upper, lower []bound }

// put appends b, evicting the oldest bound if full.
func put(all []bound, b bound) []bound {
	if len(all) == MaxSamples {
		all = slices.Delete(all, 0, 1)
	}
	return append(all, b)
}

// offset returns the estimate at the given Unix time in nanoseconds.
func (e *evidence) offset(at int64) Offset {
	upper, hasUpper := robustBound(e.upper, at, 1)
	lower, hasLower := robustBound(e.lower, at, -1)
	if !hasUpper || !hasLower {
		return Offset{}
	}
	return newOffset(lower, upper)
}

// robustBound returns the drift-adjusted bound that remains after discarding the tightest quarter.
// sign is 1 for upper bounds and -1 for lower bounds.
func robustBound(all []bound, at, sign int64) (time.Duration, bool) {
	if len(all) < minSamples {
		return 0, false
	}
	var values [MaxSamples]int64
	for i, b := range all {
		age := at - b.at
		values[i] = sign*int64(b.value) + int64(Drift*float64(max(age, -age)))
	}
	slices.Sort(values[:len(all)])
	return time.Duration(sign * values[len(all)/4]), true
}
