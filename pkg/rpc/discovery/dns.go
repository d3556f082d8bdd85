package discovery

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/resolver"

	"github.com/triflow/triflow/internal/ctxtime"
)

const (
	// minLookupInterval limits the lookups of a name that has no addresses or failing ones. It is
	// about the time in which Kubernetes replaces a pod.
	minLookupInterval = 2 * time.Second
	lookupTimeout     = 10 * time.Second
)

// HostResolver looks up the IP addresses of a host. [net.Resolver] implements it.
type HostResolver interface {
	LookupHost(ctx context.Context, host string) ([]string, error)
}

// NewDNSBuilder returns a resolver builder for dns:///HOST:PORT targets whose addresses change, such
// as headless Services. The resolver of gRPC keeps an answer for at least 30 s, in which a rolling
// restart can replace every address, and retries a name without addresses after up to two minutes.
// It still handles the targets that name a DNS server or have no port.
func NewDNSBuilder(hosts HostResolver) resolver.Builder { return dnsBuilder{hosts: hosts} }

type dnsBuilder struct{ hosts HostResolver }

// Scheme implements resolver.Builder.
func (dnsBuilder) Scheme() string { return "dns" }

// Build implements resolver.Builder.
func (b dnsBuilder) Build(target resolver.Target, cc resolver.ClientConn, options resolver.BuildOptions) (resolver.Resolver, error) {
	host, port, err := net.SplitHostPort(target.Endpoint())
	hasHostAndPort := err == nil && host != "" && port != ""
	if !hasHostAndPort || target.URL.Host != "" {
		return resolver.Get("dns").Build(target, cc, options)
	}

	ctx, cancel := context.WithCancel(context.Background())
	r := &dnsResolver{hosts: b.hosts, host: host, port: port, cc: cc, requests: make(chan struct{}, 1), cancel: cancel}
	r.wg.Go(func() { r.run(ctx) })
	return r, nil
}

// dnsResolver polls one name.
type dnsResolver struct {
	hosts      HostResolver
	host, port string
	cc         resolver.ClientConn
	requests   chan struct{}
	cancel     context.CancelFunc
	wg         sync.WaitGroup
}

// ResolveNow implements resolver.Resolver. gRPC calls it when a connection fails.
func (r *dnsResolver) ResolveNow(resolver.ResolveNowOptions) {
	select {
	case r.requests <- struct{}{}:
	default:
	}
}

// Close stops the resolver and waits for its goroutine.
func (r *dnsResolver) Close() {
	r.cancel()
	r.wg.Wait()
}

func (r *dnsResolver) run(ctx context.Context) {
	var last []string
	for {
		// If the DNS server fails, the last addresses stay in use.
		addresses, err := r.lookup(ctx)
		if err == nil {
			last = addresses
			_ = r.cc.UpdateState(state(addresses)) // an empty state is rejected, and retried below
		} else if len(last) == 0 {
			r.cc.ReportError(err)
		}

		if ctxtime.Sleep(ctx, minLookupInterval) != nil {
			return
		}
		if len(addresses) == 0 {
			continue
		}

		select {
		case <-r.requests:
		case <-time.After(resolveInterval - minLookupInterval):
		case <-ctx.Done():
			return
		}
	}
}

// lookup returns sorted addresses. A name that does not exist has none, like a headless Service
// without ready pods.
func (r *dnsResolver) lookup(ctx context.Context) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()

	ips, err := r.hosts.LookupHost(ctx, r.host)

	var dnsErr *net.DNSError
	isNotFound := errors.As(err, &dnsErr) && dnsErr.IsNotFound
	if err != nil && !isNotFound {
		return nil, err
	}

	var addresses []string
	for _, ip := range ips {
		addresses = append(addresses, net.JoinHostPort(ip, r.port))
	}

	slices.Sort(addresses)
	return addresses, nil
}
