package discovery

import (
	"fmt"
	"net"
	"strings"

	"google.golang.org/grpc/resolver"
)

// NewStaticBuilder returns a resolver builder for static:///HOST:PORT,HOST:PORT targets.
func NewStaticBuilder() resolver.Builder { return staticBuilder{} }

type staticBuilder struct{}

// Scheme implements resolver.Builder.
func (staticBuilder) Scheme() string { return "static" }

// Build implements resolver.Builder.
func (staticBuilder) Build(target resolver.Target, cc resolver.ClientConn, _ resolver.BuildOptions) (resolver.Resolver, error) {
	addresses := strings.Split(target.Endpoint(), ",")
	for _, a := range addresses {
		if _, port, err := net.SplitHostPort(a); err != nil || port == "" {
			return nil, fmt.Errorf("target address must be host:port, got %q", a)
		}
	}
	if err := cc.UpdateState(state(addresses)); err != nil {
		return nil, fmt.Errorf("target %s: %w", target.Endpoint(), err)
	}
	return staticResolver{}, nil
}

type staticResolver struct{}

func (staticResolver) ResolveNow(resolver.ResolveNowOptions) {}
func (staticResolver) Close()                                {}
