// Package successor detects log templates that are no longer followed by their usual successor,
// as happens after a silent early return.
//
// A Buffer groups records into sequences and decides when they are complete. A Detector tests
// complete sequences against a Baseline as they arrive, and Compare tests two given periods. Times
// are Unix nanoseconds. No type is safe for concurrent use.
package successor

import "slices"

const (
	// A successor is usual if it follows in minShare of at least minSupport sequences.
	minShare   = 0.9
	minSupport = 10
	// minBranchSupport is the number of sequences that establish an alternative branch.
	minBranchSupport = 3
	// maxCount is the count at which the statistics of a template are halved, so that they age.
	maxCount = 4096
)

// Template identifies a log template.
type Template uint64

// Step summarizes the records of one template in a sequence.
type Step struct {
	Template    Template
	First, Last int64
	// Warning is set for a severity of warning or higher. Such a step is never an ordinary branch.
	Warning bool
}

// Sequence holds the records of one service in one trace or session.
type Sequence struct {
	ID string
	// Steps has one entry per template, ordered by First.
	Steps []Step
}

func (s Sequence) index(t Template) int {
	return slices.IndexFunc(s.Steps, func(step Step) bool { return step.Template == t })
}

// Rule states that sequences with Template also contain Successor.
type Rule struct{ Template, Successor Template }

// Baseline holds the supports of sequential patterns of one and two templates.
type Baseline map[Template]*row

type row struct {
	Count int32
	Pairs map[Template]pair
}

// pair counts the sequences in which a second template occurs with the template of a row.
type pair struct {
	Together int32
	After    int32 // at the same time or later
	Distance int32 // sum of the differences in position
}

func (b Baseline) row(t Template) *row {
	r := b[t]
	if r == nil {
		r = &row{Pairs: map[Template]pair{}}
		b[t] = r
	}
	return r
}

// Add learns a normal sequence.
func (b Baseline) Add(s Sequence) {
	for i, step := range s.Steps {
		r := b.row(step.Template)
		for j, other := range s.Steps {
			if i == j {
				continue
			}
			p := r.Pairs[other.Template]
			p.Together++
			p.Distance += int32(j - i)
			if other.Last >= step.First {
				p.After++
			}
			r.Pairs[other.Template] = p
		}
		if r.Count++; r.Count >= maxCount {
			r.halve()
		}
	}
}

func (r *row) halve() {
	pairs := map[Template]pair{}
	for t, p := range r.Pairs {
		if p.Together > 1 {
			pairs[t] = pair{p.Together / 2, p.After / 2, p.Distance / 2}
		}
	}
	r.Count, r.Pairs = r.Count/2, pairs
}

// Shrink halves all counts and drops those that reach zero.
func (b Baseline) Shrink() {
	for t, r := range b {
		if r.halve(); r.Count == 0 {
			delete(b, t)
		}
	}
}

// Size returns the number of templates and pairs.
func (b Baseline) Size() (n int) {
	for _, r := range b {
		n += 1 + len(r.Pairs)
	}
	return n
}

// merged returns a baseline in which the counts of merged templates are added up.
func (b Baseline) merged(current func(Template) Template) Baseline {
	out := Baseline{}
	for t, r := range b {
		// Merged templates may have occurred in the same sequences, so the sums are capped.
		sums := map[Template]pair{}
		for other, p := range r.Pairs {
			sums[current(other)] = sums[current(other)].plus(p, r.Count)
		}
		delete(sums, current(t))
		into := out.row(current(t))
		into.Count += r.Count
		for other, p := range sums {
			into.Pairs[other] = into.Pairs[other].plus(p, into.Count)
		}
	}
	return out
}

func (p pair) plus(q pair, limit int32) pair {
	return pair{min(limit, p.Together+q.Together), min(limit, p.After+q.After), p.Distance + q.Distance}
}

func (b Baseline) counts(rule Rule) Counts {
	r := b[rule.Template]
	return Counts{Total: int(r.Count), Missing: int(r.Count - r.Pairs[rule.Successor].Together)}
}

// FirstBroken returns the earliest usual successor that s lacks and the closest step before it. It
// returns false if there is none or s takes another branch. A step that is out of order is not missing.
func (b Baseline) FirstBroken(s Sequence) (Rule, bool) {
	for i, step := range s.Steps {
		next, missing := b.nearestMissing(step.Template, s)
		if missing == 0 {
			continue
		}
		// A later step may predict a missing step that precedes next.
		rule := Rule{step.Template, next}
		for _, later := range s.Steps[i+1:] {
			if r := b[later.Template]; r.isUsual(rule.Successor) && r.distance(rule.Successor) > 0 {
				rule.Template = later.Template
				rule.Successor, missing = b.nearestMissing(later.Template, s)
			}
		}
		if !b.isBranch(s, rule, missing) {
			return rule, true
		}
	}
	return Rule{}, false
}

func (r *row) isUsual(t Template) bool { return r != nil && r.isFrequent(r.Pairs[t]) }

func (r *row) isFrequent(p pair) bool {
	return r.Count >= minSupport && float64(p.After) >= minShare*float64(r.Count)
}

func (r *row) distance(t Template) float64 {
	return float64(r.Pairs[t].Distance) / float64(r.Pairs[t].Together)
}

// nearestMissing counts the usual successors of t that s lacks, and returns the nearest one.
func (b Baseline) nearestMissing(t Template, s Sequence) (nearest Template, missing int) {
	r := b[t]
	if r == nil {
		return 0, 0
	}
	best := 0.0
	for next, p := range r.Pairs {
		if !r.isFrequent(p) || s.index(next) >= 0 {
			continue
		}
		if d := r.distance(next); missing == 0 || d < best || d == best && next < nearest {
			nearest, best = next, d
		}
		missing++
	}
	return nearest, missing
}

// isBranch reports whether s has a known alternative to the successor, or an unknown template for
// each missing one, as happens when a message is reworded or its templates are not merged yet.
func (b Baseline) isBranch(s Sequence, rule Rule, missing int) bool {
	from := s.Steps[s.index(rule.Template)]
	for _, step := range s.Steps {
		r := b[step.Template]
		switch {
		case step.Warning || step.Template == from.Template:
		case r == nil || r.Count < minBranchSupport:
			if step.Last >= from.First {
				missing--
			}
		case r.Pairs[from.Template].Together >= minBranchSupport && 2*r.Pairs[rule.Successor].Together < r.Pairs[from.Template].Together:
			return true
		}
	}
	return missing <= 0
}
