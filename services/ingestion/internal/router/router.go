// Package router reads the queues, runs the configured pipelines, and delivers the output at least
// once to the consuming services and to external OTLP destinations.
package router

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/ingestion/internal/fault"
	"github.com/triflow/triflow/services/ingestion/internal/queue"
	"github.com/triflow/triflow/services/ingestion/internal/senderstats"
)

// Options configures a Router. See the ingestion service's Config and Deps for details.
type Options struct {
	Name              string // instance name, part of the sender ID
	Dir               string // stores the pipeline history
	WALBytes          int64
	MaxUnackedBytes   int64
	LoadShedThreshold float64

	Log       *slog.Logger
	Now       func() time.Time
	Rand      func() float64
	LookupEnv func(name string) (value string, ok bool)
	Faults    *fault.Registry
	Senders   *senderstats.Tracker
}

// Router delivers all signals. It is safe for concurrent use once Open has returned.
type Router struct {
	opts    Options
	streams []*Stream     // by signal; nil before Open
	initial *config       // loaded before Open
	loaded  chan struct{} // closed by the first apply
	changed chan struct{} // wakes Run to start new routes
	failed  chan error    // receives the first route error

	mu sync.Mutex // serializes configuration changes
}

// New returns a Router. It delivers nothing until Load has succeeded, so data cannot bypass a
// masking pipeline that is not known yet.
func New(opts Options) *Router {
	return &Router{opts: opts, loaded: make(chan struct{}), changed: make(chan struct{}, 1), failed: make(chan error, 1)}
}

// Open connects each signal's queue to its consuming service.
func (r *Router) Open(queues [3]*queue.Queue, consumers [3]handoff.Consumer) error {
	for i, q := range queues {
		st, err := newStream(&r.opts, otlp.Signal(i), q, consumers[i], r.initial != nil)
		if err != nil {
			return fmt.Errorf("route %s: %w", otlp.Signal(i), err)
		}

		r.streams = append(r.streams, st)
	}
	if r.initial == nil {
		return nil
	}
	return r.apply(r.initial)
}

// Load validates a routes file, which may be empty, and activates it. Before Open, activation is
// deferred. On error nothing changes. Load must not be called once Run's context is canceled.
func (r *Router) Load(text []byte) error {
	cfg, err := r.opts.parse(text)
	if err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.streams == nil {
		r.initial = cfg
		return nil
	}

	select {
	case r.changed <- struct{}{}:
	default:
	}
	return r.apply(cfg)
}

// Streams returns the streams, indexed by signal.
func (r *Router) Streams() []*Stream { return r.streams }

// Tenants returns the default tenant and all others that have sent data, sorted.
func (r *Router) Tenants() (all []string) {
	for _, st := range r.streams {
		all = append(all, st.queue.Tenants()...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// TrimBacklogs enforces the backlog limit of every external destination. Call it periodically.
func (r *Router) TrimBacklogs() {
	for _, st := range r.streams {
		for _, rt := range st.Routes() {
			rt.trimBacklog()
		}
	}
}

// Run delivers until ctx is canceled or a dispatcher fails, then waits for batches in flight.
func (r *Router) Run(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	for _, st := range r.streams {
		group.Go(func() error {
			select {
			case <-r.loaded:
				return st.dispatcher.Run(ctx)
			case <-ctx.Done():
				return nil
			}
		})
	}
	group.Go(func() error {
		for {
			r.startRoutes(ctx)

			select {
			case <-r.changed:
			case err := <-r.failed:
				return err
			case <-ctx.Done():
				return nil
			}
		}
	})
	err := group.Wait()
	r.startRoutes(ctx) // a route added just now releases its exporter only by running
	r.mu.Lock()
	defer r.mu.Unlock()

	for _, st := range r.streams {
		stopRoutes(st.Routes())
	}
	return err
}

// startRoutes runs each route that is not running yet, until ctx is canceled or the route is stopped.
func (r *Router) startRoutes(ctx context.Context) {
	r.mu.Lock()
	defer r.mu.Unlock()

	for _, st := range r.streams {
		for _, rt := range st.Routes() {
			if rt.stop == nil {
				r.startRoute(ctx, rt)
			}
		}
	}
}

func (r *Router) startRoute(ctx context.Context, rt *Route) {
	ctx, rt.stop = context.WithCancel(ctx)
	rt.stopped = make(chan struct{})
	go func() {
		defer close(rt.stopped)
		if err := rt.run(ctx); err != nil {
			select {
			case r.failed <- err:
			default: // one error is enough to stop the service
			}
		}
	}()
}

// stopRoutes cancels the running routes and waits for them to drain.
func stopRoutes(routes []*Route) {
	for _, rt := range routes {
		if rt.stop != nil {
			rt.stop()
			defer func() { <-rt.stopped }()
		}
	}
}
