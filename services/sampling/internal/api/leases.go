package api

import (
	"context"

	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// AcquireLease acquires or renews a lease.
func (s *Server) AcquireLease(ctx context.Context, in *samplingv1.AcquireLeaseRequest) (*samplingv1.AcquireLeaseResponse, error) {
	return commitOrForward(ctx, s, in, (*peerClient).AcquireLease)
}

// ReleaseLease releases a lease if the caller holds it.
func (s *Server) ReleaseLease(ctx context.Context, in *samplingv1.ReleaseLeaseRequest) (*samplingv1.ReleaseLeaseResponse, error) {
	return commitOrForward(ctx, s, in, (*peerClient).ReleaseLease)
}

// ListLeases is committed like a write, because only log entries expire leases.
func (s *Server) ListLeases(ctx context.Context, in *samplingv1.ListLeasesRequest) (*samplingv1.ListLeasesResponse, error) {
	return commitOrForward(ctx, s, in, (*peerClient).ListLeases)
}
