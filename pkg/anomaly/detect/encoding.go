package detect

import (
	"errors"
	"math/bits"
)

const (
	// encodingVersion must change whenever the fields in walk do.
	encodingVersion = 6
	// fixedWidthVersion has the same fields, but stores each of them in full. It is only read.
	fixedWidthVersion = 5
	// compactVersion omits the tails of a series that has never varied. It is not stored durably.
	compactVersion = 0x80 | encodingVersion
	// MaxEncodedBytes is an upper bound on the output of AppendBinary.
	MaxEncodedBytes = 2700
)

// AppendBinary appends the state of the series, excluding its options, to b. It never fails. A quiet
// series takes about 500 bytes, and 1,100 more with its daily and weekly profiles; see Trim.
func (s *Series) AppendBinary(b []byte) ([]byte, error) { return s.encode(b, encodingVersion), nil }

// AppendCompact is like AppendBinary, but a constant series takes about 200 bytes less. Only the same release
// can read the result.
func (s *Series) AppendCompact(b []byte) []byte { return s.encode(b, compactVersion) }

func (s *Series) encode(b []byte, version byte) []byte {
	var c codec
	c.compact = version == compactVersion
	s.walk(&c)

	b = append(b, version, byte(s.kind))
	return append(b, c.buffer[:c.position]...)
}

// UnmarshalBinary replaces the state with that of a series of the same kind, and reuses its memory.
// Discard s after an error.
func (s *Series) UnmarshalBinary(data []byte) error {
	if len(data) < 2 || Kind(data[1]) != s.kind {
		return errors.New("detector state has a different series kind")
	}
	if data[0] != encodingVersion && data[0] != compactVersion && data[0] != fixedWidthVersion {
		return errors.New("detector state has an unknown version")
	}

	*s = Series{
		kind: s.kind, falseAlarmsPerDay: s.falseAlarmsPerDay, sensitivity: s.sensitivity, excess: s.excess, silence: s.silence,
		baseline: baseline{forecaster: forecaster{first: s.forecaster.first, profiles: s.forecaster.profiles}},
	}
	var c codec
	c.decoding = true
	c.fixedWidth = data[0] == fixedWidthVersion
	c.compact = data[0] == compactVersion
	fields := data[2:]
	copy(c.buffer[:], fields)

	s.walk(&c)
	if c.invalid || len(fields) > bufferBytes || c.position != uint(len(fields)) {
		return errors.New("detector state is malformed")
	}
	return nil
}

// round reduces the averages to the precision in which they are encoded.
func (s *Series) round() {
	t := &s.statistics
	for _, p := range [...]*float64{&s.smoothed, &s.forecaster.scale, &t.trialFactor, &t.short, &t.long, &t.rough, &t.usualRough} {
		*p = float64(float32(*p))
	}
}

// walk encodes or decodes every field. Decoding requires that the fields of optional parts are zero.
func (s *Series) walk(c *codec) {
	c.flag(&s.started)
	c.integer(&s.lastAt, 0)
	c.number(&s.interval)
	c.integer(&s.observedAt, s.lastAt)
	c.number(&s.step)
	c.number(&s.age)
	c.number(&s.origin)
	c.double(&s.expected)
	c.number(&s.events)
	c.number(&s.trials)
	c.average(&s.smoothed)
	c.count(&s.seeded)
	if c.optional(s.recent != recentScores{}) {
		c.singles(s.recent[:])
	}

	s.counter.walk(c)
	if s.excess != nil {
		s.excess.walk(c)
	}
	s.accumulator.walk(c)
	s.episode.walk(c)
	s.repeats.walk(c)
	if s.silence != nil {
		s.silence.walk(c)
	}
	s.statistics.walk(c)
	s.forecaster.walk(c)
	s.schedule.walk(c)
}

func (n *counter) walk(c *codec) {
	c.number(&n.previous)
	c.count(&n.increases)
	c.count(&n.decreases)
	c.flag(&n.active)
	if c.optional(n.rates != [minPoints]float32{}) {
		c.singles(n.rates[:])
	}
}

func (x *excess) walk(c *codec) {
	c.integer(&x.start, 0)
	c.single(&x.baseRatio)
	c.single(&x.baseTrials)
	c.single(&x.events)
	c.single(&x.trials)
	c.single(&x.surplus)
	c.count(&x.points)
	c.flag(&x.opened)
}

func (a *accumulator) walk(c *codec) {
	if c.optional(*a != accumulator{}) {
		c.number(&a.weight)
		c.number(&a.sum)
		c.flag(&a.weighted)
	}
}

func (e *episode) walk(c *codec) {
	c.flag(&e.open)
	c.flag(&e.severe)
	c.count(&e.points)
	c.count(&e.normal)
	c.integer(&e.onset, 0)
	c.number(&e.size)
	c.number(&e.accepted)
	c.number(&e.holdOff)

	a := &e.anomaly
	if !c.optional(*a != Anomaly{}) {
		return
	}

	c.flag(&a.Up)
	c.double(&a.Score)
	c.double(&a.Value)
	c.double(&a.Expected)
	c.double(&a.Scale)
	c.double(&a.Confidence)
	c.integer(&a.Start, 0)
	c.integer(&a.Last, a.Start)
	c.integer(&a.End, a.Start)
	a.Pattern = Pattern(c.bounded(int(a.Pattern), int(Flatline)))
}

