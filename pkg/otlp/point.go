package otlp

import (
	"math"

	"github.com/triflow/triflow/pkg/otlp/internal/wire"
)

// isMonotonicDelta reports whether the Sum at rng is monotonic and has delta temporality.
func isMonotonicDelta(b []byte, rng Range) bool {
	var delta, monotonic bool
	for c := wire.NewCursor(b, rng); c.Next(); {
		switch {
		case c.Num == 2 && c.Type == wire.Varint:
			delta = c.Val == 1
		case c.Num == 3 && c.Type == wire.Varint:
			monotonic = c.Val != 0
		}
	}
	return delta && monotonic
}

// negativeValueAt returns the offset of the value of the NumberDataPoint at rng if it is negative,
// and otherwise 0. The value of a point with the NO_RECORDED_VALUE flag is ignored.
func negativeValueAt(b []byte, rng Range) int {
	var at int
	var negative, unrecorded bool
	for c := wire.NewCursor(b, rng); c.Next(); {
		switch {
		case c.Num == 4 && c.Type == wire.Fixed64:
			at, negative = c.Start, math.Float64frombits(c.Val) < 0
		case c.Num == 6 && c.Type == wire.Fixed64:
			at, negative = c.Start, int64(c.Val) < 0
		case c.Num == 8 && c.Type == wire.Varint:
			unrecorded = c.Val&1 != 0
		}
	}
	if !negative || unrecorded {
		return 0
	}
	return at
}
