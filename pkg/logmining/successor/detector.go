package successor

import (
	"slices"
	"time"
)

const (
	// maxOpen limits the concurrent tests, and maxEnded the findings that can still be retracted.
	maxOpen, maxEnded = 32, 32
	// staleAfter ends a test whose template no longer occurs.
	staleAfter = int64(15 * time.Minute)
	// acceptAfter is the duration after which a change is considered permanent.
	acceptAfter = int64(24 * time.Hour)
)

// Detector finds missing successors in the sequences of one service. A broken sequence starts a
// sequential test, and enters the baseline only if that test is dismissed. Its exported fields are
// the state to persist, for example with encoding/gob.
type Detector struct {
	Baseline Baseline
	// Findings holds the active and recently ended findings, oldest first.
	Findings []*Finding

	open []*Finding // undecided tests and active findings; nil until the first call to Add
}

// NewDetector returns a detector without history.
func NewDetector() *Detector { return &Detector{Baseline: Baseline{}} }

// Add tests and learns a complete, non-empty sequence. Sequences should be roughly in time order.
func (d *Detector) Add(s Sequence) {
	if d.open == nil {
		d.open = append([]*Finding{}, d.Findings...)
	}
	d.prune(s.Steps[0].First)
	for _, f := range d.open {
		if i := s.index(f.Template); i >= 0 && s.index(f.Successor) >= 0 {
			f.addIntact(s.Steps[i].First)
		}
	}
	rule, broken := d.Baseline.FirstBroken(s)
	if !broken {
		d.Baseline.Add(s)
		return
	}
	f := d.testFor(rule, s)
	if f == nil {
		return
	}
	if i := s.index(f.Template); i >= 0 {
		undecided := f.Detect == 0
		if f.addBroken(s, s.Steps[i].First); undecided && f.active() {
			d.record(f)
		}
	}
}

// testFor returns the test that explains a broken sequence, or nil if there are too many. Branches
// and concurrent steps let one fault break several rules, which share a template or a successor.
func (d *Detector) testFor(rule Rule, s Sequence) *Finding {
	var found *Finding
	for _, f := range d.open {
		related := f.Successor == rule.Successor || f.Template == rule.Template && s.index(f.Successor) < 0
		if related && f.active() {
			return f
		}
		if f.Rule == rule {
			found = f
		}
	}
	if found == nil && len(d.open) < maxOpen {
		found = &Finding{Change: Change{Rule: rule, Usual: d.usual(rule)}, Start: s.Steps[s.index(rule.Template)].First}
		d.open = append(d.open, found)
	}
	return found
}

// usual returns the counts of a rule so far. Leaving out the sequences that undecided tests
// withhold would overstate its share.
func (d *Detector) usual(rule Rule) Counts {
	c := d.Baseline.counts(rule)
	for _, f := range d.open {
		for _, s := range f.withheld {
			if s.index(rule.Template) >= 0 && s.index(rule.Successor) < 0 && 2*c.Missing < c.Total {
				c.Total++
				c.Missing++
			}
		}
	}
	return c
}

func (d *Detector) record(f *Finding) {
	if len(d.Findings) == maxOpen+maxEnded {
		i := slices.IndexFunc(d.Findings, func(f *Finding) bool { return !f.active() })
		d.Findings = slices.Delete(d.Findings, i, i+1)
	}
	d.Findings = append(d.Findings, f)
	d.open = slices.DeleteFunc(d.open, func(o *Finding) bool { return o.Detect == 0 && o.Successor == f.Successor })
}

// prune removes the tests that are over at the given event time.
func (d *Detector) prune(now int64) {
	d.open = slices.DeleteFunc(d.open, func(f *Finding) bool {
		switch {
		case f.End != 0:
		case f.Detect == 0 && f.dismissed():
			for _, s := range f.withheld {
				d.Baseline.Add(s)
			}
			f.end()
		case now-f.Test.Seen > staleAfter:
			f.end()
		case f.Last-f.Start > acceptAfter:
			for t, r := range d.Baseline {
				if r.isUsual(f.Successor) {
					delete(d.Baseline, t)
				}
			}
			f.end()
		}
		return f.End != 0
	})
}

// AddLate accounts for a record of a sequence that was already added. A finding is retracted once
// the successors of most of its examples have arrived.
func (d *Detector) AddLate(id string, t Template) {
	for _, list := range [][]*Finding{d.open, d.Findings} {
		for _, f := range list {
			if f.Successor != t || f.Retracted {
				continue
			}
			if i := slices.Index(f.Examples, id); i >= 0 {
				f.Examples, f.Changed = slices.Delete(f.Examples, i, i+1), true
				if f.Test.Refuted++; f.Test.Refuted > len(f.Examples) {
					f.Retracted = true
					f.end()
				}
			}
		}
	}
}

// EndAll ends the active findings. Call it when the service has stopped logging.
func (d *Detector) EndAll() {
	for _, f := range d.Findings {
		if f.active() {
			f.end()
		}
	}
}

// Merge replaces each template with the one that current returns for it.
func (d *Detector) Merge(current func(Template) Template) {
	for t := range d.Baseline {
		if current(t) != t {
			d.Baseline = d.Baseline.merged(current)
			break
		}
	}
	for _, f := range slices.Concat(d.open, d.Findings) {
		f.Rule = Rule{current(f.Template), current(f.Successor)}
	}
}
