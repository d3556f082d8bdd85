package discovery

import (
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
)

// askEvery is how often a resolver that does not follow changes by itself, such as that of DNS, is asked again.
const askEvery = 10 * time.Second

// Members follows who stands behind a target, for those who talk to each one and not to any of them. Its methods may
// be called by many goroutines.
type Members struct {
	resolver resolver.Resolver
	tick     *time.Ticker
	ended    chan struct{}
	wg       sync.WaitGroup

	mu        sync.Mutex // guards what follows
	addresses []string
	changed   chan struct{} // closed at the next change
}

// Follow begins to follow a gRPC target, whose scheme is one of the builders' or of gRPC itself. Who calls it calls Close as
// well.
func Follow(target string, builders ...resolver.Builder) (*Members, error) {
	u, builder := find(target, builders)
	if builder == nil && !strings.Contains(target, "://") {
		u, builder = find("dns:///"+target, builders) // as gRPC does
	}
	if builder == nil {
		return nil, fmt.Errorf("target %q: no way to resolve it, want such as dns:///host:port", target)
	}
	m := &Members{changed: make(chan struct{}), ended: make(chan struct{}), tick: time.NewTicker(askEvery)}
	var err error
	m.resolver, err = builder.Build(resolver.Target{URL: *u}, (*membersConn)(m), resolver.BuildOptions{DisableServiceConfig: true})
	if err != nil {
		m.tick.Stop()
		return nil, fmt.Errorf("target %q: %w", target, err)
	}
	m.wg.Go(m.ask)
	return m, nil
}

// find gives a target in its parts, and the builder of its scheme, nil if there is none.
func find(target string, builders []resolver.Builder) (*url.URL, resolver.Builder) {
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

func (m *Members) ask() {
	for {
		select {
		case <-m.tick.C:
			m.resolver.ResolveNow(resolver.ResolveNowOptions{})
		case <-m.ended:
			return
		}
	}
}

// Addresses gives the members known last, sorted, none before the first answer, and a channel that is closed when there are others.
func (m *Members) Addresses() (addresses []string, changed <-chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.addresses, m.changed
}

// Close ends what Follow began; the members known last stay. It is called once.
func (m *Members) Close() error {
	close(m.ended)
	m.wg.Wait()
	m.tick.Stop()
	m.resolver.Close()
	return nil
}

// membersConn is what the resolver tells.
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
	addresses = oneFamily(addresses)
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
		return balancer.ErrBadResolverState // so that it asks again soon
	}
	return nil
}

// oneFamily leaves out addresses of IPv6 where there are some of IPv4: a host that has both would count as two.
func oneFamily(addresses []string) []string {
	six := func(a string) bool { return strings.HasPrefix(a, "[") }
	if slices.IndexFunc(addresses, func(a string) bool { return !six(a) }) < 0 {
		return addresses
	}
	return slices.DeleteFunc(addresses, six)
}

// ReportError implements resolver.ClientConn: who was there last is more likely right than nobody.
func (*membersConn) ReportError(error) {}

// NewAddress implements resolver.ClientConn; nothing calls it any more.
func (m *membersConn) NewAddress(a []resolver.Address) {
	_ = m.UpdateState(resolver.State{Addresses: a}) // it gives no error
}

// ParseServiceConfig implements resolver.ClientConn; a list of members has no configuration.
func (*membersConn) ParseServiceConfig(string) *serviceconfig.ParseResult {
	return &serviceconfig.ParseResult{Err: errors.New("no service configuration is read")}
}
