package model

import (
	"math"
	"time"
)

// BoolToInt returns 1 for true and 0 for false.
func BoolToInt(b bool) int {
	if b {
		return 1
	}
	return 0
}

// Time converts Unix nanoseconds.
func Time(ns uint64) time.Time { return time.Unix(0, int64(ns)) }

// Duration converts nanoseconds, saturating on overflow.
func Duration(ns uint64) time.Duration { return time.Duration(min(ns, math.MaxInt64)) }
