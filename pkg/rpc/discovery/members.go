package discovery

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/serviceconfig"

	"github.com/triflow/triflow/internal/ctxtime"
)

// resolveInterval is the polling interval for resolvers that do not push updates, such as DNS.
const resolveInterval = 10 * time.Second

// Members tracks the addresses of a target for callers that contact each instance individually. It
// is safe for concurrent use.
type Members struct {
	resolver resolver.Resolver
	stop     context.CancelFunc
	wg       sync.WaitGroup

	mu        sync.Mutex // guards the fields below
	addresses []string
	changed   chan struct{} // closed at the next change
}

// Watch resolves a gRPC target continuously, using the given builders or gRPC's own. The caller
// must close the result.
func Watch(target string, builders ...resolver.Builder) (*Members, error) {
	u, builder := findBuilder(target, builders)
	if builder == nil && !strings.Contains(target, "://") {
		u, builder = findBuilder("dns:///"+target, builders) // gRPC's default scheme
	}
	if builder == nil {
		return nil, fmt.Errorf("target %q has an unsupported scheme; use for example dns:///host:port", target)
	}

	m := &Members{changed: make(chan struct{})}
	var err error
	m.resolver, err = builder.Build(resolver.Target{URL: *u}, (*membersConn)(m), resolver.BuildOptions{DisableServiceConfig: true})
	if err != nil {
		return nil, fmt.Errorf("target %q: %w", target, err)
	}

	ctx, stop := context.WithCancel(context.Background())
	m.stop = stop
	m.wg.Go(func() {
		for range ctxtime.Ticks(ctx, resolveInterval) {
			m.resolver.ResolveNow(resolver.ResolveNowOptions{})
		}
	})
	return m, nil
}

// findBuilder parses target and returns the builder for its scheme, or nil.
func findBuilder(target string, builders []resolver.Builder) (*url.URL, resolver.Builder) {
	u, err := url.Parse(target)
	if err != nil {
		return nil, nil
	}

	for _, b := range builders {
		if b.Scheme() == u.Scheme {
			return u, b
		}
	}
	return u, resolver.Get(u.Scheme)
}

// Addresses returns the sorted addresses, which are empty until the first resolution, and a channel
// that is closed when they change.
func (m *Members) Addresses() (addresses []string, changed <-chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.addresses, m.changed
}

// Close stops watching and must be called only once. Addresses keeps returning the last result.
func (m *Members) Close() error {
	m.stop()
	m.wg.Wait()
	m.resolver.Close()
	return nil
}

// membersConn receives updates from the resolver.
type membersConn Members

// UpdateState implements resolver.ClientConn.
func (m *membersConn) UpdateState(s resolver.State) error {
	var addresses []string
	for _, e := range s.Endpoints {
		for _, a := range e.Addresses {
			addresses = append(addresses, a.Addr)
		}
	}
	if len(s.Endpoints) == 0 {
		for _, a := range s.Addresses {
			addresses = append(addresses, a.Addr)
		}
	}

	addresses = preferIPv4(addresses)
	slices.Sort(addresses)
	addresses = slices.Compact(addresses)
	m.mu.Lock()
	defer m.mu.Unlock()
	if !slices.Equal(addresses, m.addresses) {
		m.addresses = addresses
		close(m.changed)
		m.changed = make(chan struct{})
	}
	if len(addresses) == 0 {
		return balancer.ErrBadResolverState // makes the resolver retry soon
	}
	return nil
}

// preferIPv4 drops IPv6 addresses if there are others, so that dual-stack hosts count once.
func preferIPv4(addresses []string) []string {
	isIPv6 := func(a string) bool { return strings.HasPrefix(a, "[") }
	for _, a := range addresses {
		if !isIPv6(a) {
			return slices.DeleteFunc(addresses, isIPv6)
		}
	}
	return addresses
}

// ReportError implements resolver.ClientConn. The last known addresses stay in use.
func (*membersConn) ReportError(error) {}

// NewAddress implements a deprecated method of resolver.ClientConn.
func (m *membersConn) NewAddress(a []resolver.Address) {
	_ = m.UpdateState(resolver.State{Addresses: a}) // this method cannot return the error
}

// ParseServiceConfig implements resolver.ClientConn.
func (*membersConn) ParseServiceConfig(string) *serviceconfig.ParseResult {
	return &serviceconfig.ParseResult{Err: errors.New("service configs are not supported")}
}
