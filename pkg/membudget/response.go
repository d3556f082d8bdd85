package membudget

import (
	"context"
	"slices"
	"time"
)

const (
	// maxResponseTime is the age at which an unsent response is overdue.
	maxResponseTime = 5 * time.Second
	// overduePollInterval is how often the need for the memory of an overdue response is checked.
	overduePollInterval = time.Second
)

// response is the memory that a request keeps after its query has ended. The mutex of the pool guards it.
type response struct {
	budget  *Budget
	reclaim func()
	tenant  string
	bytes   int64
	expiry  *time.Timer
	isSent  bool
}

type responseKey struct{}

// WithResponse returns a context for one request. The memory that its latest query has passed to HoldResponse and
// ReserveResponse stays reserved until sent is called or the next query begins.
//
// After five seconds, a response of up to 1 MiB is no longer counted. For a larger one, reclaim is then called every
// second while a query waits for memory or the pressure is Critical. It must not block, and should end the request if
// the client does not read. Its calls are not concurrent.
func (b *Budget) WithResponse(ctx context.Context, reclaim func()) (_ context.Context, sent func()) {
	if b == nil {
		return ctx, func() {}
	}

	r := &response{budget: b, reclaim: reclaim}

	return context.WithValue(ctx, responseKey{}, r), func() {
		r.budget.queries.mu.Lock()
		defer r.budget.queries.mu.Unlock()

		r.isSent = true
		r.releaseLocked()
	}
}

// HoldResponse is like Hold for the memory that encoding and sending the result needs. See Budget.WithResponse.
func HoldResponse(ctx context.Context, bytes int64) error {
	r, ok := ctx.Value(reservationKey{}).(*reservation)
	if !ok {
		return nil
	}

	if err := Hold(ctx, bytes); err != nil {
		return err
	}

	r.budget.queries.mu.Lock()
	defer r.budget.queries.mu.Unlock()

	r.heldResponseBytes += bytes
	return nil
}

// ReserveResponse is like HoldResponse, but its calls do not add up. It suits a result that an enclosing query
// discards before it requests the next one.
func ReserveResponse(ctx context.Context, bytes int64) error {
	r, ok := ctx.Value(reservationKey{}).(*reservation)
	if !ok {
		return nil
	}

	if err := Reserve(ctx, bytes); err != nil {
		return err
	}

	r.budget.queries.mu.Lock()
	defer r.budget.queries.mu.Unlock()

	r.phaseResponseBytes = max(r.phaseResponseBytes, bytes)
	return nil
}

// keep replaces the reserved memory. The caller must hold the mutex of the pool.
func (r *response) keep(tenant string, bytes int64) {
	r.releaseLocked()

	if r.isSent || bytes == 0 {
		return
	}

	r.tenant = tenant
	r.bytes = bytes
	r.expiry = time.AfterFunc(maxResponseTime, r.expire)
	r.budget.queries.add(tenant, queryUsage{bytes: bytes})
}

// expire handles a response that is older than maxResponseTime.
func (r *response) expire() {
	p := &r.budget.queries

	p.mu.Lock()
	defer p.mu.Unlock()

	if r.bytes <= smallQueryBytes {
		r.releaseLocked()
		return
	}

	isNeeded := slices.ContainsFunc(p.waiting, func(waiting *reservation) bool { return waiting.neededBytes > 0 })
	if isNeeded || r.budget.Pressure() == Critical {
		r.reclaim()
	}

	r.expiry.Reset(overduePollInterval)
}

func (r *response) release() {
	r.budget.queries.mu.Lock()
	defer r.budget.queries.mu.Unlock()

	r.releaseLocked()
}

func (r *response) releaseLocked() {
	if r.bytes == 0 {
		return
	}

	r.expiry.Stop()
	r.budget.queries.add(r.tenant, queryUsage{bytes: -r.bytes})
	r.budget.queries.notify()
	r.bytes = 0
}
