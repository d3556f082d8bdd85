package successor

import (
	"cmp"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"
)

const (
	// A sequence is complete after twice the usual longest gap between records, within these bounds.
	minTimeout, maxTimeout = int64(30 * time.Second), int64(10 * time.Minute)
	// maxSteps limits the distinct templates of a sequence. Longer sequences are discarded.
	maxSteps = 64
	// maxGaps is the number of recent gaps that determine the timeout.
	maxGaps = 1024
	// sequenceSize is the memory of an empty sequence, in steps.
	sequenceSize = 5
)

// Record is a log record in a trace or session.
type Record struct {
	Template Template
	Warning  bool
	// Time is the event time, and Arrival the processing time.
	Time, Arrival int64
	// Clock is the clock of the instance that wrote the record.
	Clock *Clock
}

type openSequence struct {
	Sequence
	first, last, arrival int64
	clock                *Clock
	due                  int64 // arrival when the timeout was first exceeded, or 0
}

// Buffer groups the records of one service into sequences. The zero value is empty.
type Buffer struct {
	open   map[uint64]*openSequence // by hash of the ID
	closed map[uint64]int64         // time of the last record, by hash of the ID
	order  []uint64                 // keys of closed, oldest first
	gaps   []int64                  // oldest first
	size   int
	// mask samples sequences: those whose hash has one of its bits set are ignored.
	mask uint64
}

// Add adds a record to the sequence with the given ID. If that sequence has recently been returned
// by Complete, it reports that the record is late instead.
func (b *Buffer) Add(id []byte, r Record) (late bool) {
	key := xxhash.Sum64(id)
	s := b.open[key]
	if s == nil {
		if last, ok := b.closed[key]; ok {
			b.addGap(r.Time - last)
			b.closed[key] = max(last, r.Time)
			return true
		}
		if key&b.mask != 0 {
			return false
		}
		if b.open == nil {
			b.open, b.closed = map[uint64]*openSequence{}, map[uint64]int64{}
		}
		s = &openSequence{Sequence: Sequence{ID: string(id)}, first: r.Time, last: r.Time}
		b.open[key] = s
		b.size += sequenceSize
	}
	b.addGap(max(r.Time-s.last, s.first-r.Time))
	if r.Time >= s.last {
		s.last, s.clock = r.Time, r.Clock
	}
	s.first, s.arrival = min(s.first, r.Time), r.Arrival
	if n := len(s.Steps); n <= maxSteps {
		s.add(Step{r.Template, r.Time, r.Time, r.Warning})
		b.size += len(s.Steps) - n
	}
	return false
}

func (s *Sequence) add(step Step) {
	i := s.index(step.Template)
	if i < 0 {
		s.Steps = append(s.Steps, step)
		return
	}
	old := s.Steps[i]
	s.Steps[i] = Step{step.Template, min(old.First, step.First), max(old.Last, step.Last), old.Warning || step.Warning}
}

func (b *Buffer) addGap(gap int64) {
	if gap > 0 && gap <= maxTimeout {
		b.gaps = append(b.gaps[max(0, len(b.gaps)+1-maxGaps):], gap)
	}
}

func (b *Buffer) timeout() int64 {
	if len(b.gaps) == 0 || 2*slices.Max(b.gaps) <= minTimeout {
		return minTimeout
	}
	sorted := slices.Sorted(slices.Values(b.gaps))
	return min(max(2*sorted[len(sorted)*99/100], minTimeout), maxTimeout)
}

// Complete removes and returns, in time order, the sequences whose instance has logged beyond their
// timeout. It stops at the first one with a record that arrived after settled. Sequences of an
// instance that has stopped logging are eventually discarded. current resolves merged templates.
func (b *Buffer) Complete(settled int64, current func(Template) Template) (complete []Sequence) {
	var due []*openSequence
	timeout := b.timeout()
	for key, s := range b.open {
		if s.clock.now()-s.last >= timeout {
			due = append(due, s)
		} else if settled-s.arrival > 2*maxTimeout {
			b.remove(key)
		}
	}
	slices.SortFunc(due, func(a, b *openSequence) int { return cmp.Or(cmp.Compare(a.last, b.last), cmp.Compare(a.ID, b.ID)) })
	for _, s := range due {
		// A sequence that keeps receiving old records must not block the others.
		if s.arrival > settled {
			if s.due = cmp.Or(s.due, s.arrival); settled-s.due < minTimeout {
				break
			}
		}
		key := xxhash.Sum64String(s.ID)
		b.remove(key)
		b.closed[key], b.order = s.last, append(b.order, key)
		if len(s.Steps) <= maxSteps {
			complete = append(complete, s.resolve(current))
		}
	}
	return complete
}

// resolve combines the steps of merged templates and sorts them in place. Ties keep arrival order.
func (s Sequence) resolve(current func(Template) Template) Sequence {
	out := Sequence{ID: s.ID, Steps: s.Steps[:0]}
	for _, step := range s.Steps {
		step.Template = current(step.Template)
		out.add(step)
	}
	slices.SortStableFunc(out.Steps, func(a, b Step) int { return cmp.Compare(a.First, b.First) })
	return out
}

func (b *Buffer) remove(key uint64) {
	b.size -= sequenceSize + len(b.open[key].Steps)
	delete(b.open, key)
}

// Size returns the memory of the open sequences, in units of about 32 bytes.
func (b *Buffer) Size() int { return b.size }

// Forget limits the completed sequences whose late records are recognized to the last n.
func (b *Buffer) Forget(n int) {
	for ; len(b.order) > n; b.order = b.order[1:] {
		delete(b.closed, b.order[0])
	}
}

// SampleLess halves the fraction of sequences that are buffered, including the open ones.
func (b *Buffer) SampleLess() {
	b.mask = b.mask<<1 | 1
	for key := range b.open {
		if key&b.mask != 0 {
			b.remove(key)
		}
	}
}

// SampleMore undoes one call to SampleLess for future records. Sequences in progress then lack
// their first steps, which breaks no rule.
func (b *Buffer) SampleMore() { b.mask >>= 1 }
