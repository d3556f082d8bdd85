package admission

import (
	"time"

	"github.com/triflow/triflow/pkg/otlp"
)

// Request is an admitted request. It must not be copied or used concurrently. The zero value
// behaves like a request that has ended.
type Request struct {
	_ noCopy

	controller *Controller // nil after End
	tenant     *tenantState
	rates      *rates // as of admission
	signal     otlp.Signal
	random     float64 // drawn once per request

	held                   int64
	requests, items, bytes int // tokens taken
}

// noCopy makes go vet report copies.
type noCopy struct{}

func (*noCopy) Lock()   {}
func (*noCopy) Unlock() {}

// Tenant returns the tenant that the request is counted under, or "" after End.
func (r *Request) Tenant() string {
	if r.controller == nil {
		return ""
	}
	return r.tenant.name
}

// Reserve accounts for n more bytes before they are allocated. Earlier reservations last until End,
// even on rejection.
func (r *Request) Reserve(now time.Time, n int64) Verdict {
	if r.controller == nil {
		return Verdict{Reason: Overload, Wait: defaultWait, limit: ended}
	}
	if n <= 0 {
		return Verdict{}
	}

	ctrl := r.controller
	ctrl.mu.Lock()
	v := ctrl.checkMemory(now, r.tenant, n, r.random)
	if v.Rejected() {
		r.tenant.rejected[v.Reason]++ // the item count is not known yet
	} else {
		ctrl.hold(r.tenant, n)
		r.held += n
	}
	ctrl.mu.Unlock()
	if v.Rejected() {
		r.Refund()
	}
	return v
}

// Charge takes tokens from both the item and byte limits, or rejects the request and takes none.
func (r *Request) Charge(now time.Time, items, bytes int) Verdict {
	if r.controller == nil {
		return Verdict{Reason: Overload, Wait: defaultWait, limit: ended}
	}

	itemsWait, okItems := r.rates.items.take(now, items)
	bytesWait, okBytes := r.rates.bytes.take(now, bytes)
	if okItems {
		r.items += items
	}
	if okBytes {
		r.bytes += bytes
	}
	if okItems && okBytes {
		return Verdict{}
	}
	r.Refund()
	r.Reject(Rate, items)
	itemsWait = r.controller.retryDelay(itemsWait, r.rates.items, r.rates.limit.ItemsPerSecond)
	bytesWait = r.controller.retryDelay(bytesWait, r.rates.bytes, r.rates.limit.BytesPerSecond)
	v := Verdict{Reason: Rate, Tenant: r.tenant.name, limit: itemLimit, actual: float64(items), allowed: r.rates.limit.ItemsPerSecond}
	if bytesWait > itemsWait {
		v.limit, v.actual, v.allowed = byteLimit, float64(bytes), r.rates.limit.BytesPerSecond
	}

	v.Wait = addJitter(max(itemsWait, bytesWait), r.random)
	return v
}

// Refund returns the request's tokens. Call it for retryable rejections made outside this package.
func (r *Request) Refund() {
	if r.controller == nil {
		return
	}
	r.rates.requests.refund(r.requests)
	r.rates.items.refund(r.items)
	r.rates.bytes.refund(r.bytes)
	r.requests, r.items, r.bytes = 0, 0, 0
}

// Accept counts items written to the WAL, and their size in bytes.
func (r *Request) Accept(items, size int) {
	if r.controller == nil {
		return
	}
	r.controller.mu.Lock()
	defer r.controller.mu.Unlock()

	r.tenant.accepted += uint64(max(0, items))
	r.tenant.current[r.signal] += float64(max(0, size))
}

// Reject counts items that the caller rejected. The controller counts its own rejections.
func (r *Request) Reject(reason Reason, items int) {
	if r.controller == nil {
		return
	}
	r.controller.mu.Lock()
	defer r.controller.mu.Unlock()

	r.tenant.rejected[reason] += uint64(max(0, items))
}

// Reject counts rejected items that belong to no admitted request.
func (ctrl *Controller) Reject(now time.Time, name string, reason Reason, items int) {
	ctrl.mu.Lock()
	defer ctrl.mu.Unlock()

	t := ctrl.find(now, name)
	if t == nil {
		t = ctrl.other
	}

	t.rejected[reason] += uint64(max(0, items))
}

// End releases the reserved memory. It is idempotent.
func (r *Request) End(now time.Time) {
	if r.controller == nil {
		return
	}
	r.controller.mu.Lock()
	defer r.controller.mu.Unlock()
	r.tenant.open--
	if r.held > 0 {
		r.controller.hold(r.tenant, -r.held)
		r.controller.drained.add(now, float64(r.held))
		r.held = 0
	}

	r.controller = nil
}
