package livetraces

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	. "github.com/triflow/triflow/services/assembly/internal/spantest"
)

func TestWheelFiresOnceAndOnTime(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var w timingWheel
		start := BaseTime().UnixNano()
		w.advance(start)

		due := make(map[uint32]int64)
		now, count := start, uint32(0)
		for range rapid.IntRange(1, 40).Draw(t, "steps") {
			for range rapid.IntRange(0, 3).Draw(t, "adds") {
				at := now + int64(rapid.IntRange(-1000, int(maxDeadline/time.Millisecond)).Draw(t, "ms"))*int64(time.Millisecond)
				count++
				due[count] = max(at, now)
				w.add(at, timer{slot: count})
			}

			now += int64(rapid.IntRange(0, 5000).Draw(t, "pass")) * int64(time.Millisecond)
			for _, c := range w.advance(now) {
				require.Contains(t, due, c.slot)
				require.LessOrEqual(t, due[c.slot], now)
				delete(due, c.slot)
			}

			for _, at := range due {
				require.Greater(t, at+2*int64(Tick), now)
			}
		}
	})
}

const maxDeadline = Tick * (wheelSize - 1)
