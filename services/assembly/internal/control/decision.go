package control

import "fmt"

// Verdict is the outcome of a sampling decision.
type Verdict uint8

// Verdict values.
const (
	Undecided Verdict = iota
	Keep
	Drop
)

// String returns the verdict's name.
func (v Verdict) String() string { return [...]string{"undecided", "keep", "drop"}[v%3] }

// DecisionInfo describes the sampling decisions for a trace or its late spans.
type DecisionInfo struct {
	// Final is the authoritative verdict, or Undecided if it has expired.
	Final Verdict
	// Proposed is this instance's verdict, or Undecided if it proposed none.
	Proposed Verdict
	// Provisional reports that Proposed was applied locally before it could be committed.
	Provisional bool
	// Upgraded reports that an earlier drop was changed to keep.
	Upgraded bool
	// Late reports that the spans arrived after the trace was decided.
	Late bool
	// Failed reports that a span has an error.
	Failed bool
	// Unsampled is Analysis.Unsampled.
	Unsampled bool
}

// Conflict returns the most significant disagreement between decisions, or empty strings. Dropping
// a head-sampled trace is not a conflict, nor is a different proposal based only on late spans.
func (i *DecisionInfo) Conflict() (cause Cause, detail string) {
	differs := i.Proposed != Undecided && i.Final != Undecided && i.Proposed != i.Final
	switch {
	case i.Provisional && differs:
		return ProvisionalChanged, fmt.Sprintf("provisional decision %v was made while no voter was reachable, but the final decision is %v", i.Proposed, i.Final)
	case i.Upgraded:
		return UpgradedDrop, "the decision was upgraded from drop to keep"
	case i.Late && i.Failed && i.Final == Drop:
		return LateError, "an error span arrived after the trace was dropped"
	case !i.Late && differs:
		return EarlierDecision, fmt.Sprintf("this instance proposed %v, but another had already decided %v", i.Proposed, i.Final)
	case !i.Late && i.Unsampled && i.Final == Keep:
		return FlagAgainstDecision, "the trace was kept although its spans are flagged as not sampled"
	}
	return "", ""
}
