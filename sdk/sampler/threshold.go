package sampler

import (
	"encoding/binary"
	"fmt"
	"math"
	"strings"

	"go.opentelemetry.io/otel/trace"
)

const (
	digits    = 14      // hex digits in 56 bits
	hexBits   = 4       // bits per hex digit
	space     = 1 << 56 // the number of values of R and T
	minRatio  = 1.0 / space
	precision = 4 // significant digits of a threshold, the specification's default
)

// threshold is T, 0 to 2^56 − 1.
type threshold uint64

// randomness is R, 0 to 2^56 − 1.
type randomness uint64

// fromRatio converts a ratio in [2^-56, 1] to a threshold with the given number of significant
// digits. As in the specification, leading f digits do not count, which bounds the relative error
// of small ratios. Leading zeros do, so a ratio close to 1 may round to 1.
func fromRatio(ratio float64, significant int) threshold {
	t := space - uint64(math.Round(ratio*space))
	_, exponent := math.Frexp(ratio)
	kept := min(digits, significant+exponent/-hexBits)
	drop := hexBits * (digits - kept)
	half := uint64(1) << drop >> 1
	return threshold((t + half) >> drop << drop)
}

// String returns the th encoding: hex digits without trailing zeros, or "0" to sample everything.
func (t threshold) String() string {
	if s := strings.TrimRight(fmt.Sprintf("%0*x", digits, uint64(t)), "0"); s != "" {
		return s
	}
	return "0"
}

// traceIDRandomness returns the last seven bytes, which W3C Trace Context Level 2 makes random.
func traceIDRandomness(id trace.TraceID) randomness {
	return randomness(binary.BigEndian.Uint64(id[8:]) & (space - 1))
}
