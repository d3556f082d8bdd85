package api

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/security/auth"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/lifecycle"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

const (
	// maxNotes limits the notes of an incident.
	maxNotes     = 100
	maxNoteBytes = 4096
)

// errUnchanged ends an edit that has already been applied.
var errUnchanged = errors.New("incident is unchanged")

func (srv *server) AcknowledgeIncident(ctx context.Context, in *diagnosisv1.AcknowledgeIncidentRequest) (*diagnosisv1.AcknowledgeIncidentResponse, error) {
	i, err := srv.applyUserAction(ctx, in.GetId(), in.GetComment(), func(r *diagnosisv1.IncidentRecord, a *diagnosisv1.UserAction) error {
		if !report.IsOpen(report.Public(r)) {
			return rpc.Error(codes.FailedPrecondition, rpc.ReasonIncidentResolved, fmt.Sprintf("incident %q is already resolved", in.GetId()))
		}
		if r.GetIncident().GetAcknowledgement() != nil {
			return keepComment(r, a, r.GetIncident().GetAcknowledgement())
		}

		r.Incident.Acknowledgement = a
		return nil
	})
	if err != nil {
		return nil, err
	}
	return &diagnosisv1.AcknowledgeIncidentResponse{Incident: i}, nil
}

func (srv *server) ResolveIncident(ctx context.Context, in *diagnosisv1.ResolveIncidentRequest) (*diagnosisv1.ResolveIncidentResponse, error) {
	i, err := srv.applyUserAction(ctx, in.GetId(), in.GetComment(), func(r *diagnosisv1.IncidentRecord, a *diagnosisv1.UserAction) error {
		if !report.IsOpen(report.Public(r)) {
			return keepComment(r, a, r.GetIncident().GetManualResolution())
		}

		lifecycle.Dismiss(r, a)

		return nil
	})
	if err != nil {
		return nil, err
	}
	return &diagnosisv1.ResolveIncidentResponse{Incident: i}, nil
}

func (srv *server) AddNote(ctx context.Context, in *diagnosisv1.AddNoteRequest) (*diagnosisv1.AddNoteResponse, error) {
	if strings.TrimSpace(in.GetComment()) == "" {
		return nil, rpc.InvalidArgument("comment", "is required")
	}

	if size := len(in.GetComment()); size > maxNoteBytes {
		return nil, rpc.InvalidArgument("comment", fmt.Sprintf("must be at most %d bytes, got %d", maxNoteBytes, size))
	}

	i, err := srv.recordUserAction(ctx, in.GetId(), in.GetComment(), addNote)
	if err != nil {
		return nil, err
	}
	return &diagnosisv1.AddNoteResponse{Incident: i}, nil
}

// addNote ignores a repetition of the last note, so that a call can be retried.
func addNote(r *diagnosisv1.IncidentRecord, note *diagnosisv1.UserAction) error {
	notes := r.GetIncident().GetNotes()
	if len(notes) > 0 {
		last := notes[len(notes)-1]
		if last.GetActor() == note.GetActor() && last.GetComment() == note.GetComment() {
			return errUnchanged
		}
	}

	if len(notes) >= maxNotes {
		return status.Errorf(codes.ResourceExhausted, "incident %q already has the maximum of %d notes", r.GetIncident().GetId(), maxNotes)
	}

	r.Incident.Notes = append(notes, note)
	return nil
}

// keepComment stores the comment of a repeated action as a note, unless the first action has it.
func keepComment(r *diagnosisv1.IncidentRecord, repeated, first *diagnosisv1.UserAction) error {
	if repeated.GetComment() == "" || repeated.GetComment() == first.GetComment() {
		return errUnchanged
	}
	return addNote(r, repeated)
}

