// Package alert keeps the state of each harm that a detector reports. As in Prometheus, an alert is identified by its
// key, and does not depend on the alerts of other keys. These are all transitions:
//
//	(none)   → firing    a detector reports harm that continues no alert
//	firing   → resolved  the detector reports its end, or has not reported it for RetractionTime
//	firing   → resolved  the harm returns with other errors, and so becomes another alert
//	resolved → firing    the harm has not paused after all, or returns with the same errors
//
// The package is pure, and its times are event times.
package alert

import (
	"cmp"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
)

const (
	// RetractionTime spans three live analyses, which late spans can make disagree.
	RetractionTime = 10 * time.Second
	// OnsetTolerance is how far two estimates of the start of one harm may differ.
	OnsetTolerance = 30 * time.Second
	// minRecovery separates two faults from one that changes its errors, as a process that hangs and then exits.
	minRecovery = time.Minute
	// maxErrors limits Alert.Errors and Alert.Prevailed.
	maxErrors = 16
)

// Key identifies a harm. The protobuf message IncidentAlert describes its fields.
type Key struct {
	Service, Operation, Owner, Kind string
	Chronic                         bool
}

// IsCharged reports whether the harm is in the request ledger, which knows its owner.
func (k Key) IsCharged() bool {
	kind := harm.Kind(k.Kind)
	return kind == harm.Slow || kind == harm.Missing || slices.Contains(harm.CountedKinds[:], kind)
}

// Error is a masked error message and the hash of its template.
type Error struct {
	Text string
	Hash uint32
}

// Observation is what a detector currently says about one period of harm.
type Observation struct {
	Key
	// Range ends with the last harm.
	Range evidence.Range
	// Ongoing is true until there is evidence of health, and while the harm is likely to return.
	Ongoing  bool
	Severity harm.Severity
	// Returned is the last time at which the harm returned after a pause, or 0.
	Returned evidence.Time
	// Errors has the hashes of the error templates since that time. It is empty if they are unknown.
	Errors []uint32
	// Prevailing has the errors of at least half of the latest failures, with the most common one first.
	Prevailing []Error
	// Run is the index of the test result that the observation is a part of.
	Run int
}

// Alert is the state of one harm.
type Alert struct {
	Key
	Range evidence.Range
	// Severity is the highest so far.
	Severity harm.Severity
	Errors   []uint32
	// Error is the text of the latest error that has begun to prevail, and Prevailed has the hashes of all of them.
	Error     string
	Prevailed []uint32
	// HasNewError is true from a change of Error until a message has quoted it.
	HasNewError bool
	// Resolved is 0 while the alert is firing. It is the end of Range if the harm was found only after its end.
	Resolved evidence.Time
	// Unobserved is the time since which a firing alert has had no observation, or 0.
	Unobserved evidence.Time
	// Observation is set by Step, and is nil if there is none.
	Observation *Observation
}

// IsFiring reports whether a has not resolved.
func (a *Alert) IsFiring() bool { return a.Resolved == 0 }

// Pages reports whether a has paging severity.
func (a *Alert) Pages() bool { return a.Severity > harm.Info }

// Step applies the observations that the detectors have made at a time to some alerts, and returns the new alerts.
// Repeating it changes nothing.
func Step(alerts []*Alert, observations []Observation, now evidence.Time) (added []*Alert) {
	byKey := map[Key][]*Alert{}

	for _, a := range alerts {
		a.Observation = nil
		byKey[a.Key] = append(byKey[a.Key], a)
	}

	// Two faults can have one key at the same time, as in the metrics of a common caller. Their onsets tell them apart.
	continued := make([]*Alert, len(observations))

	for _, continues := range []func(*Observation, *Alert) bool{hasOnsetOf, overlaps} {
		for i := range observations {
			if o := &observations[i]; continued[i] == nil {
				continued[i] = claimLatest(byKey[o.Key], o, continues)
			}
		}
	}

	for i, a := range continued {
		switch o := &observations[i]; {
		case a == nil:
			added = append(added, newAlert(o))
		case a.Range.End > now: // it has seen later telemetry
		case a.isOtherHarm(o):
			a.Observation = nil
			a.resolve(now)

			added = append(added, newAlert(o))
		default:
			a.observe(o, now)
		}
	}

	return added
}

