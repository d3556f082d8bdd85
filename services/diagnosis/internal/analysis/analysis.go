// Package analysis runs package rca on a self-contained input, which it can encode as a bundle. The
// service and the offline command both use it, so they agree.
package analysis

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/cause"
	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/cause/result"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/rca"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/incident"
	"github.com/triflow/triflow/pkg/rules"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/bundle"
	"github.com/triflow/triflow/services/diagnosis/internal/grade"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

// ErrUnknownService is returned by Diagnose for a service that is not in the snapshot.
var ErrUnknownService = errors.New("no telemetry in or before the time range")

// Input holds everything on which the result of an analysis depends.
type Input struct {
	Snapshot  *evidence.Snapshot `json:"-"`
	Knowledge []knowledge.File   `json:"knowledge,omitempty"`
	Examples  []cause.Example    `json:"examples,omitempty"`
	Outcomes  []cause.Outcome    `json:"outcomes,omitempty"`
	// Facts may be nil, as it is in an older bundle.
	Facts *Facts `json:"facts,omitempty"`
	// Known has the stored incidents that began before Snapshot.Range or were resolved manually.
	Known []incident.Known `json:"known,omitempty"`
	// Rules grades the result of Report. A bundle does not have them.
	Rules rules.List `json:"-"`
	// Subject is set in the bundle of an incident.
	Subject *Subject `json:"subject,omitempty"`
}

// Subject identifies one of the incidents of an Input.
type Subject struct {
	ID    string        `json:"id"`
	Start evidence.Time `json:"start"`
	Cause string        `json:"cause"`
	// Difference is the protobuf encoding of the facts of the incident, because a bundle has no summaries to count them from.
	// It is empty in an older bundle.
	Difference []byte `json:"difference,omitempty"`
}

// difference returns the facts of s, or nil. s may be nil.
func (s *Subject) difference() (*diagnosisv1.Difference, error) {
	if s == nil || len(s.Difference) == 0 {
		return nil, nil
	}

	difference := new(diagnosisv1.Difference)
	if err := proto.Unmarshal(s.Difference, difference); err != nil {
		return nil, fmt.Errorf("bundle is invalid: facts: %w", err)
	}

	return difference, nil
}

// Encode returns in as a bundle.
func (in Input) Encode() ([]byte, error) {
	parameters, err := json.Marshal(in)
	if err != nil {
		return nil, fmt.Errorf("encode parameters: %w", err)
	}

	s := *in.Snapshot
	s.Parameters = parameters
	var b bytes.Buffer
	err = evidence.Write(&b, &s)
	return b.Bytes(), err
}

// Decode is the inverse of Encode. A bundle without parameters has the default model.
func Decode(data []byte) (in Input, err error) {
	in.Snapshot, err = evidence.Read(bytes.NewReader(data))
	if err != nil || len(in.Snapshot.Parameters) == 0 {
		return in, err
	}
	if err := json.Unmarshal(in.Snapshot.Parameters, &in); err != nil {
		return in, fmt.Errorf("bundle is invalid: parameters: %w", err)
	}
	return in, nil
}

// Model returns the model of in. It fails if a knowledge file is invalid.
func (in Input) Model() (rca.Model, error) {
	base, err := knowledge.Load(in.Knowledge...)

	m := rca.Model{Knowledge: base, Examples: in.Examples, Outcomes: in.Outcomes}
	if in.Facts != nil {
		m.Facts = in.Facts.get
	}

	return m, err
}

// Report returns the incidents of in, latest first, or only its subject if that is among them.
func (in Input) Report() ([]*diagnosisv1.Incident, error) {
	model, err := in.Model()
	if err != nil {
		return nil, err
	}

	difference, err := in.Subject.difference()
	if err != nil {
		return nil, err
	}

	var all []*diagnosisv1.Incident
	for _, found := range slices.Backward(rca.Analyze(in.Snapshot, model, in.Known...)) {
		record := report.Record(in.Snapshot, found)
		record.Grade = grade.Of(record, in.Rules)

		out := report.Graded(record)

		// The facts remain true if another version finds another cause.
		s := in.Subject
		if s != nil && s.Start == found.Window.Fault.Start {
			out.Difference = difference
		}

		if s != nil && s.Start == found.Window.Fault.Start && s.Cause == report.FirstCause(out).GetServiceId() {
			out.Id = s.ID
			return []*diagnosisv1.Incident{out}, nil
		}

		all = append(all, out)
	}
	return all, nil
}

// Diagnose explains the symptoms in r. service is the name or ID of an affected service, or empty.
func (in Input) Diagnose(r evidence.Range, service string) (*diagnosisv1.DiagnoseResponse, error) {
	model, err := in.Model()
	if err != nil {
		return nil, err
	}
	if service != "" && len(MatchEntities(in.Snapshot, service)) == 0 {
		return nil, fmt.Errorf("service %q: %w", service, ErrUnknownService)
	}

	d := rca.Diagnose(in.Snapshot, r, service, model, in.Known...)
	out := &diagnosisv1.DiagnoseResponse{Diagnosis: report.Diagnosis(in.Snapshot, d)}
	if len(d.Causes) == 0 && !hasKnownState(d.Health) {
		out.Diagnosis.Title = incidentreport.NoBaselineTitle
	}
	if len(d.Causes) > 0 && !affects(d, service) {
		out.Diagnosis.Title = fmt.Sprintf("No effect on %s was found. Elsewhere: %s", entity.ServiceName(service), out.GetDiagnosis().GetTitle())
	}

	for _, other := range d.Concurrent {
		out.Concurrent = append(out.Concurrent, report.Diagnosis(in.Snapshot, other))
	}
	return out, nil
}

// hasKnownState reports whether the health of any entity could be assessed.
func hasKnownState(health []result.Health) bool {
	for _, h := range health {
		if h.State != result.Unknown {
			return true
		}
	}
	return false
}

// affects reports whether service is the first cause of d, is affected by that cause, or is unhealthy.
// d must have a cause.
func affects(d rca.Diagnosis, service string) bool {
	first := d.Causes[0]
	if entity.MatchService(service, first.Entity) {
		return true
	}

	for _, id := range first.Affected {
		if entity.MatchService(service, id) {
			return true
		}
	}

	for _, h := range d.Health {
		isUnhealthy := h.State == result.Degraded || h.State == result.Failing
		if isUnhealthy && entity.MatchService(service, h.Entity) {
			return true
		}
	}
	return false
}

// MatchEntities returns the IDs of the entities with the given name or ID.
func MatchEntities(s *evidence.Snapshot, service string) (ids []string) {
	for _, e := range s.Entities {
		if entity.MatchService(service, e.ID) {
			ids = append(ids, e.ID)
		}
	}
	return ids
}

// Masked returns a copy of in with the credentials in its snapshot masked. It does not modify in.
func (in Input) Masked() Input {
	in.Snapshot = bundle.Masked(in.Snapshot)
	return in
}
