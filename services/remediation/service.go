// Package remediation implements the remediation service.
package remediation

import (
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"google.golang.org/grpc"
)

// Service is the remediation service.
type Service struct{}

// Register adds the API to r.
func (s *Service) Register(r grpc.ServiceRegistrar) {
	remediationv1.RegisterRemediationServiceServer(r, remediationv1.UnimplementedRemediationServiceServer{})
}
