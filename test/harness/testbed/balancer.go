package testbed

import (
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/triflow/triflow/test/harness/program"
)

// Replica is one process of a service.
type Replica struct {
	*program.Program
	// Instance is the service.instance.id and the host.name.
	Instance string
	// Version is the service.version.
	Version string
	// Requests counts the requests that the load balancer sent to the replica.
	Requests atomic.Int64

	stdin   io.Writer
	pinned  atomic.Bool
	proxy   http.Handler
	drained atomic.Bool
}

// Drain stops the load balancer from sending new requests to the replica.
func (r *Replica) Drain() { r.drained.Store(true) }

// Pin makes the load balancer use the replica even after it exits, until Drain is called.
func (r *Replica) Pin() { r.pinned.Store(true) }

// Ready reports whether the load balancer sends requests to the replica.
func (r *Replica) Ready() bool {
	select {
	case <-r.Exited():
		return r.pinned.Load() && !r.drained.Load()
	default:
		return !r.drained.Load()
	}
}

// Balancer is an uninstrumented round-robin proxy for the running replicas of a service. Like a
// Kubernetes Service, it has an address that does not change. It is safe for concurrent use.
type Balancer struct {
	// URL is the base URL of the service.
	URL string

	delay atomic.Int64 // nanoseconds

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

// SetDelay delays each request by d before it is forwarded.
func (b *Balancer) SetDelay(d time.Duration) { b.delay.Store(int64(d)) }

// ServeHTTP implements http.Handler. It closes the connection if no replica responds.
func (b *Balancer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	time.Sleep(time.Duration(b.delay.Load()))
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
		if b.replicas[b.next].Ready() {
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
