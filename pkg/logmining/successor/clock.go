package successor

import "time"

// clockPeriod is the processing time for which a Clock keeps a maximum, so that it can move back.
const clockPeriod = int64(30 * time.Second)

// Clock estimates the event time of one service instance as the latest time that three consecutive
// records have reached, which ignores isolated outliers. The zero value is ready to use.
type Clock struct {
	recent            [2]int64
	current, previous int64 // maxima of the last two periods
	periodStart       int64
}

// Observe accounts for any record of the instance, given its event time and processing time.
func (c *Clock) Observe(at, arrival int64) {
	if arrival-c.periodStart > clockPeriod {
		c.previous, c.current, c.periodStart = c.current, 0, arrival
	}
	c.current = max(c.current, min(at, c.recent[0], c.recent[1]))
	c.recent = [2]int64{at, c.recent[0]}
}

// Idle reports whether the instance has not logged for about 15 minutes of processing time.
func (c *Clock) Idle(now int64) bool { return now-c.periodStart > staleAfter }

func (c *Clock) now() int64 { return max(c.current, c.previous) }
