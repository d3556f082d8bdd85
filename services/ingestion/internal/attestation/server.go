package attestation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/rpc"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/services/ingestion/internal/receipt"
)

type server struct {
	ingestionv1.UnimplementedAttestationServiceServer
	attestor *Attestor
}

// Register registers the attestation gRPC service. A nil Attestor rejects all calls.
func (a *Attestor) Register(r grpc.ServiceRegistrar) {
	ingestionv1.RegisterAttestationServiceServer(r, &server{attestor: a})
}

func (s *server) Compare(ctx context.Context, req *ingestionv1.CompareRequest) (*ingestionv1.CompareResponse, error) {
	a := s.attestor
	if a == nil {
		return nil, status.Error(codes.PermissionDenied, "attestation is disabled: ingestion.attestation-peers is not set")
	}
	if count := len(req.GetReceipts()); count > maxReceiptsPerCall {
		return nil, rpc.InvalidArgument("receipts", fmt.Sprintf("must have at most %d entries, got %d", maxReceiptsPerCall, count))
	}

	receipts, err := parseReceipts(req.GetReceipts())
	if err != nil {
		return nil, err
	}

	conflicting, err := a.compare(ctx, peerHost(ctx), receipts)
	var rej *receipt.VerifyError
	switch {
	case errors.As(err, &rej):
		return nil, status.Error(codes.PermissionDenied, err.Error())
	case err != nil:
		return nil, status.FromContextError(err).Err()
	}

	out := &ingestionv1.CompareResponse{}
	for _, r := range conflicting {
		out.Conflicts = append(out.Conflicts, r.Proto())
	}
	return out, nil
}

// parseReceipts converts receipts. The error is INVALID_ARGUMENT and lists every invalid one.
func parseReceipts(in []*ingestionv1.Receipt) ([]receipt.Receipt, error) {
	var errs rpc.Violations
	out := make([]receipt.Receipt, len(in))
	for i, m := range in {
		var err error
		out[i], err = receipt.FromProto(m)
		errs.Check(fmt.Sprintf("receipts[%d]", i), err)
	}
	return out, errs.Err()
}

// isPermanent reports whether a retry would fail in the same way.
func isPermanent(err error) bool {
	switch status.Code(err) {
	case codes.PermissionDenied, codes.InvalidArgument, codes.Unimplemented, codes.Unauthenticated:
		return true
	default:
		return false
	}
}

func peerHost(ctx context.Context) string {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return ""
	}

	host, _, _ := net.SplitHostPort(p.Addr.String())
	return cmp.Or(host, p.Addr.String())
}
