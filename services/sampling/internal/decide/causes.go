package decide

// causePool interns causes with reference counts and reuses freed slots.
type causePool struct {
	list  []*Cause // nil for free slots
	refs  []uint32
	free  []uint32
	known map[Cause]uint32
}

func newCausePool() causePool { return causePool{known: map[Cause]uint32{}} }

// retain adds a reference to v and returns its slot. It copies the strings of a new cause.
func (c *causePool) retain(v rawCause) uint32 {
	idx, ok := c.known[Cause{
		Outcome: Outcome{Keep: v.keep, Matched: v.matched, Threshold: v.threshold, Policy: string(v.policy), Reason: string(v.reason), Completeness: v.completeness},
		Tenant:  string(v.tenant), Epoch: v.epoch, Term: v.term, Upgraded: v.upgraded,
	}]
	if !ok {
		cause := v.cause()
		idx = c.allocate(&cause)
		c.known[cause] = idx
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
