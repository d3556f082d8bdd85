package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rca/knowledge"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/security/auth"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
)

var errNoTelemetry = errors.New("had no telemetry at the time of the incident; give the fault type to record it nevertheless")

func (srv *server) SubmitFeedback(ctx context.Context, in *diagnosisv1.SubmitFeedbackRequest) (*diagnosisv1.SubmitFeedbackResponse, error) {
	kind, err := srv.validateFeedback(in)
	if err != nil {
		return nil, err
	}

	err = srv.edit(ctx, in.GetId(), func(r *diagnosisv1.IncidentRecord) error {
		service, err := resolveEntity(r, strings.TrimSpace(in.GetService()))

		// A name alone is more likely to be mistyped.
		isWithoutTelemetry := errors.Is(err, errNoTelemetry) && kind != ""
		if isWithoutTelemetry {
			service = strings.TrimSpace(in.GetService())
		} else if err != nil {
			return rpc.InvalidArgument("service", err.Error())
		}

		i := r.GetIncident()
		kind := kind
		if kind == "" {
			kind = diagnosedType(i, service)
		}

		first := report.FirstCause(i)
		f := &diagnosisv1.Feedback{
			Confirmed: first.GetServiceId() == service && first.GetFaultType() == string(kind),
			Service:   entity.ServiceName(service), ServiceId: service, Kind: report.CauseKind(kind), FaultType: string(kind),
			Comment: in.GetComment(), CreateTime: i.GetUpdateTime(), Actor: auth.Actor(ctx), WithoutTelemetry: isWithoutTelemetry,
		}
		if !f.GetConfirmed() {
			f.Steps = stepsFor(i, f, srv.Knowledge)
		}

		report.SetFeedback(i, f)
		return nil
	})
	if err != nil {
		return nil, err
	}

	out, err := srv.GetIncident(ctx, &diagnosisv1.GetIncidentRequest{Id: in.GetId()})
	if err != nil {
		return nil, err
	}
	return &diagnosisv1.SubmitFeedbackResponse{Incident: out.GetIncident()}, nil
}

// validateFeedback returns the fault type that a request names, or "" if it names none.
func (srv *server) validateFeedback(in *diagnosisv1.SubmitFeedbackRequest) (knowledge.Kind, error) {
	var violations rpc.Violations
	violations.Check("service", checkLength(in.GetService()))
	violations.Check("comment", checkLength(in.GetComment()))

	kind := knowledge.Kind(in.GetFaultType())
	if kind == "" {
		kind = report.FaultType(in.GetKind())
	}

	switch {
	case kind != "" && kind != knowledge.Unknown && srv.Knowledge.Fault(kind) == nil:
		var names []string
		for _, f := range srv.Knowledge.Faults {
			names = append(names, string(f.Kind))
		}
		violations.Add("fault_type", fmt.Sprintf("must be one of %s, got %q", strings.Join(names, ", "), kind))
	case in.GetKind() != 0 && in.GetKind() != report.CauseKind(kind):
		violations.Add("kind", fmt.Sprintf("%v does not match fault_type %q", in.GetKind(), kind))
	}
	return kind, violations.Err()
}

// resolveEntity returns the ID of the entity with the given name or ID, or that of the first cause.
func resolveEntity(r *diagnosisv1.IncidentRecord, service string) (string, error) {
	if service == "" {
		if first := report.FirstCause(r.GetIncident()); first != nil {
			return first.GetServiceId(), nil
		}
		return "", errors.New("is required, because the incident has no cause to confirm")
	}

	var ids []string
	for id := range r.GetSymptoms() {
		if entity.MatchService(service, id) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)

	switch {
	case slices.Contains(ids, service):
		return service, nil
	case len(ids) == 0:
		return "", fmt.Errorf("%q %w", service, errNoTelemetry)
	case len(ids) > 1:
		return "", fmt.Errorf("%q is ambiguous: use one of the IDs %q", service, ids)
	}
	return ids[0], nil
}

func diagnosedType(i *diagnosisv1.Incident, service string) knowledge.Kind {
	for _, c := range i.GetCauses() {
		if c.GetServiceId() == service {
			return knowledge.Kind(c.GetFaultType())
		}
	}
	return knowledge.Unknown
}

// stepsFor returns the next steps for the cause that a user stated.
func stepsFor(i *diagnosisv1.Incident, f *diagnosisv1.Feedback, base *knowledge.Base) (steps []*diagnosisv1.NextStep) {
	for _, c := range i.GetCauses() {
		if c.GetServiceId() == f.GetServiceId() && c.GetFaultType() == f.GetFaultType() && len(c.GetSteps()) > 0 {
			return c.GetSteps()
		}
	}

	fault := base.Fault(knowledge.Kind(f.GetFaultType()))
	if fault == nil {
		return nil
	}

	placeholders := strings.NewReplacer(
		"{entity}", f.GetService(), "{peer}", "its dependency", "{instance}", "the faulty instance", "{node}", "the faulty node",
		"version {version}", "the new version", "{version}", "unknown", "{condition}", "faulty",
	)
	for _, step := range fault.NextSteps {
		steps = append(steps, &diagnosisv1.NextStep{Text: placeholders.Replace(step.Text), View: string(step.View)})
	}
	return steps
}
