package api

import (
	"cmp"
	"context"
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/opinion"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/opinions"
)

func (srv *server) GetPrompt(ctx context.Context, in *diagnosisv1.GetPromptRequest) (*diagnosisv1.GetPromptResponse, error) {
	subject, err := srv.subjectOfPrompt(ctx, in)
	if err != nil {
		return nil, err
	}

	prompt, err := opinion.NewPrompt(subject)
	if err != nil {
		return nil, status.Error(codes.FailedPrecondition, err.Error())
	}

	return &diagnosisv1.GetPromptResponse{Prompt: prompt.Text}, nil
}

// subjectOfPrompt returns the requested incident, or one that has only the facts of the requested period.
func (srv *server) subjectOfPrompt(ctx context.Context, in *diagnosisv1.GetPromptRequest) (*diagnosisv1.Incident, error) {
	id := in.GetIncidentId()
	if id == "" {
		out, err := srv.Diff(ctx, cmp.Or(in.GetDiff(), new(diagnosisv1.DiffRequest)))
		return &diagnosisv1.Incident{Difference: out.GetDifference()}, err
	}

	if in.GetDiff() != nil {
		return nil, rpc.InvalidArgument("diff", "cannot be combined with incident_id")
	}

	i, err := srv.Store.Public(tenant.FromContext(ctx), id)
	if err != nil {
		return nil, incidentError(id, err)
	}

	return i, nil
}

func (srv *server) RequestSecondOpinion(ctx context.Context, in *diagnosisv1.RequestSecondOpinionRequest) (*diagnosisv1.RequestSecondOpinionResponse, error) {
	switch err := srv.Opinions.Request(ctx, tenant.FromContext(ctx), in.GetId()); {
	case errors.As(err, new(opinions.DisabledError)), errors.Is(err, opinion.ErrNoFacts):
		return nil, status.Error(codes.FailedPrecondition, err.Error())
	case errors.As(err, new(opinions.LimitError)):
		return nil, status.Error(codes.ResourceExhausted, err.Error())
	case err != nil:
		return nil, incidentError(in.GetId(), err)
	}

	return &diagnosisv1.RequestSecondOpinionResponse{}, nil
}

// addOpinion sets the second opinion of an incident. Pages depend on the incident, so a failure is not returned.
func (srv *server) addOpinion(ctx context.Context, i *diagnosisv1.Incident) {
	if err := srv.Opinions.Attach(tenant.FromContext(ctx), i); err != nil {
		i.SecondOpinion = &diagnosisv1.SecondOpinion{Error: "The second opinion could not be read."}
	}
}
