package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/security/auth"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

var errNoTelemetry = errors.New("had no telemetry at the time of the incident; give the fault type to record it nevertheless")

func (srv *server) SubmitFeedback(ctx context.Context, in *diagnosisv1.SubmitFeedbackRequest) (*diagnosisv1.SubmitFeedbackResponse, error) {
	kind, err := srv.validateFeedback(in)
	if err != nil {
		return nil, err
	}

	var added, replaced *diagnosisv1.IdentityLink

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

		if f.Facts, err = tiedFacts(i, f, in.GetFactKeys()); err != nil {
			return err
		}
		if f.Dependency, err = dependencyOf(r, f, strings.TrimSpace(in.GetDependent())); err != nil {
			return err
		}

		added = f.GetDependency()
		replaced = i.GetFeedback().GetDependency()

		report.SetFeedback(i, f)
		return nil
	})
	if err != nil {
		return nil, err
	}

	if err := srv.replaceLink(ctx, replaced, added); err != nil {
		return nil, err
	}

	out, err := srv.GetIncident(ctx, &diagnosisv1.GetIncidentRequest{Id: in.GetId()})
	if err != nil {
		return nil, err
	}
	return &diagnosisv1.SubmitFeedbackResponse{Incident: out.GetIncident()}, nil
}

func (srv *server) DeleteFeedback(ctx context.Context, in *diagnosisv1.DeleteFeedbackRequest) (*diagnosisv1.DeleteFeedbackResponse, error) {
	var link *diagnosisv1.IdentityLink

	err := srv.edit(ctx, in.GetId(), func(r *diagnosisv1.IncidentRecord) error {
		i := r.GetIncident()
		if i.GetFeedback() == nil {
			return errUnchanged
		}

		link = i.GetFeedback().GetDependency()
		report.RemoveFeedback(i, auth.Actor(ctx))

		return nil
	})
	if err != nil {
		return nil, err
	}

	if err := srv.replaceLink(ctx, link, nil); err != nil {
		return nil, err
	}

	out, err := srv.GetIncident(ctx, &diagnosisv1.GetIncidentRequest{Id: in.GetId()})
	if err != nil {
		return nil, err
	}

	return &diagnosisv1.DeleteFeedbackResponse{Incident: out.GetIncident()}, nil
}

// tiedFacts returns the facts of an incident that have some keys. Without keys, a correction has the first notable fact.
func tiedFacts(i *diagnosisv1.Incident, f *diagnosisv1.Feedback, keys []string) (tied []*diagnosisv1.Fact, err error) {
	facts := i.GetDifference().GetFacts()

	if len(keys) == 0 && !f.GetConfirmed() {
		if at := slices.IndexFunc(facts, func(fact *diagnosisv1.Fact) bool { return fact.GetNotable() && fact.GetKey() != "" }); at >= 0 {
			keys = []string{facts[at].GetKey()}
		}
	}

	for _, key := range slices.Compact(slices.Sorted(slices.Values(keys))) {
		at := slices.IndexFunc(facts, func(fact *diagnosisv1.Fact) bool { return key != "" && fact.GetKey() == key })
		if at < 0 {
			return nil, rpc.InvalidArgument("fact_keys", fmt.Sprintf("%.32q is not the key of a fact of this incident", key))
		}

		tied = append(tied, &diagnosisv1.Fact{Kind: facts[at].GetKind(), Key: key, Text: facts[at].GetText()})
	}

	return tied, nil
}

// dependencyOf returns the link from a service to the cause in some feedback, or nil if dependent is empty.
func dependencyOf(r *diagnosisv1.IncidentRecord, f *diagnosisv1.Feedback, dependent string) (*diagnosisv1.IdentityLink, error) {
	if dependent == "" {
		return nil, nil
	}

	id, err := resolveEntity(r, dependent)

	switch {
	case errors.Is(err, errNoTelemetry):
		return nil, rpc.InvalidArgument("dependent", fmt.Sprintf("%q had no telemetry at the time of the incident", dependent))
	case err != nil:
		return nil, rpc.InvalidArgument("dependent", err.Error())
	case id == f.GetServiceId():
		return nil, rpc.InvalidArgument("dependent", "must differ from service")
	}

	link := &diagnosisv1.IdentityLink{
		Kind: diagnosisv1.IdentityLinkKind_IDENTITY_LINK_KIND_DEPENDENCY, From: id, To: f.GetServiceId(),
		Evidence: "Declared by " + cmp.Or(auth.ShortName(f.GetActor()), "a user") + " in incident " + r.GetIncident().GetId() + ".",
	}
	link.Id = store.LinkID(link)

	return link, nil
}

// replaceLink removes one identity link and adds another. Either may be nil. It keeps a link that was declared again elsewhere.
func (srv *server) replaceLink(ctx context.Context, old, added *diagnosisv1.IdentityLink) error {
	name := tenant.FromContext(ctx)

	stored, err := srv.Store.Links(name)
	if err != nil {
		return status.Error(codes.Internal, err.Error())
	}

	if slices.ContainsFunc(stored, func(l *diagnosisv1.IdentityLink) bool { return proto.Equal(l, old) }) {
		if err := srv.Store.DeleteLink(name, old.GetId()); err != nil && !errors.Is(err, store.ErrNotFound) {
			return writeError(err)
		}
	}

	isDeclared := slices.ContainsFunc(stored, func(l *diagnosisv1.IdentityLink) bool { return l.GetId() == added.GetId() && !proto.Equal(l, old) })
	if added == nil || isDeclared {
		return nil
	}

	return srv.addLink(ctx, proto.CloneOf(added))
}

// validateFeedback returns the fault type that a request names, or "" if it names none.
func (srv *server) validateFeedback(in *diagnosisv1.SubmitFeedbackRequest) (knowledge.Kind, error) {
	var violations rpc.Violations
	violations.Check("service", checkLength(in.GetService()))
	violations.Check("dependent", checkLength(in.GetDependent()))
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
