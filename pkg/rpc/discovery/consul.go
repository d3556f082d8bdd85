package discovery

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/cenkalti/backoff/v5"
	"github.com/hashicorp/consul/api"
	"golang.org/x/time/rate"
	"google.golang.org/grpc/resolver"

	"github.com/triflow/triflow/internal/ctxtime"
)

const (
	// waitTime is the maximum duration of a blocking query.
	waitTime = time.Minute
	// responseGrace covers the jitter that Consul adds to waitTime, plus network latency.
	responseGrace = waitTime/16 + 10*time.Second
	// queriesPerSecond limits the query rate for a frequently changing service.
	queriesPerSecond = 5
)

// NewConsulBuilder returns a resolver builder for consul:///NAME targets. log may be nil.
func NewConsulBuilder(client *api.Client, log *slog.Logger) resolver.Builder {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	return consulBuilder{client: client, log: log}
}

type consulBuilder struct {
	client *api.Client
	log    *slog.Logger
}

// Scheme implements resolver.Builder.
func (consulBuilder) Scheme() string { return "consul" }

// Build implements resolver.Builder.
func (b consulBuilder) Build(target resolver.Target, cc resolver.ClientConn, _ resolver.BuildOptions) (resolver.Resolver, error) {
	name := target.Endpoint()
	if name == "" {
		return nil, errors.New("target has no service name; expected consul:///name")
	}

	ctx, cancel := context.WithCancel(context.Background())
	w := &consulResolver{
		health: b.client.Health(), log: b.log.With("service.name", name), name: name, cc: cc,
		cancel: cancel, limit: rate.NewLimiter(queriesPerSecond, queriesPerSecond),
	}
	w.wg.Go(func() { w.run(ctx) })
	return w, nil
}

// consulResolver watches one service. Only its goroutine accesses index, resolved and last.
type consulResolver struct {
	health *api.Health
	log    *slog.Logger
	name   string
	cc     resolver.ClientConn
	cancel context.CancelFunc
	limit  *rate.Limiter
	wg     sync.WaitGroup

	index    uint64
	resolved bool // at least one query has succeeded
	last     []string
}

// ResolveNow is a no-op because a blocking query is always in progress.
func (w *consulResolver) ResolveNow(resolver.ResolveNowOptions) {}

// Close stops the resolver and waits for its goroutine.
func (w *consulResolver) Close() {
	w.cancel()
	w.wg.Wait()
}

func (w *consulResolver) run(ctx context.Context) {
	retry := &backoff.ExponentialBackOff{
		InitialInterval: 100 * time.Millisecond, Multiplier: 2, RandomizationFactor: 0.5, MaxInterval: 10 * time.Second,
	}
	unreachable := false
	for w.limit.Wait(ctx) == nil {
		addresses, err := w.query(ctx)
		if ctx.Err() != nil {
			return
		}
		if err == nil {
			if unreachable {
				w.log.Info("Consul is reachable again")
			}

			unreachable = false
			retry.Reset()
			w.publish(addresses)
			continue
		}
		if !unreachable {
			w.log.Warn("Consul is unreachable", "error", err, "instances_kept", len(w.last))
		}

		unreachable = true
		w.index = 0 // a different agent may serve the next query
		if !w.resolved {
			w.cc.ReportError(err)
		}
		if ctxtime.Sleep(ctx, retry.NextBackOff()) != nil {
			return
		}
	}
}

// query blocks until the healthy instances change or waitTime elapses.
func (w *consulResolver) query(ctx context.Context) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, waitTime+responseGrace)
	defer cancel()

	q := &api.QueryOptions{WaitIndex: w.index, WaitTime: waitTime}
	entries, meta, err := w.health.Service(w.name, "", true, q.WithContext(ctx))
	if err != nil {
		return nil, err
	}

	w.index = nextIndex(w.index, meta.LastIndex)
	addresses := make([]string, 0, len(entries))

	for _, e := range entries {
		host := e.Service.Address
		if host == "" {
			host = e.Node.Address
		}

		addresses = append(addresses, net.JoinHostPort(host, strconv.Itoa(e.Service.Port)))
	}
	slices.Sort(addresses)
	return slices.Compact(addresses), nil
}

// nextIndex applies Consul's rules for blocking queries: reset the index if it decreases, as after
// a snapshot restore, and otherwise avoid 0, which does not block.
func nextIndex(before, now uint64) uint64 {
	if now < before {
		return 0
	}
	return max(now, 1)
}

// publish passes changed addresses to gRPC. An empty set is published too, so that calls fail fast.
func (w *consulResolver) publish(addresses []string) {
	if w.resolved && slices.Equal(addresses, w.last) {
		return
	}

	w.resolved, w.last = true, addresses
	// If the balancer rejects the addresses, the watch will deliver the next update anyway.
	_ = w.cc.UpdateState(state(addresses))
}

func state(addresses []string) resolver.State {
	s := resolver.State{Addresses: make([]resolver.Address, 0, len(addresses))}
	for _, a := range addresses {
		s.Addresses = append(s.Addresses, resolver.Address{Addr: a})
	}
	return s
}
