package lifecycle

import (
	"cmp"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/symptom"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

// onsetTolerance is how far two estimates of the start of one harm may differ.
const onsetTolerance = 30 * time.Second

// track is a stored incident with what a pass has found of it.
type track struct {
	old *diagnosisv1.IncidentRecord
	// sameOnset has the findings in which a harm or symptom of the incident has its stored onset.
	sameOnset []*diagnosisv1.IncidentRecord
	// found has the findings that continue the incident. There are several if the explanation now tells its harms apart.
	found []*diagnosisv1.IncidentRecord
	// absorbed has the incidents whose successor it is.
	absorbed []*diagnosisv1.IncidentRecord
	// If found is empty, joined is the finding that has its harm now, and successor the incident of that finding.
	joined, successor *diagnosisv1.IncidentRecord
}

func newTrack(old *diagnosisv1.IncidentRecord, findings []*diagnosisv1.IncidentRecord) *track {
	t := &track{old: old}

	for _, next := range findings {
		if shareOnset(old, next) {
			t.sameOnset = append(t.sameOnset, next)
		}
	}

	return t
}

// assign gives each finding to the stored incident that has some of its harm. If the harm itself was measured anew,
// as when traces replace metrics, the time and the place decide. It also returns the findings that are new.
func (st *step) assign() (tracks []*track, unclaimed []*diagnosisv1.IncidentRecord) {
	unclaimed = st.records()

	for _, old := range st.Stored {
		tracks = append(tracks, newTrack(old, unclaimed))
	}

	rules := []func(*track, *diagnosisv1.IncidentRecord) bool{
		(*track).hasHarmOf, (*track).hasCauseOf, (*track).hasReported, st.beganWith, (*track).recursIn,
		(*track).hasFailuresInMetrics, (*track).hasFailuresInSpans,
	}

	for _, claims := range rules {
		var rest []*diagnosisv1.IncidentRecord

		for _, next := range unclaimed {
			if t := bestClaim(tracks, next, claims); t != nil {
				t.found = append(t.found, next)
			} else {
				rest = append(rest, next)
			}
		}

		unclaimed = rest
	}

	for _, t := range tracks {
		if len(t.found) == 0 {
			t.findSuccessor(tracks)
		}
	}

	return tracks, unclaimed
}

// records converts the findings. Each omits the part that an earlier incident keeps.
func (st *step) records() []*diagnosisv1.IncidentRecord {
	var whole []*diagnosisv1.IncidentRecord
	for _, f := range st.Found {
		whole = append(whole, newRecord(st.Snapshot, f))
	}

	records := slices.Clone(whole)

	for i, next := range whole {
		if later := st.recurrenceOf(next, whole); later != nil {
			records[i] = newRecord(st.Snapshot, since(st.Found[i], fault(later).Start))
		}
	}

	return records
}

// recurrenceOf returns the incident that has opened for the later harm of a finding, after the one of its first harm
// had resolved, or nil. Late telemetry can show that both are one fault, but reopening the first would notify users
// twice. all has the findings of the pass.
func (st *step) recurrenceOf(next *diagnosisv1.IncidentRecord, all []*diagnosisv1.IncidentRecord) (latest *diagnosisv1.IncidentRecord) {
	first := slices.IndexFunc(st.Stored, func(old *diagnosisv1.IncidentRecord) bool {
		isSameOnset := fault(old).Start.Sub(fault(next).Start).Abs() <= onsetTolerance

		return isSameOnset && !report.IsOpen(old.GetIncident()) && shareHarm(old, next)
	})
	if first < 0 {
		return nil
	}

	rest := evidence.Range{Start: fault(st.Stored[first]).End, End: fault(next).End}

	for _, old := range st.Stored {
		start := fault(old).Start
		if start <= rest.Start || start >= rest.End || isFoundApart(old, next, all) {
			continue
		}

		if st.isPartOf(old, next) {
			latest = old
			rest.Start = start
		}
	}

	return latest
}

// isPartOf reports whether a finding includes the harm of an incident that has no finding of its own.
func (st *step) isPartOf(old, next *diagnosisv1.IncidentRecord) bool {
	// A resolved incident before the snapshot has no finding in any case.
	if !report.IsOpen(old.GetIncident()) {
		return st.coversStart(old) && shareHarm(old, next)
	}

	// Its harm may have been charged to a caller of the owner.
	return shareHarm(old, next) || st.coversStart(old) && shareService(old, next)
}

// isFoundApart reports whether one of the findings other than next continues an incident.
func isFoundApart(old, next *diagnosisv1.IncidentRecord, all []*diagnosisv1.IncidentRecord) bool {
	t := track{old: old}

	return slices.ContainsFunc(all, func(other *diagnosisv1.IncidentRecord) bool {
		return other != next && (t.hasHarmOf(other) || t.hasCauseOf(other))
	})
}

// since returns the part of a finding that follows a time.
func since(f rca.Incident, start evidence.Time) rca.Incident {
	f.Window.Fault.Start = start
	f.Episodes = slices.Clone(f.Episodes)

	for i := range f.Episodes {
		if r := &f.Episodes[i].Range; r.Contains(start) {
			r.Start = start
		}
	}

	return f
}

// bestClaim returns the incident that a finding continues, or nil. Among several, it is the one that users watch.
func bestClaim(tracks []*track, next *diagnosisv1.IncidentRecord, claims func(*track, *diagnosisv1.IncidentRecord) bool) (best *track) {
	for _, t := range tracks {
		if claims(t, next) && (best == nil || slices.Compare(t.priority(next), best.priority(next)) > 0) {
			best = t
		}
	}

	return best
}

func (t *track) priority(next *diagnosisv1.IncidentRecord) []int64 {
	i := t.old.GetIncident()
	isShownOpen := report.IsOpen(i) && t.old.GetManualEnd() == 0 && i.GetDisposition() == nil

	return []int64{
		oneIf(isShownOpen == report.IsOpen(next.GetIncident())), oneIf(shareCause(t.old, next)), int64(i.GetSeverity()),
		-int64(fault(t.old).Start.Sub(fault(next).Start).Abs()),
	}
}

func oneIf(condition bool) int64 {
	if condition {
		return 1
	}

	return 0
}

// hasHarmOf reports whether the incident has one of the harms of a finding.
func (t *track) hasHarmOf(next *diagnosisv1.IncidentRecord) bool {
	if !t.overlaps(next) || t.isConcurrentFault(next) {
		return false
	}

	for _, s := range next.GetSignals() {
		if hasSignal(t.old, s) {
			return true
		}
	}

	return false
}

// isConcurrentFault reports whether a finding overlaps that of the incident, but has none of its onsets. A symptom in
// metrics names no operation or owner, so two faults can have the same one, as in a common caller.
func (t *track) isConcurrentFault(next *diagnosisv1.IncidentRecord) bool {
	if slices.Contains(t.sameOnset, next) {
		return false
	}

	return slices.ContainsFunc(t.sameOnset, func(own *diagnosisv1.IncidentRecord) bool { return fault(own).Overlaps(fault(next)) })
}

// hasCauseOf reports whether the incident, of which nothing else was found, has the cause of a finding.
func (t *track) hasCauseOf(next *diagnosisv1.IncidentRecord) bool {
	// A chronic incident overlaps every later one.
	isSameClass := t.old.GetIncident().GetChronic() == next.GetIncident().GetChronic()

	return len(t.found) == 0 && isSameClass && shareCause(t.old, next) && t.overlaps(next)
}

// hasReported reports whether an open incident has already reported the start of a slowdown. Late spans can give its
// earlier part to another owner, and the rest then seems to begin anew.
func (t *track) hasReported(next *diagnosisv1.IncidentRecord) bool {
	for _, s := range next.GetSignals() {
		if s.GetHarm() != string(harm.Slow) {
			return false
		}
	}

	reported := fault(t.old)
	reported.End = reported.End.Add(-onsetTolerance)

	isSameFault := shareCause(t.old, next) && shareHarm(t.old, next)

	return report.IsOpen(t.old.GetIncident()) && isSameFault && reported.Contains(fault(next).Start)
}

// hasFailuresInMetrics reports whether an open incident has, from request metrics, the failures that a finding has in
// spans. Sampled or late spans show a fault after the metrics do.
func (t *track) hasFailuresInMetrics(next *diagnosisv1.IncidentRecord) bool {
	// The two need not overlap, because a replay extends the incident only at its stops.
	isContinued := shareCause(t.old, next) && fault(next).End > fault(t.old).Start
	isSameFault := isContinued || beganInOneExport(t.old, next)

	return report.IsOpen(t.old.GetIncident()) && isSameFault && shareFailures(t.old, next)
}

// hasFailuresInSpans is the converse of hasFailuresInMetrics. The metrics can be the first to have enough failures to page.
func (t *track) hasFailuresInSpans(next *diagnosisv1.IncidentRecord) bool {
	return report.IsOpen(t.old.GetIncident()) && beganInOneExport(t.old, next) && shareFailures(next, t.old)
}

func beganInOneExport(a, b *diagnosisv1.IncidentRecord) bool {
	return fault(a).Start.Sub(fault(b).Start).Abs() <= lastExport
}

// shareFailures reports whether traced has failed requests, and metered has errors in the metrics of one of its services.
func shareFailures(metered, traced *diagnosisv1.IncidentRecord) bool {
	if metered.GetIncident().GetChronic() || traced.GetIncident().GetChronic() {
		return false
	}

	inMetrics := slices.ContainsFunc(metered.GetSignals(), func(s *diagnosisv1.IncidentRecord_Signal) bool {
		return s.GetHarm() == "" && s.GetKind() == string(symptom.Errors) && slices.Contains(traced.GetIncident().GetServiceIds(), s.GetEntity())
	})
	inSpans := slices.ContainsFunc(traced.GetSignals(), func(s *diagnosisv1.IncidentRecord_Signal) bool {
		return s.GetHarm() == string(harm.Failed)
	})

	return inMetrics && inSpans
}

// beganWith reports whether an incident, of which nothing else was found, began with a finding in one of its services.
func (st *step) beganWith(t *track, next *diagnosisv1.IncidentRecord) bool {
	isSameOnset := fault(t.old).Start.Sub(fault(next).Start).Abs() <= onsetTolerance
	bothBeganEarlier := !st.coversStart(t.old) && !st.coversStart(next)

	return len(t.found) == 0 && mayBeSame(t.old, next) && (isSameOnset || bothBeganEarlier)
}

func (t *track) overlaps(next *diagnosisv1.IncidentRecord) bool {
	return coincide(fault(t.old), fault(next)) || report.IsOpen(t.old.GetIncident()) && fault(t.old).Overlaps(fault(next))
}

// findSuccessor links the incident to another one whose findings now include its harm.
func (t *track) findSuccessor(tracks []*track) {
	for _, other := range tracks {
		for _, next := range other.found {
			if t.hasHarmOf(next) || report.IsOpen(t.old.GetIncident()) && t.hasCauseOf(next) {
				t.joined = next
				t.successor = other.old
				other.absorbed = append(other.absorbed, t.old)

				return
			}
		}
	}
}

// combined returns one record for all findings of an incident, so that a new explanation does not split it. It has
// the explanation of the stored cause for as long as that harm continues.
func (t *track) combined() *diagnosisv1.IncidentRecord {
	slices.SortStableFunc(t.found, func(a, b *diagnosisv1.IncidentRecord) int {
		x, y := a.GetIncident(), b.GetIncident()

		return cmp.Or(
			cmp.Compare(oneIf(report.IsOpen(y)), oneIf(report.IsOpen(x))), cmp.Compare(y.GetSeverity(), x.GetSeverity()),
			cmp.Compare(oneIf(shareCause(b, t.old)), oneIf(shareCause(a, t.old))),
		)
	})

	first := t.found[0]
	followsMetrics := t.hasFailuresInMetrics(first)

	for _, other := range t.found[1:] {
		if followsMetrics && fault(other).Start < fault(first).Start {
			first.Incident.StartTime = other.GetIncident().GetStartTime()
		}

		addSignals(first, other.GetSignals())
		report.AddOperations(first, other)
		report.AddConcurrent(first.GetIncident(), other.GetIncident())
	}

	return first
}

// hasSignal reports whether a record has a harm or a symptom. Harm in the request ledger that begins anew is other harm.
func hasSignal(record *diagnosisv1.IncidentRecord, s *diagnosisv1.IncidentRecord_Signal) bool {
	for _, own := range record.GetSignals() {
		isSameOnset := s.GetHarm() == "" || beganTogether(own, s)

		if isSameHarm(own, s) && isSameOnset {
			return true
		}
	}

	return false
}

// shareHarm reports whether two records have one harm or symptom in common, whenever it began.
func shareHarm(a, b *diagnosisv1.IncidentRecord) bool {
	for _, own := range a.GetSignals() {
		if slices.ContainsFunc(b.GetSignals(), func(s *diagnosisv1.IncidentRecord_Signal) bool { return isSameHarm(own, s) }) {
			return true
		}
	}

	return false
}

// shareOnset reports whether two records have one harm or symptom with the same onset.
func shareOnset(a, b *diagnosisv1.IncidentRecord) bool {
	for _, own := range a.GetSignals() {
		for _, s := range b.GetSignals() {
			if isSameHarm(own, s) && beganTogether(own, s) {
				return true
			}
		}
	}

	return false
}

func beganTogether(a, b *diagnosisv1.IncidentRecord_Signal) bool {
	return evidence.Time(a.GetStart()).Sub(evidence.Time(b.GetStart())).Abs() <= onsetTolerance
}

func isSameHarm(a, b *diagnosisv1.IncidentRecord_Signal) bool {
	isSamePlace := a.GetEntity() == b.GetEntity() && a.GetPeer() == b.GetPeer() && a.GetOperation() == b.GetOperation()
	isSameKind := a.GetKind() == b.GetKind() && a.GetHarm() == b.GetHarm() && a.GetChronic() == b.GetChronic()

	return isSamePlace && isSameKind
}

func addSignals(record *diagnosisv1.IncidentRecord, signals []*diagnosisv1.IncidentRecord_Signal) {
	for _, s := range signals {
		if len(record.GetSignals()) < maxSignals && !hasSignal(record, s) {
			record.Signals = append(record.Signals, s)
		}
	}
}

// predecessor returns the replayed incident whose ID a new one takes, or nil.
func (st *step) predecessor(next *diagnosisv1.IncidentRecord) (best *diagnosisv1.IncidentRecord) {
	for _, old := range st.Replayed {
		if mayBeSame(old, next) && !st.isTaken(old.GetIncident().GetId()) && (best == nil || shareCause(old, next)) {
			best = old
		}
	}

	return best
}

// isTaken reports whether any incident of the tenant has an ID.
func (st *step) isTaken(id string) bool {
	for _, u := range st.updates {
		if u.ID() == id {
			return true
		}
	}

	return slices.Contains(st.IDs, id)
}

// mayBeSame reports whether two incidents can be interpretations of the same symptoms.
func mayBeSame(a, b *diagnosisv1.IncidentRecord) bool {
	return coincide(fault(a), fault(b)) && shareService(a, b)
}

// shareService reports whether two incidents affect one service, or one of them names none.
func shareService(a, b *diagnosisv1.IncidentRecord) bool {
	first, second := a.GetIncident().GetServiceIds(), b.GetIncident().GetServiceIds()
	for _, id := range first {
		if slices.Contains(second, id) {
			return true
		}
	}

	return len(first) == 0 || len(second) == 0
}

// coincide reports whether at least half of the shorter range is within the other.
func coincide(a, b evidence.Range) bool {
	return 2*min(a.End, b.End).Sub(max(a.Start, b.Start)) >= min(a.Duration(), b.Duration())
}
