package bundle

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/alert"
	"github.com/triflow/triflow/pkg/cause"
	"github.com/triflow/triflow/pkg/cause/change"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/explain"
	"github.com/triflow/triflow/pkg/cause/fact"
	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/detect"
	"github.com/triflow/triflow/pkg/diff"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/incident"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/query"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

// earlierParameters has the parameters of a bundle of format 9 or earlier. Such a bundle has series and the request ledger, but
// neither alerts nor incidents.
type earlierParameters struct {
	Examples []cause.Example `json:"examples,omitempty"`
	Outcomes []cause.Outcome `json:"outcomes,omitempty"`
	// Facts has a comparison for each fault. It is empty up to format 8.
	Facts []*explain.Comparison `json:"facts,omitempty"`
	// Subject is set in the bundle of an incident.
	Subject *subject `json:"subject,omitempty"`
}

type subject struct {
	ID    string        `json:"id"`
	Start evidence.Time `json:"start"`
	Cause string        `json:"cause"`
	// Difference is the protobuf encoding of the facts of the incident, or is empty.
	Difference []byte `json:"difference,omitempty"`
}

func (p *earlierParameters) validate() error {
	p.Facts = slices.DeleteFunc(p.Facts, func(c *explain.Comparison) bool { return c == nil })

	for _, c := range p.Facts {
		if err := c.Validate(); err != nil {
			return fmt.Errorf("facts: %w", err)
		}
	}

	return nil
}

// diagnose passes the telemetry of a snapshot through the alert loop. It returns the incidents, latest first, or only the subject.
func (p *earlierParameters) diagnose(s *evidence.Snapshot, base *knowledge.Base) (records []*diagnosisv1.IncidentRecord, err error) {
	scene := change.WithEdits(s)
	model := cause.Model{Knowledge: base, Examples: p.Examples, Outcomes: p.Outcomes}

	windows := windowsOf(s, base)

	for _, g := range slices.Backward(groupsOf(windows)) {
		record := &diagnosisv1.IncidentRecord{Incident: &diagnosisv1.Incident{Verdict: diagnosisv1.Verdict_VERDICT_INCONCLUSIVE}}
		report.SetGroup(record, g)

		if i := (&query.Incident{Group: g, Time: s.Range.End}); i.HasCause() {
			story := i.Story(record.GetIncident().GetImpact().GetSummary())
			report.SetDiagnosis(record, scene, explain.Explain(story, p.compare(i.Query(), windows), scene, model))
		}

		report.SetGroup(record, g)

		records = append(records, record)
	}

	if p.Subject == nil {
		return records, nil
	}

	record := p.selectSubject(records, windows, scene, model)
	record.Incident.Id = p.Subject.ID

	if len(p.Subject.Difference) > 0 {
		record.Incident.Difference = new(diagnosisv1.Difference)

		if err := proto.Unmarshal(p.Subject.Difference, record.GetIncident().GetDifference()); err != nil {
			return nil, fmt.Errorf("bundle is invalid: facts: %w", err)
		}
	}

	return []*diagnosisv1.IncidentRecord{record}, nil
}

// groupsOf returns the alerts of some windows by incident, in the order in which the incidents open.
func groupsOf(windows []*detect.Window) (groups []incident.Group) {
	var loop alert.Loop

	known := map[uint64]*alert.Alert{}

	for _, w := range windows {
		u := loop.Step(w)
		if u == nil {
			continue
		}

		for _, a := range u.Alerts {
			if earlier := known[a.ID]; earlier != nil {
				*earlier = *a
				continue
			}

			known[a.ID] = a

			if n, _ := incident.Find(groups, a, u.Graph); n >= 0 {
				groups[n] = append(groups[n], a)
			} else {
				groups = append(groups, incident.Group{a})
			}
		}
	}

	return groups
}

// compare returns the facts of a query. The ledger and the series show only the harm, so a stored comparison has the other facts.
func (p *earlierParameters) compare(q explain.Query, windows []*detect.Window) *explain.Comparison {
	in, table := inputOf(q, windows)
	facts, _ := diff.Facts(in, table) // the scope is the whole system

	stored := p.comparisonOf(q.Period)
	if stored == nil {
		return explain.NewComparison(q, in, facts, table)
	}

	compared := *stored
	compared.Facts = slices.Concat(stored.Facts, slices.DeleteFunc(facts, func(f *fact.Fact) bool { return f.Key != "" }))

	return &compared
}

// comparisonOf returns the stored comparison of a fault that begins closest to it, or nil.
func (p *earlierParameters) comparisonOf(fault evidence.Range) (nearest *explain.Comparison) {
	distance := func(c *explain.Comparison) evidence.Time {
		return max(c.Query.Period.Start-fault.Start, fault.Start-c.Query.Period.Start)
	}

	for _, c := range p.Facts {
		if c.Query.Period.Overlaps(fault) && (nearest == nil || distance(c) < distance(nearest)) {
			nearest = c
		}
	}

	return nearest
}

// selectSubject returns the incident of the subject. If the loop has not found its harm, it has only the ranked facts, or the
// cause that the bundle names.
func (p *earlierParameters) selectSubject(
	records []*diagnosisv1.IncidentRecord, windows []*detect.Window, scene *evidence.Snapshot, m cause.Model,
) *diagnosisv1.IncidentRecord {
	onset := evidence.Range{Start: p.Subject.Start.Add(-evidence.Propagation), End: p.Subject.Start.Add(evidence.MaxSpread)}

	var best *diagnosisv1.IncidentRecord

	rank := func(r *diagnosisv1.IncidentRecord) int {
		if report.FirstCause(r.GetIncident()).GetServiceId() == p.Subject.Cause {
			return len(diagnosisv1.Severity_name) + int(r.GetIncident().GetSeverity())
		}

		return int(r.GetIncident().GetSeverity())
	}

	for _, r := range records {
		if report.Fault(r.GetIncident()).Overlaps(onset) && (best == nil || rank(r) >= rank(best)) {
			best = r
		}
	}

	if best != nil {
		return best
	}

	fault := evidence.Range{Start: p.Subject.Start, End: scene.Range.End}

	d := explain.Explain(explain.Story{Fault: fault}, p.compare(explain.Query{Period: fault}, windows), scene, m)

	if len(d.Causes) == 0 && p.Subject.Cause != "" {
		title := "The server that exported this bundle named " + entity.ServiceName(p.Subject.Cause) + " as the cause"

		d.Verdict = result.Inconclusive
		d.Causes = []result.Cause{{Entity: p.Subject.Cause, Kind: knowledge.Unknown, Title: title, Affected: []string{p.Subject.Cause}}}
	}

	i := report.Diagnosis(scene, d)
	i.Severity = diagnosisv1.Severity_SEVERITY_INFO
	report.SetEnd(i, fault.End, false)

	return &diagnosisv1.IncidentRecord{Incident: i}
}