func hasOnsetOf(o *Observation, a *Alert) bool {
	return a.IsFiring() && overlaps(o, a) && o.Range.Start.Sub(a.Range.Start).Abs() <= OnsetTolerance
}

func overlaps(o *Observation, a *Alert) bool {
	return o.Range.Overlaps(a.Range) || o.Range.Start == a.Range.Start
}

// claimLatest gives an observation to the latest alert that it continues and that has none yet. It may return nil.
func claimLatest(alerts []*Alert, o *Observation, continues func(*Observation, *Alert) bool) (latest *Alert) {
	for _, a := range alerts {
		if a.Observation == nil && continues(o, a) && (latest == nil || a.Range.Start > latest.Range.Start) {
			latest = a
		}
	}

	if latest != nil {
		latest.Observation = o
	}

	return latest
}

func newAlert(o *Observation) *Alert {
	a := &Alert{Key: o.Key, Range: o.Range, Observation: o}
	if o.Ongoing && o.Returned < o.Range.End {
		a.Range.Start = max(a.Range.Start, o.Returned)
	}

	a.observe(o, o.Range.End)

	return a
}

// isOtherHarm reports whether the harm of a has returned, and is not known to be the same. A firing alert needs only one of
// its errors for that. A resolved one needs more, because its incident would page under its old title, and callers report any
// fault with the same general error.
func (a *Alert) isOtherHarm(o *Observation) bool {
	switch {
	case !o.Ongoing:
		return false
	case a.IsFiring():
		areKnown := len(a.Errors) > 0 && len(o.Errors) > 0
		return areKnown && !slices.ContainsFunc(o.Errors, a.hasError) && o.Returned.Sub(a.Range.End) > minRecovery
	}

	return o.Returned >= a.Range.End && !a.hasErrorsOf(o)
}

func (a *Alert) hasError(hash uint32) bool { return slices.Contains(a.Errors, hash) }

// hasErrorsOf reports whether a has all prevailing errors of o or, while none prevails, all its errors. There must be one.
func (a *Alert) hasErrorsOf(o *Observation) bool {
	var hashes []uint32
	for _, e := range o.Prevailing {
		hashes = append(hashes, e.Hash)
	}

	if len(hashes) == 0 {
		hashes = o.Errors
	}

	return len(hashes) > 0 && !slices.ContainsFunc(hashes, func(hash uint32) bool { return !a.hasError(hash) })
}

func (a *Alert) observe(o *Observation, now evidence.Time) {
	if hasNeverFired := a.Resolved == a.Range.End; hasNeverFired && !o.Ongoing {
		a.Resolved = max(a.Resolved, o.Range.End)
	}

	a.Unobserved = 0
	a.Range.End = max(a.Range.End, o.Range.End)
	a.Severity = max(a.Severity, o.Severity)

	for _, hash := range o.Errors {
		if len(a.Errors) < maxErrors && !slices.Contains(a.Errors, hash) {
			a.Errors = append(a.Errors, hash)
		}
	}

	hadError := len(a.Prevailed) > 0

	for _, e := range slices.Backward(o.Prevailing) {
		if len(a.Prevailed) < maxErrors && !slices.Contains(a.Prevailed, e.Hash) {
			a.Prevailed = append(a.Prevailed, e.Hash)
			a.Error = e.Text
			a.HasNewError = hadError
		}
	}

	switch {
	case !o.Ongoing:
		a.resolve(now)
	case o.Range.End > a.Resolved:
		a.Resolved = 0
	}
}

// Retract records that the telemetry up to a time would show the harm of a firing alert, but does not. If isFinal is
// false, a later analysis has RetractionTime to contradict that.
func (a *Alert) Retract(now evidence.Time, isFinal bool) {
	a.Unobserved = cmp.Or(a.Unobserved, now)

	if isFinal || now.Sub(a.Unobserved) >= RetractionTime {
		a.resolve(now)
	}
}

func (a *Alert) resolve(now evidence.Time) {
	a.Resolved = cmp.Or(a.Resolved, now)
	a.Unobserved = 0
}
