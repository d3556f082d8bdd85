package remediation

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/triflow/triflow/pkg/ctxtime"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

type leaseClient interface {
	AcquireLease(ctx context.Context, in *samplingv1.AcquireLeaseRequest, opts ...grpc.CallOption) (*samplingv1.AcquireLeaseResponse, error)
}

// acquireLease obtains the exclusive right to act on the plan's service for the step timeout or the
// cooldown, whichever is longer. It retries until ctx ends.
func (s *Service) acquireLease(ctx context.Context, p *remediationv1.Remediation) error {
	in := &samplingv1.AcquireLeaseRequest{
		Name: "remediation/" + sanitizeText(p.GetServiceId(), 200), Holder: p.GetId(), Ttl: durationpb.New(max(s.cfg.StepTimeout, s.cfg.Cooldown)),
	}
	err := s.retry.do(ctx, func() error {
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		_, err := s.deps.Leases.AcquireLease(ctx, in)
		return err
	})
	if err != nil {
		return fmt.Errorf("acquire lease for %s: %w", p.GetService(), err)
	}
	return nil
}

// retry applies jittered exponential backoff to Aborted and Unavailable errors.
type retry struct {
	random func() uint32
	base   time.Duration // initial backoff
}

// do calls attempt until it succeeds, fails permanently or ctx ends.
func (r retry) do(ctx context.Context, attempt func() error) error {
	for n := 1; ; n++ {
		err := attempt()
		if code := status.Code(err); code != codes.Aborted && code != codes.Unavailable {
			return err
		}
		pause := time.Duration(float64(r.base<<min(n-1, 4)) * float64(r.random()) / (1 << 32))
		if e := ctxtime.Sleep(ctx, pause); e != nil {
			return fmt.Errorf("attempt %d: %w", n, err)
		}
	}
}
