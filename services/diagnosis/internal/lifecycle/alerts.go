package lifecycle

import (
	"cmp"
	"hash/crc32"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/notification/dispatch"
	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/alert"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/group"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/security/redact"
	"github.com/triflow/triflow/pkg/summary"
	"github.com/triflow/triflow/pkg/trace/statement"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

const (
	// maxAlerts is the number of alerts of an incident beyond which it forgets those that resolved before the snapshot.
	maxAlerts = 200
	// An error prevails if at least half of the failed traces of the last recentTime have it, and at least minPrevailing.
	recentTime, minPrevailing = 30 * time.Second, 3
	maxErrorBytes             = 240
)

// observe returns the observations of a detection, with their keys as they are stored.
func observe(s *evidence.Snapshot, d *rca.Detection) []alert.Observation {
	observations := d.Observations()
	errors := map[int]*errorCounts{}

	for i := range observations {
		o := &observations[i]
		if errors[o.Run] == nil {
			errors[o.Run] = countErrors(s, &d.Runs[o.Run].Incident)
		}

		o.Operation = report.Operation(o.Operation)
		o.Errors = slices.Sorted(maps.Keys(errors[o.Run].texts))
		o.Prevailing = errors[o.Run].prevailing()

		if log := d.Runs[o.Run].Log; log != "" {
			o.Prevailing = []alert.Error{{Text: summary.Shorten(log, maxErrorBytes), Hash: crc32.ChecksumIEEE([]byte(log))}}
		}
	}

	return observations
}

// errorCounts has the errors of a run since it last returned. Its maps are keyed by the hash of a template.
type errorCounts struct {
	texts map[uint32]string
	// recent counts the traces of the last recentTime with each error, and recentTraces those with any.
	recent       map[uint32]int
	recentTraces int
}

// countErrors reads the sampled spans of the owner, and of the calls to it.
func countErrors(s *evidence.Snapshot, run *incident.Incident) *errorCounts {
	counts := &errorCounts{texts: map[uint32]string{}, recent: map[uint32]int{}}

	first := run.Episodes[0]
	if first.Harm != string(harm.Failed) || !run.Ongoing {
		return counts
	}

	latest := evidence.Range{Start: max(run.Window.Fault.Start, run.Returned), End: run.Window.Fault.End}

	for _, t := range s.Traces {
		if !latest.Contains(t.Start) {
			continue
		}

		hashes := map[uint32]bool{}

		for i := range t.Spans {
			if span := &t.Spans[i]; span.Failed && span.Error != "" && (span.Entity == first.Peer || span.Peer == first.Peer) {
				text := redact.Telemetry(span.Error)
				hash := crc32.ChecksumIEEE(summary.AppendTemplate(nil, []byte(text)))

				counts.texts[hash] = text
				hashes[hash] = true
			}
		}

		if len(hashes) > 0 && latest.End.Sub(t.Start) <= recentTime {
			counts.recentTraces++

			for hash := range hashes {
				counts.recent[hash]++
			}
		}
	}

	return counts
}

// prevailing returns alert.Observation.Prevailing. Among equally common errors, the longer one says more.
func (c *errorCounts) prevailing() (errors []alert.Error) {
	for hash, traces := range c.recent {
		if traces >= minPrevailing && 2*traces >= c.recentTraces {
			errors = append(errors, alert.Error{Text: summary.Shorten(statement.MaskIn(c.texts[hash]), maxErrorBytes), Hash: hash})
		}
	}

	slices.SortFunc(errors, func(a, b alert.Error) int {
		return cmp.Or(cmp.Compare(c.recent[b.Hash], c.recent[a.Hash]), cmp.Compare(len(b.Text), len(a.Text)), cmp.Compare(a.Hash, b.Hash))
	})

	return errors
}

// loadGroup returns the alerts of a record.
func loadGroup(record *diagnosisv1.IncidentRecord) *group.Incident {
	i := record.GetIncident()
	g := &group.Incident{Dismissed: evidence.Time(record.GetManualEnd()), IsKept: HasUserInput(record)}

	if !report.IsOpen(i) {
		g.Resolved = cmp.Or(evidence.Time(record.GetResolveTime()), max(fault(record).End, timeOf(dispatch.Last(i).GetTime())))
	}

	cause := report.FirstCause(i)

	alerts := i.GetAlerts()
	if len(alerts) == 0 {
		alerts = alertsFromSignals(record, g.Resolved)
	}

	for _, a := range alerts {
		m := &group.Member{Link: a.GetLink(), Announced: a.GetAnnounced(), Alert: &alert.Alert{
			Key:      alert.Key{Service: a.GetServiceId(), Operation: a.GetOperation(), Owner: a.GetOwnerId(), Kind: a.GetKind(), Chronic: a.GetChronic()},
			Range:    evidence.Range{Start: timeOf(a.GetStartTime()), End: timeOf(a.GetLastTime())},
			Severity: harm.Severity(max(0, a.GetSeverity()-diagnosisv1.Severity_SEVERITY_INFO)), Errors: slices.Clone(a.GetErrorHashes()),
			Resolved: timeOf(a.GetResolveTime()), Unobserved: timeOf(a.GetUnobservedTime()),
			Error: a.GetError(), Prevailed: slices.Clone(a.GetPrevailingErrorHashes()), HasNewError: a.GetHasNewError(),
		}}

		m.Object = rca.ProblemObject(incidentreport.Object(cause.GetObject()), cause.GetProblem(), cause.GetCluster())

		g.Members = append(g.Members, m)
		g.HasPaged = g.HasPaged || m.Pages()
	}

	// A record without any signal has nothing by which it could be linked. A page refers to its incident even after the alert
	// has returned in another one.
	g.IsKept = g.IsKept || len(g.Members) == 0 || pagedSeverity(i) > diagnosisv1.Severity_SEVERITY_INFO

	return g
}

// alertsFromSignals converts the record of an older version, so that an upgrade repeats no page.
func alertsFromSignals(record *diagnosisv1.IncidentRecord, resolved evidence.Time) (alerts []*diagnosisv1.IncidentAlert) {
	i := record.GetIncident()

	for _, s := range record.GetSignals() {
		alerts = append(alerts, &diagnosisv1.IncidentAlert{
			ServiceId: s.GetEntity(), Operation: report.Operation(s.GetOperation()), OwnerId: cmp.Or(s.GetPeer(), s.GetEntity()),
			Kind: cmp.Or(s.GetHarm(), s.GetKind()), Chronic: i.GetChronic(), Severity: i.GetSeverity(), Announced: true,
			StartTime: i.GetStartTime(), LastTime: i.GetLastTime(), ResolveTime: timestamp(resolved),
		})
	}

	return alerts
}

// storedAlerts converts the members of an incident.
func storedAlerts(g *group.Incident, s *evidence.Snapshot) (alerts []*diagnosisv1.IncidentAlert) {
	excess := len(g.Members) - maxAlerts

	for _, m := range g.Members {
		if isPast := !m.IsFiring() && m.Resolved < s.Range.Start && m.Observation == nil; isPast && excess > 0 && m.Link != "" {
			excess--
			continue
		}

		alerts = append(alerts, &diagnosisv1.IncidentAlert{
			ServiceId: m.Service, Operation: m.Operation, OwnerId: m.Owner, Kind: m.Kind, Chronic: m.Chronic,
			Severity:  severityOf(m),
			StartTime: timestamp(m.Range.Start), LastTime: timestamp(m.Range.End), ResolveTime: timestamp(m.Resolved),
			UnobservedTime: timestamp(m.Unobserved), ErrorHashes: m.Errors, Link: m.Link, Announced: m.Announced,
			Error: m.Error, PrevailingErrorHashes: m.Prevailed, HasNewError: m.HasNewError,
		})
	}

	return alerts
}

func severityOf(m *group.Member) diagnosisv1.Severity {
	return report.Severity(incident.Severity(m.Severity.String()))
}

// timestamp returns nil for 0.
func timestamp(t evidence.Time) *timestamppb.Timestamp {
	if t == 0 {
		return nil
	}

	return timestamppb.New(t.UTC())
}

// timeOf returns 0 for nil.
func timeOf(t *timestamppb.Timestamp) evidence.Time { return evidence.TimeOf(t.AsTime()) }

// pagedSeverity returns the highest severity of the messages of an incident.
func pagedSeverity(i *diagnosisv1.Incident) (highest diagnosisv1.Severity) {
	for _, m := range i.GetMessages() {
		highest = max(highest, m.GetSeverity())
	}

	return highest
}
