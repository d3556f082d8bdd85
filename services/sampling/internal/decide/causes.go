package decide

// causePool interns causes with reference counts and reuses freed slots.
type causePool struct {
	list  []*Cause // nil for free slots
	refs  []uint32
	free  []uint32
	known map[Cause]uint32
}

func newCausePool() causePool { return causePool{known: map[Cause]uint32{}} }

// retain adds a reference to v and returns its slot.
func (c *causePool) retain(v Cause) uint32 {
	idx, ok := c.known[v]
	if !ok {
		idx = c.allocate(new(v))
		c.known[v] = idx
	}
	c.refs[idx]++
	return idx
}

func (c *causePool) allocate(v *Cause) uint32 {
	if n := len(c.free); n > 0 {
		idx := c.free[n-1]
		c.free = c.free[:n-1]
		c.list[idx] = v
		return idx
	}

	c.list = append(c.list, v)
	c.refs = append(c.refs, 0)
	return uint32(len(c.list) - 1)
}

// release drops a reference and frees the slot when none remain.
func (c *causePool) release(idx uint32) {
	if c.refs[idx]--; c.refs[idx] > 0 {
		return
	}
	delete(c.known, *c.list[idx])
	c.list[idx] = nil
	c.free = append(c.free, idx)
}
