package api

import (
	"context"
	"errors"
	"math/rand/v2"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/security/auth"
	"github.com/triflow/triflow/pkg/tenant"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	"github.com/triflow/triflow/services/diagnosis/internal/report"
	"github.com/triflow/triflow/services/diagnosis/internal/store"
)

// maxMuteDuration prevents a forgotten mute from hiding incidents indefinitely.
const maxMuteDuration = 30 * 24 * time.Hour

func (srv *server) CreateMute(ctx context.Context, in *diagnosisv1.CreateMuteRequest) (*diagnosisv1.CreateMuteResponse, error) {
	now := srv.Now()
	m := &diagnosisv1.Mute{
		Id: id.New(now, rand.Uint32()), Service: strings.TrimSpace(in.GetService()), Namespace: strings.TrimSpace(in.GetNamespace()),
		Environment: strings.TrimSpace(in.GetEnvironment()),
		Reason:      strings.TrimSpace(in.GetReason()), CreateTime: timestamppb.New(now), EndTime: in.GetEndTime(), Actor: auth.Actor(ctx),
	}
	if err := validateMute(m, now); err != nil {
		return nil, err
	}
	if err := srv.Store.AddMute(tenant.FromContext(ctx), m); err != nil {
		return nil, writeError(err)
	}
	return &diagnosisv1.CreateMuteResponse{Mute: m}, nil
}

func validateMute(m *diagnosisv1.Mute, now time.Time) error {
	var violations rpc.Violations
	if m.GetService() == "" && m.GetNamespace() == "" && m.GetEnvironment() == "" {
		violations.Add("service", "is required unless namespace or environment is set")
	}
	if m.GetReason() == "" {
		violations.Add("reason", "is required")
	}
	// The minute allows for the clock of a client that asks for the longest duration.
	if left := m.GetEndTime().AsTime().Sub(now); !m.GetEndTime().IsValid() || left <= 0 || left > maxMuteDuration+time.Minute {
		violations.Add("end_time", "must be in the future, by at most 30 days")
	}
	violations.Check("service", checkLength(m.GetService()))
	violations.Check("namespace", checkLength(m.GetNamespace()))
	violations.Check("environment", checkLength(m.GetEnvironment()))
	violations.Check("reason", checkLength(m.GetReason()))
	return violations.Err()
}

func (srv *server) ListMutes(ctx context.Context, _ *diagnosisv1.ListMutesRequest) (*diagnosisv1.ListMutesResponse, error) {
	mutes, err := srv.Store.Mutes(tenant.FromContext(ctx))
	now := srv.Now()

	out := new(diagnosisv1.ListMutesResponse)
	for _, m := range mutes {
		if report.IsActive(m, now) {
			out.Mutes = append(out.Mutes, m)
		}
	}
	return out, err
}

func (srv *server) EndMute(ctx context.Context, in *diagnosisv1.EndMuteRequest) (*diagnosisv1.EndMuteResponse, error) {
	m, err := srv.Store.EndMute(tenant.FromContext(ctx), in.GetId(), srv.Now())
	if errors.Is(err, store.ErrNotFound) {
		return nil, rpc.NotFound("mute", in.GetId())
	}
	if err != nil {
		return nil, writeError(err)
	}
	return &diagnosisv1.EndMuteResponse{Mute: m}, nil
}

// setMutes sets the field Mute of incidents.
func (srv *server) setMutes(ctx context.Context, incidents ...*diagnosisv1.Incident) error {
	mutes, err := srv.Store.Mutes(tenant.FromContext(ctx))
	for _, i := range incidents {
		i.Mute = report.MuteOf(i, mutes, srv.Now())
	}
	return err
}
