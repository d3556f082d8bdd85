package report

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/harm"
	"github.com/triflow/triflow/pkg/rca/incident"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

// Incident converts an incident. Its ID is derived from the start and the first cause.
func Incident(s *evidence.Snapshot, in rca.Incident) *diagnosisv1.Incident {
	out, fault := Diagnosis(s, in.Diagnosis), in.Window.Fault
	out.Id = id.New(fault.Start.UTC(), crc32.ChecksumIEEE([]byte(FirstCause(out).GetServiceId())))
	out.StartTime = timestamp(fault.Start)
	out.Severity = Severity(in.Severity)
	out.Impact = &diagnosisv1.Impact{Summary: in.Impact.String(), Requests: in.Impact.Requests, FailedRequests: in.Impact.Failed, SlowedRequests: in.Impact.Slowed}
	out.Impact.Chart = impactChart(s, in)
	out.Impact.OtherOperations = text(otherOperations(s, in))
	out.Impact.Errors = errorGroups(s, in)
	setWorstOperation(out.GetImpact(), s, in)

	for _, id := range in.Impact.Entities {
		if s.DropTime(id, fault) > 0 {
			out.Warnings = append(out.Warnings, "The SDK of "+entity.ServiceName(id)+" dropped spans, so more requests may be affected than were counted.")
		}
	}

	if c := FirstCause(out); c != nil {
		setServices(out, append([]string{c.GetServiceId()}, in.Impact.Entities...))
	} else {
		setServices(out, in.Impact.Entities)
		out.Title = cmp.Or(in.Diagnosis.Title, text(in.Title), unexplainedPrefix+entity.ServiceName(in.Episodes[0].Entity))
	}
	if in.TelemetryLost {
		setTelemetryLost(out)
	}
	setLocation(out, s)
	out.Timeline = timeline(in)
	out.Chronic = in.Chronic
	out.Adopted = in.Adopted
	SetEnd(out, fault.End, in.Ongoing)
	return out
}

// setWorstOperation sets the fields of an impact that describe its worst operation.
func setWorstOperation(impact *diagnosisv1.Impact, s *evidence.Snapshot, in rca.Incident) {
	if worst := in.Impact.Worst; worst != nil {
		impact.ServiceId = worst.Entry.Entity
		impact.Harm = string(worst.Kind)

		if worst.Kind == harm.Slow && worst.Requests > 0 {
			impact.Delay = durationpb.New(time.Duration(worst.AddedSeconds / worst.Requests * float64(time.Second)))
		}
	}

	series := in.Impact.Series
	if series == nil {
		return
	}

	impact.Operation = text(cmp.Or(series.Operation, entity.ServiceName(series.Entity)))
	if series.Signal != evidence.Errors {
		return
	}

	// The summary states the same count.
	if worst := in.Impact.Worst; worst != nil {
		if failures, ok := worst.AllFailures(); ok {
			impact.FailureRatio = failures / worst.Requests
			return
		}
	}

	for _, e := range in.Episodes {
		isSameOperation := e.Entity == series.Entity && e.Operation == series.Operation
		if isSameOperation && e.Harm == string(harm.Failed) {
			impact.FailureRatio = max(impact.GetFailureRatio(), failureRatio(s, e))
		}
	}
}

// failureRatio returns the share of the requests of an episode that failed, or 0 if the ledger has none.
func failureRatio(s *evidence.Snapshot, e incident.Episode) float64 {
	var failed, requests float64
	for i := range s.Entries {
		entry := &s.Entries[i]
		if entry.Entity == e.Entity && entry.Operation == e.Operation {
			failed += entry.Sum(harm.Column(entry, harm.Failed, harm.AllCharges(entry)), e.Range)
			requests += entry.Sum(entry.Requests, e.Range)
		}
	}

	if requests == 0 {
		return 0
	}
	return min(failed/requests, 1)
}

// impactChart returns the chart of the harm of an incident, or nil.
func impactChart(s *evidence.Snapshot, in rca.Incident) *diagnosisv1.Chart {
	harm := in.Impact.Series
	if harm == nil {
		harm = symptomSeries(s, in)
	}
	if harm == nil {
		return nil
	}

	v := newConverter(s, evidence.Range{Start: in.Window.Fault.Start, End: in.Window.Fault.End.Add(recoveryTime)})

	out := v.chart(harm)
	if out == nil {
		return nil
	}

	if worst := in.Impact.Worst; worst != nil && in.Impact.Series != nil {
		v.addOwners(out, worst.SeriesByOwner())

		if worst.Normal != nil {
			v.setUsual(out, harm, worst)
			return out
		}
	}

	var sum, n float64
	for _, p := range out.GetPoints() {
		if in.Window.InBaseline(evidence.TimeOf(p.GetTime().AsTime())) {
			sum += p.GetValue()
			n++
		}
	}
	if n > 0 {
		out.Baseline = proto.Float64(sum / n)
	}
	return out
}

