package reconcile

import (
	"cmp"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

// onsetTolerance is how far two estimates of the start of one fault may differ.
const onsetTolerance = 30 * time.Second

// match pairs stored incidents with found ones that coincide with them and have the same cause entity
// or, failing that, a service and the start in common. It returns the pairs by stored incident.
func (r *reconciler) match(found []*diagnosisv1.IncidentRecord) (matches map[*diagnosisv1.IncidentRecord]*diagnosisv1.IncidentRecord, unmatched []*diagnosisv1.IncidentRecord) {
	type pair struct {
		old, next *diagnosisv1.IncidentRecord
		distance  time.Duration
	}
	var byCause, byStart []pair
	for _, old := range r.Stored {
		for _, next := range found {
			p := pair{old, next, fault(old).Start.Sub(fault(next).Start).Abs()}
			coincident := coincide(fault(old), fault(next))
			continued := report.IsOpen(old.GetIncident()) && fault(old).Overlaps(fault(next))
			bothEarlier := !r.coversStart(old) && !r.coversStart(next)
			switch {
			case causeOf(old) == causeOf(next) && (coincident || continued):
				byCause = append(byCause, p)
			case mayBeSame(old, next) && (p.distance <= onsetTolerance || bothEarlier):
				byStart = append(byStart, p)
			}
		}
	}

	matches, unmatched = map[*diagnosisv1.IncidentRecord]*diagnosisv1.IncidentRecord{}, slices.Clone(found)
	for _, pairs := range [][]pair{byCause, byStart} {
		slices.SortStableFunc(pairs, func(a, b pair) int { return cmp.Compare(a.distance, b.distance) })

		for _, p := range pairs {
			if i := slices.Index(unmatched, p.next); i >= 0 && matches[p.old] == nil {
				matches[p.old], unmatched = p.next, slices.Delete(unmatched, i, i+1)
			}
		}
	}
	return matches, unmatched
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

// onset returns the start of a found incident. If the analysis has merged an established incident
// with a fault that followed it, the result is the start of that fault, which keeps the two apart.
func (r *reconciler) onset(f rca.Incident) evidence.Time {
	start := f.Window.Fault.Start
	if len(f.Diagnosis.Causes) == 0 {
		return start
	}

	later := symptomRange(f, f.Diagnosis.Causes[0].Entity)
	for _, old := range r.Stored {
		trusted := r.isEstablished(old) && !r.isRewritten(old) && old.GetIncident().GetVerdict() >= diagnosisv1.Verdict_VERDICT_LIKELY
		merged := fault(old).Start.Sub(start).Abs() <= onsetTolerance && later.Start.Sub(fault(old).Start) > onsetTolerance
		if trusted && merged && symptomRange(f, causeOf(old)).End < later.End {
			return later.Start
		}
	}
	return start
}

// symptomRange covers the symptoms of an entity and of the calls to it. It is zero if there are none.
func symptomRange(f rca.Incident, entity string) (r evidence.Range) {
	for _, e := range f.Episodes {
		subject := e.Entity
		if e.Peer != "" {
			subject = e.Peer
		}
		if subject != entity {
			continue
		}

		if r.Start == 0 || e.Range.Start < r.Start {
			r.Start = e.Range.Start
		}

		r.End = max(r.End, e.Range.End)
	}
	return r
}
