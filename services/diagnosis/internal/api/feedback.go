package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/cause/knowledge"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/entity/names"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/security/auth"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

var errNoTelemetry = errors.New("had no telemetry at the time of the incident")

func (srv *server) SubmitFeedback(ctx context.Context, in *diagnosisv1.SubmitFeedbackRequest) (*diagnosisv1.SubmitFeedbackResponse, error) {
	kind, err := srv.validateFeedback(in)
	if err != nil {
		return nil, err
	}

	var added, replaced *diagnosisv1.IdentityLink

	isConfirmation := strings.TrimSpace(in.GetService()+in.GetDependent()) == "" && kind == "" && len(in.GetFactKeys()) == 0

	err = srv.edit(ctx, in.GetId(), func(r *diagnosisv1.IncidentRecord) error {
		i := r.GetIncident()

		// The displayed cause is the stated one, so confirming it changes nothing.
		if stated := i.GetFeedback(); stated != nil && isConfirmation {
			repeated := &diagnosisv1.UserAction{Actor: auth.Actor(ctx), Time: i.GetUpdateTime(), Comment: in.GetComment()}
			return keepComment(r, repeated, &diagnosisv1.UserAction{Comment: stated.GetComment()})
		}

		service, isWithoutTelemetry, err := resolveCause(r, in, kind)
		if err != nil {
			return rpc.InvalidArgument("service", err.Error())
		}

		kind := cmp.Or(kind, diagnosedType(i, service))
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

// resolveCause returns the ID of the entity that a request blames. It defaults to the displayed cause.
func resolveCause(r *diagnosisv1.IncidentRecord, in *diagnosisv1.SubmitFeedbackRequest, kind knowledge.Kind) (id string, isWithoutTelemetry bool, err error) {
	text := strings.TrimSpace(in.GetService())
	stated, first := r.GetIncident().GetFeedback(), report.FirstCause(r.GetIncident())

	switch {
	case stated != nil && (text == "" || text == stated.GetServiceId()):
		return stated.GetServiceId(), stated.GetWithoutTelemetry(), nil
	case text == "" && first != nil:
		return first.GetServiceId(), false, nil
	case text == "":
		return "", false, errors.New("is required, because the incident has no cause to confirm")
	}

	id, err = resolveEntity(r, text)
	if !errors.Is(err, errNoTelemetry) {
		return id, false, err
	}

	if in.GetAllowUnknown() {
		return text, true, nil
	}

	if misspelled := entitiesOf(r).CheckSpelling(text); misspelled != nil {
		return "", false, fmt.Errorf("%w (allow_unknown accepts the name as it is)", misspelled)
	}

	// A name alone is more likely to be mistyped.
	if kind == "" {
		return "", false, fmt.Errorf("%w; give the fault type to record it nevertheless", err)
	}

	return text, true, nil
}

func entitiesOf(r *diagnosisv1.IncidentRecord) *names.Directory {
	return names.New(slices.Collect(maps.Keys(r.GetSymptoms())), nil)
}

// resolveEntity returns the ID of the only entity of an incident that a text means.
func resolveEntity(r *diagnosisv1.IncidentRecord, text string) (string, error) {
	filter := cmp.Or(entitiesOf(r).Resolve(text), text)

	var ids []string
	for id := range r.GetSymptoms() {
		if entity.MatchService(filter, id) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)

	switch {
	case slices.Contains(ids, filter):
		return filter, nil
	case len(ids) == 0:
		return "", fmt.Errorf("%q %w", text, errNoTelemetry)
	case len(ids) > 1:
		return "", fmt.Errorf("%q is ambiguous: use one of the IDs %q", text, ids)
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
