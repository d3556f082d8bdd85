package successor

import (
	"math"
	"time"
)

const (
	// minDuration excludes the sequences that a crash or a lost batch cuts off at one instant.
	minDuration = int64(5 * time.Second)
	// A finding ends after minRecovery of normal sequences with a log-likelihood ratio of
	// recoveryEvidence.
	minRecovery      = int64(30 * time.Second)
	recoveryEvidence = 10
	// maxWithheld limits the broken sequences that a test keeps out of the baseline until it is decided.
	maxWithheld = 100
)

// Finding is an interval in which a rule held significantly less often than usual.
type Finding struct {
	// Change covers the sequences from Start to Last. Its rule follows template merges.
	Change
	// Original is the rule at detection. Together with Start, it identifies the finding.
	Original Rule
	// End is 0 while the finding is active.
	Start, Detect, Last, End int64
	// Retracted is set if the successors arrived late.
	Retracted bool
	// Changed is set by every update. The caller may clear it.
	Changed bool
	// Test is exported for encoding only.
	Test testState

	withheld []Sequence
}

type testState struct {
	Counts Counts // since Start
	// Sum is a Bernoulli CUSUM (Page 1954): evidence of a fault before detection, and of recovery after.
	Sum     float64
	Seen    int64 // time of the latest sequence
	Normal  int64 // time of the first sequence after Last, or 0
	Refuted int   // examples whose successor arrived late
}

func (f *Finding) active() bool { return f.Detect != 0 && f.End == 0 }

// rates returns the probability of a missing successor without and with a fault.
func (f *Finding) rates() (normal, faulty float64) {
	normal = (float64(f.Usual.Missing) + 0.5) / float64(f.Usual.Total+1)
	drop := 0.12
	if f.Detect != 0 {
		drop = min(max(f.Usual.Share()-f.Observed.Share(), minDrop), 0.3)
	}
	return normal, normal + drop
}

// addBroken counts a sequence that lacks the successor.
func (f *Finding) addBroken(s Sequence, at int64) {
	t := &f.Test
	t.Counts.Total++
	t.Counts.Missing++
	t.Seen = max(t.Seen, at)
	normal, faulty := f.rates()
	if f.Detect != 0 {
		if t.Sum -= math.Log(faulty / normal); t.Sum <= 0 {
			t.Sum, t.Normal = 0, 0
			f.Observed, f.Last, f.Changed = t.Counts, t.Seen, true
			f.addExample(s.ID)
		}
		return
	}
	t.Sum += math.Log(faulty / normal)
	f.Observed, f.Last = t.Counts, t.Seen
	f.addExample(s.ID)
	if len(f.withheld) < maxWithheld {
		f.withheld = append(f.withheld, s)
	}
	if f.Last-f.Start >= minDuration && f.Significant() {
		f.Detect, f.Original, f.Changed = f.Last, f.Rule, true
		f.withheld, t.Sum = nil, 0
	}
}

// addIntact counts a sequence that has the successor.
func (f *Finding) addIntact(at int64) {
	t := &f.Test
	t.Counts.Total++
	t.Seen = max(t.Seen, at)
	normal, faulty := f.rates()
	evidence := math.Log((1 - normal) / (1 - faulty))
	if f.Detect == 0 {
		t.Sum -= evidence
		return
	}
	if t.Normal == 0 {
		t.Normal = t.Seen
	}
	// The cap lets a fault that resumes at high traffic cancel the recovery.
	t.Sum = min(t.Sum+evidence, 2*recoveryEvidence)
	if t.Sum >= recoveryEvidence && t.Seen-t.Normal >= minRecovery {
		f.end()
	}
}

// dismissed reports whether an undecided test has failed to show a change.
func (f *Finding) dismissed() bool {
	return f.Test.Sum <= 0 || len(f.withheld) == maxWithheld && !f.Significant()
}

func (f *Finding) end() { f.End, f.Changed = max(f.Last, f.Test.Normal), true }
