package assembly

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
type missing struct {
	addresses []string
	silent    []string // peers that failed during this request and are not called again
}

type missingKey struct{}

// ErrUnreachable is returned by operations that require all replicas.
var errAway = errors.New("assembly replicas are unreachable")

// WithMissing returns a context that collects the missing peers of one request.
func withMissing(ctx context.Context) (context.Context, *missing) {
	m := new(missing)
	return context.WithValue(ctx, missingKey{}, m), m
}

// MissingFrom returns the Missing of ctx, or nil.
func missingIn(ctx context.Context) *missing {
	m, _ := ctx.Value(missingKey{}).(*missing)
	return m
}

// String returns the comma-separated addresses.
func (m *missing) String() string { return strings.Join(m.addresses, ", ") }

// Any reports whether a peer is missing.
func (m *missing) any() bool { return m != nil && len(m.addresses) > 0 }

func (m *missing) isSilent(address string) bool {
	return m != nil && slices.Contains(m.silent, address)
}

func (m *missing) add(addresses ...string) {
	for _, address := range addresses {
		if m != nil && !slices.Contains(m.addresses, address) {
			m.addresses = append(m.addresses, address)
		}
	}
}

func (m *missing) fail(address string) {
	if m.add(address); m != nil && !m.isSilent(address) {
		m.silent = append(m.silent, address)
	}
}

// PartialRegistrar registers services whose responses list missing peers in rpc.PartialHeader.
type telling struct{ grpc.ServiceRegistrar }

// RegisterService implements grpc.ServiceRegistrar.
func (t telling) RegisterService(service *grpc.ServiceDesc, impl any) {
	own := *service
	own.Methods = slices.Clone(service.Methods)
	for i, m := range service.Methods {
		own.Methods[i].Handler = func(srv any, ctx context.Context, decode func(any) error, through grpc.UnaryServerInterceptor) (any, error) {
			call, lacks := withMissing(ctx)
			answer, err := m.Handler(srv, call, decode, through)
			for _, address := range lacks.addresses {
				_ = grpc.SetHeader(ctx, metadata.Pairs(rpc.PartialHeader, address)) // fails only once headers are sent
			}
			return answer, err
		}
	}
	t.ServiceRegistrar.RegisterService(&own, impl)
}
