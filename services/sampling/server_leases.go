package sampling

import (
	"context"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// leaseServer commits every request, including ListLeases, because only log entries expire leases.
type leaseServer struct {
	samplingv1.UnimplementedLeaseServiceServer
	s *Service
}

func (v *leaseServer) AcquireLease(ctx context.Context, in *samplingv1.AcquireLeaseRequest) (*samplingv1.AcquireLeaseResponse, error) {
	return agreed(ctx, v.s, in, (*remote).AcquireLease)
}

func (v *leaseServer) ReleaseLease(ctx context.Context, in *samplingv1.ReleaseLeaseRequest) (*samplingv1.ReleaseLeaseResponse, error) {
	return agreed(ctx, v.s, in, (*remote).ReleaseLease)
}

func (v *leaseServer) ListLeases(ctx context.Context, in *samplingv1.ListLeasesRequest) (*samplingv1.ListLeasesResponse, error) {
	return agreed(ctx, v.s, in, (*remote).ListLeases)
}