func (srv *server) SetDisposition(ctx context.Context, in *diagnosisv1.SetDispositionRequest) (*diagnosisv1.SetDispositionResponse, error) {
	if err := srv.validateDisposition(ctx, in); err != nil {
		return nil, err
	}

	i, err := srv.applyUserAction(ctx, in.GetId(), in.GetComment(), func(r *diagnosisv1.IncidentRecord, a *diagnosisv1.UserAction) error {
		current := r.GetIncident().GetDisposition()
		if current.GetKind() == in.GetKind() && current.GetDuplicateOf() == in.GetDuplicateOf() {
			return keepComment(r, a, current.GetAction())
		}

		report.SetDisposition(r, &diagnosisv1.Disposition{Kind: in.GetKind(), DuplicateOf: in.GetDuplicateOf(), Action: a})
		return nil
	})
	if err != nil {
		return nil, err
	}
	return &diagnosisv1.SetDispositionResponse{Incident: i}, nil
}

func (srv *server) validateDisposition(ctx context.Context, in *diagnosisv1.SetDispositionRequest) error {
	const duplicate = diagnosisv1.DispositionKind_DISPOSITION_KIND_DUPLICATE

	if _, known := diagnosisv1.DispositionKind_name[int32(in.GetKind())]; !known {
		return rpc.InvalidArgument("kind", fmt.Sprintf("unknown DispositionKind %d", in.GetKind()))
	}

	switch other := in.GetDuplicateOf(); {
	case in.GetKind() != duplicate && other == "":
		return nil
	case in.GetKind() != duplicate:
		return rpc.InvalidArgument("duplicate_of", "is allowed only with the kind DISPOSITION_KIND_DUPLICATE")
	case other == "":
		return rpc.InvalidArgument("duplicate_of", "is required for a duplicate")
	case other == in.GetId():
		return rpc.InvalidArgument("duplicate_of", "must be another incident")
	}

	other, err := srv.Store.Get(tenant.FromContext(ctx), in.GetDuplicateOf())
	if errors.Is(err, store.ErrNotFound) {
		return rpc.InvalidArgument("duplicate_of", fmt.Sprintf("incident %q does not exist", in.GetDuplicateOf()))
	}
	if err != nil {
		return writeError(err)
	}

	if d := other.GetIncident().GetDisposition(); d.GetKind() == duplicate {
		return rpc.InvalidArgument("duplicate_of", fmt.Sprintf("incident %q is itself a duplicate of %q", in.GetDuplicateOf(), d.GetDuplicateOf()))
	}
	return nil
}

// applyUserAction edits an incident on behalf of the caller and returns the result.
func (srv *server) applyUserAction(ctx context.Context, id, comment string, apply func(*diagnosisv1.IncidentRecord, *diagnosisv1.UserAction) error) (*diagnosisv1.Incident, error) {
	if err := checkLength(comment); err != nil {
		return nil, rpc.InvalidArgument("comment", err.Error())
	}

	return srv.recordUserAction(ctx, id, comment, apply)
}

// recordUserAction is like applyUserAction, but does not check the comment.
func (srv *server) recordUserAction(ctx context.Context, id, comment string, apply func(*diagnosisv1.IncidentRecord, *diagnosisv1.UserAction) error) (*diagnosisv1.Incident, error) {
	action := &diagnosisv1.UserAction{Actor: auth.Actor(ctx), Time: timestamppb.New(srv.Now()), Comment: comment}
	if err := srv.edit(ctx, id, func(r *diagnosisv1.IncidentRecord) error { return apply(r, action) }); err != nil {
		return nil, err
	}

	out, err := srv.GetIncident(ctx, &diagnosisv1.GetIncidentRequest{Id: id})
	return out.GetIncident(), err
}

// edit stores and logs a change to an incident, unless apply returns errUnchanged.
func (srv *server) edit(ctx context.Context, id string, apply func(*diagnosisv1.IncidentRecord) error) error {
	var before, after *diagnosisv1.Incident
	err := srv.Store.Edit(tenant.FromContext(ctx), id, srv.Now(), func(r *diagnosisv1.IncidentRecord) error {
		before = report.Public(r)
		r.Incident.UpdateTime = timestamppb.New(srv.Now())
		err := apply(r)
		after = report.Public(r)
		return err
	})
	if err == nil {
		srv.Follower.Announce(ctx, before, after)
	} else if !errors.Is(err, errUnchanged) {
		return incidentError(id, err)
	}
	return nil
}
