// Package feed keeps the recent change events of one service in order, so that a reader can continue
// from a position, or learn that it has lost events.
//
// The active instance of a service publishes to a Feed. A gateway in another process follows it with
// a copy, which has the same positions. A position is therefore valid at every gateway.
package feed

import (
	"math/rand/v2"
	"sync"

	gatewayv1 "github.com/triflow/triflow/proto/gen/triflow/gateway/v1"
)

// Capacity is the number of events that a Feed retains for all tenants. A reader that is further
// behind has lost events.
const Capacity = 10_000

// Position is a place between two events.
type Position struct {
	// Epoch identifies one gapless sequence of events. It is 0 until a copy has reached its source.
	Epoch uint64
	// Offset is the number of earlier events of the epoch.
	Offset uint64
}

// Add returns the position n events later.
func (p Position) Add(n int) Position { return Position{Epoch: p.Epoch, Offset: p.Offset + uint64(n)} }

// Batch is the result of Read.
type Batch struct {
	// Lost is true if the events after the requested position are not available. Events then has all
	// retained events.
	Lost bool
	// Start is the position before the first event.
	Start Position
	// Events must not be modified.
	Events []*gatewayv1.FeedEvent
	// Changed is closed at the next change of the feed.
	Changed <-chan struct{}
}

// End returns the position after the last event.
func (b Batch) End() Position { return b.Start.Add(len(b.Events)) }

// Feed is a bounded sequence of events. It is safe for concurrent use.
type Feed struct {
	isCopy bool

	mu      sync.Mutex // guards the fields below
	start   Position   // before events[0]
	events  []*gatewayv1.FeedEvent
	changed chan struct{}
}

// New returns an empty feed with a new epoch.
func New() *Feed { return &Feed{start: newEpoch(), changed: make(chan struct{})} }

// NewCopy returns a feed that Follow fills.
func NewCopy() *Feed { return &Feed{isCopy: true, changed: make(chan struct{})} }

func newEpoch() Position { return Position{Epoch: rand.Uint64() | 1} }

// Publish appends an event. It does not wait for readers.
func (f *Feed) Publish(tenant, id string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.append(&gatewayv1.FeedEvent{Tenant: tenant, Id: id})
}

// Reset starts a new epoch. Call it if changes may have happened without being published.
func (f *Feed) Reset() { f.merge(newEpoch(), nil) }

// End returns the position after the latest event.
func (f *Feed) End() Position {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.start.Add(len(f.events))
}

// Read returns the events after a position, without waiting.
func (f *Feed) Read(after Position) Batch {
	f.mu.Lock()
	defer f.mu.Unlock()

	all := Batch{Start: f.start, Events: f.events, Changed: f.changed}
	isSameEpoch := after.Epoch == f.start.Epoch
	isAhead := isSameEpoch && after.Offset > all.End().Offset

	switch {
	case f.isCopy && (f.start.Epoch == 0 || isAhead): // the position comes from another copy, which this one will reach
		return Batch{Start: after, Changed: f.changed}
	case !isSameEpoch || isAhead || after.Offset < f.start.Offset:
		all.Lost = true
		return all
	}
	return Batch{Start: after, Events: f.events[after.Offset-f.start.Offset:], Changed: f.changed}
}

// merge appends events that begin at start. If they do not continue the feed, they replace it.
func (f *Feed) merge(start Position, events []*gatewayv1.FeedEvent) {
	f.mu.Lock()
	defer f.mu.Unlock()

	isContinued := start == f.start.Add(len(f.events))
	if isContinued && len(events) == 0 {
		return
	}
	if !isContinued {
		f.start = start
		f.events = nil
	}

	f.append(events...)
}

// append adds events and wakes the readers. It never overwrites an event, because batches share the
// array. f.mu must be held.
func (f *Feed) append(events ...*gatewayv1.FeedEvent) {
	f.events = append(f.events, events...)
	if excess := len(f.events) - Capacity; excess > 0 {
		f.events = f.events[excess:]
		f.start = f.start.Add(excess)
	}

	close(f.changed)
	f.changed = make(chan struct{})
}
