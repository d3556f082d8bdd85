// Package admission implements per-tenant rate limits, fair sharing of request memory, and load
// shedding. It does no I/O and takes the time as an argument.
//
// A request goes through these calls:
//
//	Begin    tenant name, memory and WAL utilization, requests per second
//	Reserve  memory, repeatedly as the body arrives
//	Charge   items and bytes per second
//	End      releases the memory
//
// # Rate limits
//
// Each tenant has token buckets for requests, items and bytes. A retryable rejection costs no
// tokens: the controller refunds its own rejections, and the caller calls Refund for later ones.
// Permanent rejections, such as malformed requests, are charged.
//
// Several instances can share a limit. Each enforces its own share, which the caller claims and
// grants periodically. New and idle tenants get an equal share.
//
// # Memory
//
// Memory in use cannot be reclaimed from a noisy tenant, so a fraction (Settings.Reserve) is set
// aside for tenants within their guaranteed share. The rest is the shared pool. With threshold t
// and pool utilization u:
//
//	u ≤ t      all requests are admitted
//	t < u < 1  tenants above the fair level are rejected with probability (u − t)/(1 − t)
//	u ≥ 1      only tenants within their guaranteed share are admitted
//
// The guaranteed share is t·pool·w/W, where w is the tenant's weight and W the total weight of
// tenants that hold memory. The fair level is the max-min level λ with Σ min(held, λ·w) = t·pool
// (Bertsekas and Gallager, Data Networks §6.5.2), so unused shares go to other tenants and a single
// tenant can use the entire pool.
//
// Total memory never exceeds the limit, and a tenant grows beyond its share only within the pool.
// The reserve therefore always remains for tenants within their shares. Each request draws one
// random number, so calling Reserve more often does not make rejection more likely.
//
// # WAL backlog
//
// WAL utilization sheds load by the same formula, separately for each signal. Tenants whose recent
// volume is below the max-min level of t times the total are exempt.
//
// # Tenants
//
// Tenants with explicit limits are always tracked. The others are bounded: a new tenant evicts the
// least recently used idle one, or is counted as Other if none is idle. The counters of evicted
// tenants move to Other, which preserves the totals.
package admission
