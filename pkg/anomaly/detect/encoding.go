package detect

import (
	"encoding/binary"
	"errors"
	"math"
)

// encodingVersion must change whenever the fields in walk do.
const encodingVersion = 5

// AppendBinary appends the state of the series, excluding its options, to b. It never fails.
func (s *Series) AppendBinary(b []byte) ([]byte, error) {
	c := codec{data: append(b, encodingVersion, byte(s.kind))}
	s.walk(&c)
	return c.data, nil
}

// UnmarshalBinary restores the state of a series of the same kind. On error, s is unchanged.
func (s *Series) UnmarshalBinary(data []byte) error {
	if len(data) < 2 || data[0] != encodingVersion || Kind(data[1]) != s.kind {
		return errors.New("detector state has a different version or series kind")
	}

	c := codec{data: data[2:], decoding: true}
	restored := New(s.kind, Options{FalseAlarmsPerDay: s.falseAlarmsPerDay, Silence: s.silence != nil})
	if restored.walk(&c); c.invalid || len(c.data) > 0 {
		return errors.New("detector state is malformed")
	}

	*s = *restored
	return nil
}

// walk encodes or decodes every field.
func (s *Series) walk(c *codec) {
	c.fields(&s.started, &s.lastAt, &s.interval, &s.observedAt, &s.step, &s.age, &s.origin, &s.expected)
	c.fields(&s.events, &s.trials, &s.smoothed, &s.seeded, s.recent[:])
	c.fields(&s.counter.previous, &s.counter.increases, &s.counter.decreases, &s.counter.active, s.counter.rates[:])
	if x := s.excess; x != nil {
		c.fields(&x.start, &x.baseRatio, &x.baseTrials, &x.events, &x.trials, &x.surplus, &x.points, &x.opened)
	}
	c.fields(&s.accumulator.weight, &s.accumulator.sum, &s.accumulator.weighted)
	e, a, r := &s.episode, &s.episode.anomaly, &s.repeats
	c.fields(&e.open, &e.severe, &e.points, &e.normal, &e.onset, &e.size, &e.accepted, &e.holdOff)
	c.fields(&a.Up, &a.Score, &a.Value, &a.Expected, &a.Scale, &a.Confidence, &a.Start, &a.Last, &a.End)
	a.Pattern = Pattern(c.bounded(int(a.Pattern), int(Flatline)))
	c.fields(&r.previous, &r.resolution, &r.length, &r.longest, &r.changes)
	if q := s.silence; q != nil {
		c.fields(&q.start, &q.zeros, &q.gaps, &q.mean, &q.variance, &q.longest, &q.value)
	}
	s.statistics.walk(c)
	s.forecaster.walk(c)
	s.schedule.walk(c)
}

func (s *schedule) walk(c *codec) {
	c.fields(&s.level, &s.scale, &s.surplus, &s.current.start, &s.current.length, &s.current.peak)

	for i := range s.jobs {
		j := &s.jobs[i]
		c.fields(&j.start, &j.length, &j.peak, &j.period, &j.runs)
	}
}

func (s *statistics) walk(c *codec) {
	c.fields(&s.points, &s.trialFactor, &s.center, s.errors[:], &s.short, &s.long, &s.rough, &s.usualRough)
	c.fields(&s.blocks, &s.blockPoints)

	for i := range s.tails {
		for j := range s.tails[i] {
			t := &s.tails[i][j]
			c.fields(&t.peak, &t.mean, &t.deviation, &t.first, &t.second, &t.limit)
		}
	}
}

func (f *forecaster) walk(c *codec) {
	y, seasonal := &f.cycle, f.profiles != nil
	c.fields(&f.points, &f.rebased, &f.slope, &f.scale, &seasonal)
	warmingUp := f.first != nil
	c.fields(&warmingUp)
	if warmingUp {
		if c.decoding {
			f.first = new([warmUpPoints]float64)
		}
		c.fields(f.first[:])
	}
	c.fields(&y.low, &y.high, &y.above, &y.matches, &y.crossed, &y.candidate, &y.period, &y.anchor)
	f.best = int32(c.bounded(int(f.best), daily))
	for i := range f.models {
		m := &f.models[i]
		c.fields(&m.level, &m.former, &m.scale, &m.bias, &m.points)
	}
	if !seasonal {
		return
	}
	if c.decoding {
		f.profiles = new([modelCount - cyclic]profile)
	}

	for i := range f.profiles {
		p := &f.profiles[i]
		bins := c.bounded(len(p.means), weeklyBins)
		spreads := bins * c.bounded(min(len(p.spreads), 1), 1)
		if c.decoding && bins > 0 {
			*p = newProfile(bins, spreads)
		}

		p.bin = int32(c.bounded(int(p.bin), max(bins-1, 0)))
		c.fields(p.means, p.spreads, &p.visits, &p.points, &p.sum, &p.absolute)
	}
}

// codec appends fields to data or consumes them from it.
type codec struct {
	data              []byte
	decoding, invalid bool
}

// word encodes and returns v, or returns the decoded value. size is in bytes.
func (c *codec) word(v uint64, size int) uint64 {
	if !c.decoding {
		c.data = binary.LittleEndian.AppendUint64(c.data, v)[:len(c.data)+size]
		return v
	}
	var buf [8]byte
	n := copy(buf[:size], c.data)
	c.data, c.invalid = c.data[n:], c.invalid || n < size
	return binary.LittleEndian.Uint64(buf[:])
}

// bounded is word for a value from 0 to limit, which is at most 255.
func (c *codec) bounded(v, limit int) int {
	v = int(c.word(uint64(v), 1))
	c.invalid = c.invalid || v > limit
	return min(v, limit)
}

func (c *codec) fields(fields ...any) {
	for _, field := range fields {
		switch p := field.(type) {
		case *bool:
			v := 0
			if *p {
				v = 1
			}

			*p = c.bounded(v, 1) == 1
		case *int32:
			*p = int32(c.word(uint64(*p), 4))
		case *int64:
			*p = int64(c.word(uint64(*p), 8))
		case *float64:
			*p = c.double(*p)
		case *float32:
			*p = c.single(*p)
		case []float32:
			for i := range p {
				p[i] = c.single(p[i])
			}
		case []float64:
			for i := range p {
				p[i] = c.double(p[i])
			}
		default:
			panic("detect: unsupported field type")
		}
	}
}

func (c *codec) double(v float64) float64 {
	return math.Float64frombits(c.word(math.Float64bits(v), 8))
}

func (c *codec) single(v float32) float32 {
	return math.Float32frombits(uint32(c.word(uint64(math.Float32bits(v)), 4)))
}
