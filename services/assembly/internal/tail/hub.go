// Package tail delivers spans to live tails as they arrive, before sampling.
package tail

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/tracestore"
)

// Limits on subscriptions, per tenant and in total. Each one evaluates its query on the write path.
const MaxPerTenant, MaxTotal = 8, 32

var (
	// ErrTooMany is returned for a subscription beyond MaxPerTenant or MaxTotal.
	ErrTooMany = fmt.Errorf("too many live tails of spans (limit %d per tenant, %d in total)", MaxPerTenant, MaxTotal)
	// ErrClosed is returned after Hub.Close.
	ErrClosed = errors.New("live tails are closed")
)

// Hub holds the subscriptions of one replica. It is safe for concurrent use.
type Hub struct {
	now     func() time.Time
	dropped metric.Int64Counter
	closed  atomic.Bool

	mu            sync.Mutex                      // serializes writes to subscriptions
	subscriptions atomic.Pointer[[]*Subscription] // copied on write
}

// NewHub returns a Hub that adds the spans for which a queue has no room to dropped.
func NewHub(now func() time.Time, dropped metric.Int64Counter) *Hub {
	h := &Hub{now: now, dropped: dropped}
	h.subscriptions.Store(new([]*Subscription))
	return h
}

// Subscribe starts to queue the spans of q.Tenant that satisfy q.MatchesSpan. The caller must call
// Unsubscribe. It returns ErrTooMany at a limit.
func (h *Hub) Subscribe(q tracestore.Query) (*Subscription, error) {
	h.mu.Lock()
	defer h.mu.Unlock()

	all := *h.subscriptions.Load()
	ofTenant := 0
	for _, s := range all {
		if s.query.Tenant == q.Tenant {
			ofTenant++
		}
	}
	if ofTenant >= MaxPerTenant || len(all) >= MaxTotal {
		return nil, ErrTooMany
	}

	s := &Subscription{hub: h, query: q, since: h.now().UnixNano()}
	h.subscriptions.Store(new(append(slices.Clone(all), s)))
	return s, nil
}

// Unsubscribe ends a subscription.
func (h *Hub) Unsubscribe(s *Subscription) {
	h.mu.Lock()
	defer h.mu.Unlock()

	var remaining []*Subscription
	for _, other := range *h.subscriptions.Load() {
		if other != s {
			remaining = append(remaining, other)
		}
	}
	h.subscriptions.Store(&remaining)
}

// Publish offers the spans of a batch to the subscriptions of its tenant. It neither waits for
// subscribers nor retains its arguments. Without subscriptions, it costs one atomic load.
func (h *Hub) Publish(ctx context.Context, source *model.Source, spans []otlp.Span) {
	for _, s := range *h.subscriptions.Load() {
		// An older batch comes from a backlog or a replay of the WAL.
		isOlder := source.Received != 0 && source.Received < s.since
		if s.query.Tenant == source.Tenant && !isOlder {
			s.addMatches(ctx, source, spans)
		}
	}
}

// Close makes Take fail for all current and future subscriptions.
func (h *Hub) Close() { h.closed.Store(true) }
