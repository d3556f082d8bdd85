package joint

import "slices"

type point struct {
	At    int64
	Value float64
}

// position holds the last two evaluated times and the highest one.
type position struct{ Last, Previous, Highest int64 }

func (p *position) advance(at int64) { p.Previous, p.Last, p.Highest = p.Last, at, max(p.Highest, at) }

// covers reports whether a time has been evaluated or passed. One timestamp from the future does not
// make the following points late.
func (p *position) covers(at int64) bool {
	return at == p.Highest || at == p.Last || at <= min(p.Last, p.Previous)
}

// column buffers the points of one series.
type column struct {
	position
	series   Series
	points   []point // oldest first; those before next have been evaluated
	next     int32
	idleRows uint8 // since the last evaluated point
}

// insert adds a point or replaces the one with the same time. It reports whether it added one.
func (c *column) insert(p point) bool {
	if c.covers(p.At) {
		return false
	}

	i := len(c.points)
	for ; i > int(c.next) && c.points[i-1].At >= p.At; i-- {
		if c.points[i-1].At == p.At {
			c.points[i-1] = p
			return false
		}
	}

	c.points = slices.Insert(c.points, i, p)
	return true
}

func (c *column) pending() []point { return c.points[c.next:] }

func (c *column) empty() bool { return len(c.points) == 0 }

// oldest returns the time of the next point. c must not be empty.
func (c *column) oldest() int64 { return c.points[c.next].At }

// pop removes the next point and returns its value.
func (c *column) pop() float64 {
	const retainedCapacity = 2
	p := c.points[c.next]
	c.advance(p.At)
	c.idleRows = 0
	if c.next++; int(c.next)*2 >= len(c.points) {
		c.points, c.next = append(c.points[:0], c.points[c.next:]...), 0
	}
	if c.empty() && cap(c.points) > retainedCapacity {
		c.points = nil
	}
	return p.Value
}
