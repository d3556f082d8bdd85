package fanout

import (
	"context"
	"errors"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/triflow/triflow/pkg/rpc"
)

// Missing lists the peers whose data is absent from a response. It is not safe for concurrent use.
type Missing struct {
	Addresses []string
	failed    []string // peers that failed during this request and are not called again
}

type missingKey struct{}

// ErrUnreachable is returned by operations that require all replicas.
var ErrUnreachable = errors.New("assembly replicas are unreachable")

// WithMissing returns a context that collects the missing peers of one request.
func WithMissing(ctx context.Context) (context.Context, *Missing) {
	m := new(Missing)
	return context.WithValue(ctx, missingKey{}, m), m
}

// MissingFrom returns the Missing of ctx, or nil.
func MissingFrom(ctx context.Context) *Missing {
	m, _ := ctx.Value(missingKey{}).(*Missing)
	return m
}

// String returns the comma-separated addresses.
func (m *Missing) String() string { return strings.Join(m.Addresses, ", ") }

// Any reports whether a peer is missing.
func (m *Missing) Any() bool { return m != nil && len(m.Addresses) > 0 }

func (m *Missing) hasFailed(address string) bool {
	return m != nil && slices.Contains(m.failed, address)
}

func (m *Missing) add(addresses ...string) {
	for _, address := range addresses {
		if m != nil && !slices.Contains(m.Addresses, address) {
			m.Addresses = append(m.Addresses, address)
		}
	}
}

func (m *Missing) fail(address string) {
	if m.add(address); m != nil && !m.hasFailed(address) {
		m.failed = append(m.failed, address)
	}
}

// PartialRegistrar registers services whose responses list missing peers in rpc.PartialHeader.
type PartialRegistrar struct{ grpc.ServiceRegistrar }

// RegisterService implements grpc.ServiceRegistrar.
func (r PartialRegistrar) RegisterService(service *grpc.ServiceDesc, impl any) {
	desc := *service
	desc.Methods = slices.Clone(service.Methods)
	for i, m := range service.Methods {
		desc.Methods[i].Handler = func(srv any, ctx context.Context, decode func(any) error, interceptor grpc.UnaryServerInterceptor) (any, error) {
			call, missing := WithMissing(ctx)
			resp, err := m.Handler(srv, call, decode, interceptor)

			for _, address := range missing.Addresses {
				_ = grpc.SetHeader(ctx, metadata.Pairs(rpc.PartialHeader, address)) // fails only once headers are sent
			}
			return resp, err
		}
	}
	r.ServiceRegistrar.RegisterService(&desc, impl)
}
