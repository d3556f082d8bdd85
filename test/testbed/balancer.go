package testbed

import (
	"net/http"
	"net/http/httputil"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/triflow/triflow/test/program"
)

// Replica is one process of a service.
type Replica struct {
	*program.Program
	// Instance is the service.instance.id and the host.name.
	Instance string
	// Requests counts the requests that the load balancer sent to the replica.
	Requests atomic.Int64

	proxy http.Handler
}

// Balancer is an uninstrumented round-robin proxy for the running replicas of a service. Like a
// Kubernetes Service, it has an address that does not change. It is safe for concurrent use.
type Balancer struct {
	// URL is the base URL of the service.
	URL string

	mu       sync.Mutex // guards the fields below
	replicas []*Replica
	next     int
}

// Replicas returns all replicas that were started, including those that have exited.
func (b *Balancer) Replicas() []*Replica {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.replicas)
}

// ServeHTTP implements http.Handler. It closes the connection if no replica responds.
func (b *Balancer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	replica := b.pick()
	if replica == nil {
		panic(http.ErrAbortHandler)
	}
	replica.Requests.Add(1)
	replica.proxy.ServeHTTP(w, r)
}

func (b *Balancer) add(r *Replica) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.replicas = append(b.replicas, r)
}

func (b *Balancer) pick() *Replica {
	b.mu.Lock()
	defer b.mu.Unlock()
	for range b.replicas {
		b.next = (b.next + 1) % len(b.replicas)
		select {
		case <-b.replicas[b.next].Exited():
		default:
			return b.replicas[b.next]
		}
	}
	return nil
}

func newProxy(address string) http.Handler {
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})
	proxy.Transport = &http.Transport{MaxIdleConnsPerHost: maxInFlight}
	proxy.ErrorHandler = func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) }
	return proxy
}
