package lifecycle

import (
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/incident"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

// baselineLength is how much of its baseline a long incident keeps.
const baselineLength = 15 * time.Minute

// maxSignals limits the signals of an incident that are checked for a recovery.
const maxSignals = 100

func newRecord(s *evidence.Snapshot, f rca.Incident) *diagnosisv1.IncidentRecord {
	record := report.Record(s, f)
	record.Support = completeSupport(s, f.Window.Fault)
	record.Symptoms = map[string]*diagnosisv1.IncidentRecord_Symptoms{}

	for _, e := range f.Episodes {
		if len(record.GetSignals()) == maxSignals {
			continue
		}

		record.Signals = append(record.Signals, &diagnosisv1.IncidentRecord_Signal{
			Kind: string(e.Kind), Entity: e.Entity, Peer: e.Peer, Harm: e.Harm, Operation: e.Operation, Minor: e.Minor,
			Start: int64(e.Range.Start), Chronic: f.Chronic && e.Harm == "",
		})
	}

	remaining := baselineLength
	for _, r := range slices.Backward(f.Window.Baseline) {
		r.Start = max(r.Start, r.End.Add(-remaining))
		if r.Start < r.End {
			record.Baseline = slices.Insert(record.GetBaseline(), 0, toProto(r))
			remaining -= r.Duration()
		}
	}

	// Feedback may name any of these.
	for _, e := range s.Entities {
		record.Symptoms[e.ID] = &diagnosisv1.IncidentRecord_Symptoms{}
	}

	for id := range f.Diagnosis.Facts.Entities {
		record.Symptoms[id] = &diagnosisv1.IncidentRecord_Symptoms{}
	}

	return record
}

// Known returns what later analyses need to know about a stored incident.
func Known(record *diagnosisv1.IncidentRecord) incident.Known {
	k := incident.Known{Window: evidence.Window{Fault: fault(record)}, Ongoing: report.IsOpen(record.GetIncident()), Dismissed: evidence.Time(record.GetManualEnd())}
	k.Entities = record.GetIncident().GetServiceIds()

	if marked := record.GetAtDisposition(); marked != nil && k.Dismissed == 0 {
		k.Dismissed = report.Fault(marked.GetIncident()).End
	}

	for _, r := range record.GetBaseline() {
		k.Window.Baseline = append(k.Window.Baseline, fromProto(r))
	}
	return k
}

func measureSupport(s *evidence.Snapshot, r evidence.Range) *diagnosisv1.IncidentRecord_Support {
	support := &diagnosisv1.IncidentRecord_Support{Range: toProto(r)}
	for i := range s.Series {
		from, to := s.Series[i].Bounds(r)
		support.Points += int64(to - from)
		support.Logs = support.GetLogs() || from < to && s.Series[i].Source == evidence.Logs
	}

	for _, t := range s.Traces {
		if r.Contains(t.Start) {
			support.Spans = support.GetSpans() || len(t.Spans) > 0
		}
	}
	return support
}

// completeSupport counts only the points up to s.Complete. A diagnosis from later points lacks the
// deploys and silences of their time, so the same points are new evidence once they are complete.
func completeSupport(s *evidence.Snapshot, r evidence.Range) *diagnosisv1.IncidentRecord_Support {
	support := measureSupport(s, r)
	if s.Complete < r.End {
		support.Points = measureSupport(s, evidence.Range{Start: r.Start, End: s.Complete}).GetPoints()
	}
	return support
}

// hasSupport reports whether s still has the telemetry that was measured earlier. Half of the points
// suffice, because snapshots select different series.
func hasSupport(s *evidence.Snapshot, earlier *diagnosisv1.IncidentRecord_Support) bool {
	now := measureSupport(s, fromProto(earlier.GetRange()))
	keepsSpans := now.GetSpans() || !earlier.GetSpans()
	keepsLogs := now.GetLogs() || !earlier.GetLogs()
	return 2*now.GetPoints() >= earlier.GetPoints() && keepsSpans && keepsLogs
}

func shareCause(a, b *diagnosisv1.IncidentRecord) bool {
	return report.SameEntity(a.GetIncident(), b.GetIncident())
}

func toProto(r evidence.Range) *diagnosisv1.IncidentRecord_Range {
	return &diagnosisv1.IncidentRecord_Range{Start: int64(r.Start), End: int64(r.End)}
}

func fromProto(r *diagnosisv1.IncidentRecord_Range) evidence.Range {
	return evidence.Range{Start: evidence.Time(r.GetStart()), End: evidence.Time(r.GetEnd())}
}
