package threshold

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/bits"
	"strconv"
	"strings"
)

const (
	// Digits is the number of hex digits in 56 bits.
	Digits = 14
	// DefaultPrecision is the number of significant hex digits that the SDKs write.
	DefaultPrecision = 4
	// MinProbability is the smallest representable probability. Zero is not representable.
	MinProbability = 1.0 / space

	space     = 1 << 56
	hexBits   = 4
	hexDigits = "0123456789abcdef"
)

// Threshold is a rejection threshold in [0, 2^56). The zero value keeps every trace.
type Threshold uint64

// Randomness is the random value of a trace, in [0, 2^56).
type Randomness uint64

// Parse parses a `th` value: 1 to 14 lowercase hex digits, implicitly padded with trailing zeros.
func Parse(s string) (Threshold, error) {
	if len(s) == 0 || len(s) > Digits {
		return 0, fmt.Errorf("%d characters, want 1 to %d hex digits", len(s), Digits)
	}

	v, err := parseHex(s)
	if err != nil {
		return 0, err
	}
	return Threshold(v << (hexBits * (Digits - len(s)))), nil
}

// FromProbability returns the threshold for p in [2^-56, 1], rounded to precision (1 to 14) hex
// digits. Leading f digits do not count, so the relative error does not grow for small p.
func FromProbability(p float64, precision int) (Threshold, error) {
	if !(p >= MinProbability && p <= 1) { // also rejects NaN
		return 0, fmt.Errorf("%v, want 2^-56 to 1", p)
	}
	if precision < 1 || precision > Digits {
		return 0, fmt.Errorf("precision %d, want 1 to %d", precision, Digits)
	}

	t := space - uint64(math.Round(p*space))
	digits := min(precision+leadingF(t), Digits)
	drop := hexBits * (Digits - digits)
	// Rounding up cannot reach 2^56: the digit after the leading f's is at most e, and it is kept.
	half := uint64(1) << drop >> 1
	return Threshold((t + half) >> drop << drop), nil
}

// String returns the `th` value without trailing zeros.
func (t Threshold) String() string { return string(t.append(nil)) }

func (t Threshold) append(dst []byte) []byte {
	if t == 0 {
		return append(dst, '0')
	}

	for rest := uint64(t) << (64 - hexBits*Digits); rest != 0; rest <<= hexBits {
		dst = append(dst, hexDigits[rest>>(64-hexBits)])
	}
	return dst
}

// Keeps reports whether a trace with randomness r is sampled.
func (t Threshold) Keeps(r Randomness) bool { return uint64(r) >= uint64(t) }

// Probability returns the sampling probability, in [2^-56, 1].
func (t Threshold) Probability() float64 { return float64(space-uint64(t)) / space }

// AdjustedCount returns the number of traces that a kept trace represents, in [1, 2^56].
func (t Threshold) AdjustedCount() float64 { return space / float64(space-uint64(t)) }

// Multiply returns the threshold whose probability is the product of those of t and other.
func (t Threshold) Multiply(other Threshold) Threshold {
	if t == 0 || other == 0 {
		return max(t, other)
	}

	product, _ := FromProbability(max(t.Probability()*other.Probability(), MinProbability), DefaultPrecision) // in range
	return max(product, t, other)
}

// ParseRandomness parses an `rv` value: exactly 14 lowercase hex digits.
func ParseRandomness(s string) (Randomness, error) {
	if len(s) != Digits {
		return 0, fmt.Errorf("%d characters, want %d hex digits", len(s), Digits)
	}

	v, err := parseHex(s)
	return Randomness(v), err
}

// TraceIDRandomness returns the last 7 bytes of the trace ID, which apply when `rv` is absent.
func TraceIDRandomness(traceID [16]byte) Randomness {
	return Randomness(binary.BigEndian.Uint64(traceID[8:]) & (space - 1))
}

// Follow rescales r to agree with another trace's decision at threshold t: the result is at least t
// if and only if kept. Because t keeps the other trace with its own probability, the result remains
// uniformly distributed and can be used with any threshold.
func (r Randomness) Follow(t Threshold, kept bool) Randomness {
	from, width := uint64(0), uint64(t)
	if kept {
		from, width = uint64(t), space-uint64(t)
	}

	high, low := bits.Mul64(uint64(r), width)
	return Randomness(from + (high<<8 | low>>56))
}

// String returns the 14-digit `rv` value.
func (r Randomness) String() string { return string(r.append(nil)) }

func (r Randomness) append(dst []byte) []byte {
	for shift := hexBits * (Digits - 1); shift >= 0; shift -= hexBits {
		dst = append(dst, hexDigits[uint64(r)>>shift&(1<<hexBits-1)])
	}
	return dst
}

func parseHex(s string) (uint64, error) {
	if strings.Trim(s, hexDigits) != "" {
		return 0, fmt.Errorf("%q, want lower-case hex digits", s)
	}
	return strconv.ParseUint(s, 16, 64)
}

// leadingF counts the leading f digits of t.
func leadingF(t uint64) int { return bits.LeadingZeros64(^(t << 8)) / hexBits }