func (r *repeats) walk(c *codec) {
	c.number(&r.previous)
	c.number(&r.resolution)
	c.smallNumber(&r.length)
	c.smallNumber(&r.longest)
	c.smallNumber(&r.changes)
}

func (q *silence) walk(c *codec) {
	c.integer(&q.start, 0)
	c.single(&q.zeros)
	c.single(&q.gaps)
	c.single(&q.mean)
	c.single(&q.variance)
	c.single(&q.longest)
	c.single(&q.value)
}

func (s *schedule) walk(c *codec) {
	c.single(&s.level)
	c.single(&s.scale)
	c.single(&s.surplus)
	if c.optional(s.current != burst{}) {
		s.current.walk(c)
	}

	for i := range s.jobs {
		if j := &s.jobs[i]; c.optional(*j != job{}) {
			j.walk(c)
			c.smallNumber(&j.period)
			c.count(&j.runs)
		}
	}
}

func (b *burst) walk(c *codec) {
	c.double(&b.start)
	c.smallNumber(&b.length)
	c.single(&b.peak)
}

func (s *statistics) walk(c *codec) {
	c.number(&s.points)
	c.average(&s.trialFactor)
	c.double(&s.center)
	c.singles(s.errors[:])
	c.average(&s.short)
	c.average(&s.long)
	c.average(&s.rough)
	c.average(&s.usualRough)
	c.count(&s.blocks)
	c.count(&s.blockPoints)

	if c.compact && !c.optional(s.tails != [statisticCount][2]tail{}) {
		return
	}

	for i := range s.tails {
		c.tail(&s.tails[i][0])
		c.tail(&s.tails[i][1])
	}
}

func (f *forecaster) walk(c *codec) {
	seasonal, warmingUp := f.profiles != nil, f.first != nil
	c.number(&f.points)
	c.smallNumber(&f.rebased)
	c.double(&f.slope)
	c.average(&f.scale)
	c.flag(&seasonal)
	c.flag(&warmingUp)

	f.first = allocatedIf(warmingUp, f.first)
	for i := 0; warmingUp && i < warmUpPoints; i++ {
		c.number(&f.first[i])
	}

	f.cycle.walk(c)
	f.best = int32(c.bounded(int(f.best), daily))
	for i := range f.models {
		if m := &f.models[i]; c.optional(*m != model{}) {
			c.double(&m.level)
			c.smallNumber(&m.former)
			c.single(&m.scale)
			c.single(&m.bias)
			c.smallNumber(&m.points)
		}
	}

	f.profiles = allocatedIf(seasonal, f.profiles)
	for i := 0; seasonal && i < len(f.profiles); i++ {
		f.profiles[i].walk(c)
	}
}

// allocatedIf returns nil unless needed is set. Otherwise it returns p, or a new value if p is nil.
func allocatedIf[T any](needed bool, p *T) *T {
	switch {
	case !needed:
		return nil
	case p == nil:
		return new(T)
	}
	return p
}

func (y *cycle) walk(c *codec) {
	c.single(&y.low)
	c.single(&y.high)
	c.flag(&y.above)
	c.count(&y.matches)
	c.number(&y.crossed)
	c.number(&y.candidate)
	c.number(&y.period)
	c.number(&y.anchor)
}

func (p *profile) walk(c *codec) {
	bins := c.bounded(len(p.means), weeklyBins)
	spreads := bins * c.bounded(min(len(p.spreads), 1), 1)
	if c.decoding {
		*p = profile{means: resized(p.means, bins), spreads: resized(p.spreads, spreads)}
	}

	p.bin = int32(c.bounded(int(p.bin), max(bins-1, 0)))
	if !c.fixedWidth && c.optional(p.isTrimmed()) {
		p.walkKept(c)
	} else {
		c.singles(p.means)
		c.singles(p.spreads)
	}

	c.count(&p.visits)
	c.count(&p.points)
	c.smallNumber(&p.sum)
	c.smallNumber(&p.absolute)
}

// walkKept encodes or decodes the bins of a trimmed profile.
func (p *profile) walkKept(c *codec) {
	for i := range p.kept {
		p.kept[i] = c.varying(p.kept[i])
		for rest := p.kept[i]; rest != 0; rest &= rest - 1 {
			bin := 64*i + bits.TrailingZeros64(rest)
			if bin >= len(p.means) {
				c.invalid = true
				return
			}

			c.single(&p.means[bin])
			if len(p.spreads) > 0 {
				c.single(&p.spreads[bin])
			}
		}
	}
}

// resized returns n unspecified values, in the memory of buffer if it is large enough.
func resized(buffer []float32, n int) []float32 {
	if n > cap(buffer) {
		return make([]float32, n)
	}
	return buffer[:n]
}
