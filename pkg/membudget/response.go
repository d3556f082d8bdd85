package membudget

import (
	"context"
	"time"
)

// maxResponseTime is how long a response stays reserved, so that a client that does not read it cannot block queries.
const maxResponseTime = 5 * time.Second

// response is the memory that a request keeps after its query has ended. The mutex of the pool guards it.
type response struct {
	pool   *queryPool
	tenant string
	bytes  int64
	expiry *time.Timer
	isSent bool
}

type responseKey struct{}

// WithResponse returns a context for one request. The memory that its latest query has passed to HoldResponse stays
// reserved until sent is called, the next query begins, or five seconds have passed.
func (b *Budget) WithResponse(ctx context.Context) (_ context.Context, sent func()) {
	if b == nil {
		return ctx, func() {}
	}

	r := &response{pool: &b.queries}

	return context.WithValue(ctx, responseKey{}, r), func() {
		r.pool.mu.Lock()
		defer r.pool.mu.Unlock()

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

	r.responseBytes += bytes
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
	r.expiry = time.AfterFunc(maxResponseTime, r.release)
	r.pool.add(tenant, queryUsage{bytes: bytes})
}

func (r *response) release() {
	r.pool.mu.Lock()
	defer r.pool.mu.Unlock()

	r.releaseLocked()
}

func (r *response) releaseLocked() {
	if r.bytes == 0 {
		return
	}

	r.expiry.Stop()
	r.pool.add(r.tenant, queryUsage{bytes: -r.bytes})
	r.pool.notify()
	r.bytes = 0
}