// addOwners adds the largest parts of a chart to its points. Each part has the times of the chart's series.
func (v converter) addOwners(chart *diagnosisv1.Chart, parts map[string]*evidence.Series) {
	sums := map[string]float64{}
	for id, part := range parts {
		from, to := part.Bounds(v.fault)
		for _, value := range part.Values[from:to] {
			sums[id] += value
		}
	}

	owners := slices.Sorted(maps.Keys(parts))
	slices.SortStableFunc(owners, func(a, b string) int { return cmp.Compare(sums[b], sums[a]) })

	for _, id := range owners[:min(len(owners), maxOwners)] {
		for i, p := range v.chart(parts[id]).GetPoints() {
			if p.GetValue() <= 0 {
				continue
			}

			point := chart.GetPoints()[i]
			if point.GetOwners() == nil {
				point.Owners = map[string]float64{}
			}

			point.Owners[id] = p.GetValue()
		}
	}
}

// symptomSeries returns a series that shows an incident without harmed requests: the main evidence for
// its cause, or the rate of the telemetry that was lost. It may return nil.
func symptomSeries(s *evidence.Snapshot, in rca.Incident) *evidence.Series {
	if len(in.Diagnosis.Causes) > 0 {
		for _, o := range in.Diagnosis.Causes[0].Evidence {
			if o.Series != nil {
				return o.Series
			}
		}
	}

	for i, items := range s.Series {
		if in.TelemetryLost && items.Signal == evidence.Items && slices.Contains(in.Impact.Entities, items.Entity) {
			return &s.Series[i]
		}
	}
	return nil
}

// ContinueChart adds the later points of the impact chart of found to that of i, if both show the same
// series. It keeps the usual range and the earlier points, which the snapshot of a long incident no longer has.
func ContinueChart(i, found *diagnosisv1.Incident) {
	chart, later := i.GetImpact().GetChart(), found.GetImpact().GetChart()
	if chart == nil || chart.GetTitle() != later.GetTitle() {
		return
	}

	for _, p := range later.GetPoints() {
		if p.GetTime().AsTime().After(chart.GetPoints()[len(chart.GetPoints())-1].GetTime().AsTime()) {
			chart.Points = append(chart.Points, p)
		}
	}
	// Removing the point with the closest neighbors keeps both ends and evens out the spacing.
	for len(chart.GetPoints()) > baselinePoints+faultPoints {
		points, closest := chart.GetPoints(), 1
		span := func(n int) time.Duration { return points[n+1].GetTime().AsTime().Sub(points[n-1].GetTime().AsTime()) }
		for n := 2; n < len(points)-1; n++ {
			if span(n) < span(closest) {
				closest = n
			}
		}

		chart.Points = slices.Delete(points, closest, closest+1)
	}
}

// Record converts an incident, and adds the operations and resources to which rules apply.
func Record(s *evidence.Snapshot, in rca.Incident) *diagnosisv1.IncidentRecord {
	record := &diagnosisv1.IncidentRecord{Incident: Incident(s, in), Resources: map[string]*diagnosisv1.IncidentRecord_Resource{}}

	for _, op := range in.Harmed() {
		addOperation(record, &diagnosisv1.HarmedOperation{
			ServiceId: op.Entity, Operation: text(op.Name), Summary: text(op.Summary),
			Severity: Severity(op.Severity),
		})
	}

	addResources(record, s)

	return record
}

// AddOperations adds the operations and resources of another record to a record.
func AddOperations(record, other *diagnosisv1.IncidentRecord) {
	for _, op := range other.GetOperations() {
		addOperation(record, op)
	}

	if record.GetResources() == nil {
		record.Resources = map[string]*diagnosisv1.IncidentRecord_Resource{}
	}

	maps.Copy(record.GetResources(), other.GetResources())
}

// Severity converts a severity.
func Severity(s incident.Severity) diagnosisv1.Severity {
	return enumValue[diagnosisv1.Severity](diagnosisv1.Severity_value, "SEVERITY_", s)
}

// timeline returns the unsorted events that follow from the telemetry, except for the end.
func timeline(in rca.Incident) []*diagnosisv1.TimelineEvent {
	start := in.Window.Fault.Start
	events := append(changeEvents(in.Diagnosis.Changes, start), startEvent(start))

	seen := map[string]bool{}
	for _, e := range in.Episodes {
		if seen[e.Entity] || len(seen) == maxEventsPerKind {
			continue
		}

		seen[e.Entity] = true
		description := "Symptom in " + entity.ServiceName(e.Entity) + ": " + words(e.Kind)
		if e.Harm != "" {
			description = fmt.Sprintf("Harm to %s: %s requests", strings.TrimSpace(entity.ServiceName(e.Entity)+" "+e.Operation), e.Harm)
		} else if e.Peer != "" {
			description += " (calls to " + entity.ServiceName(e.Peer) + ")"
		}

		events = append(events, event(max(start, e.Range.Start), affected, description))
	}
	return events
}
