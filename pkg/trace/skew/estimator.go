package skew

import (
	"sync"
	"time"
)

// Host is an ID assigned by an Estimator.
type Host int32

// Call is a request between hosts. Times are Unix nanoseconds on the clock of the recording host.
type Call struct {
	Client, Server Host
	// Sent is recorded by the client and Received by the server.
	Sent, Received uint64
	// Replied is recorded by the server and Returned by the client. Both are 0 if the client did
	// not wait.
	Replied, Returned uint64
}

// Limits bounds the size of an Estimator.
type Limits struct {
	// Maximum hosts and host pairs. Further ones are rejected and counted.
	Hosts, Pairs int
	// IdleTimeout is the time after which an inactive host or pair may be evicted.
	IdleTimeout time.Duration
}

// Estimator estimates clock offsets from observed calls. It is safe for concurrent use.
type Estimator struct {
	limits Limits

	mu       sync.Mutex // guards the fields below
	ids      map[string]Host
	hosts    []host // indexed by Host
	free     []Host
	pairs    map[pair]*pairState
	swept    time.Time
	rejected uint64
}

type host struct {
	name string
	seen time.Time // local time
}

// pair is an unordered pair of hosts with a < b.
type pair struct{ a, b Host }

// pairState bounds the offset of b from a. Timestamps use a's clock.
type pairState struct {
	evidence
	latest int64 // Unix ns
	seen   time.Time
	calls  uint64
}

// New returns an empty Estimator.
func New(l Limits) *Estimator {
	return &Estimator{limits: l, ids: make(map[string]Host), pairs: make(map[pair]*pairState)}
}

// Host returns the ID for name, or false if the host limit is reached. It does not retain name.
func (est *Estimator) Host(name []byte, now time.Time) (h Host, ok bool) {
	est.mu.Lock()
	defer est.mu.Unlock()
	if h, ok := est.ids[string(name)]; ok {
		est.hosts[h].seen = now
		return h, true
	}
	if len(est.ids) >= est.limits.Hosts {
		est.sweep(now)
		if len(est.ids) >= est.limits.Hosts {
			est.rejected++
			return 0, false
		}
	}
	if n := len(est.free); n > 0 {
		h, est.free = est.free[n-1], est.free[:n-1]
	} else {
		h = Host(len(est.hosts))
		est.hosts = append(est.hosts, host{})
	}

	est.hosts[h] = host{string(name), now}
	est.ids[est.hosts[h].name] = h
	return h, true
}

// Observe records a call. At most one call per Spacing is sampled for each pair of hosts.
func (est *Estimator) Observe(c *Call, now time.Time) {
	if c.Client == c.Server || !plausible(c.Sent) || !plausible(c.Received) {
		return
	}

	est.mu.Lock()
	defer est.mu.Unlock()

	key, at, swapped := c.pair()
	l := est.pairs[key]
	if l == nil {
		if len(est.pairs) >= est.limits.Pairs {
			est.sweep(now)
			if len(est.pairs) >= est.limits.Pairs {
				est.rejected++
				return
			}
		}

		l = new(pairState)
		est.pairs[key] = l
	}

	l.seen = now
	l.calls++
	if age := at - l.latest; -int64(Spacing) < age && age < int64(Spacing) {
		return
	}

	l.latest = at
	upper := bound{at, time.Duration(c.Received - c.Sent)}
	lower := bound{at, time.Duration(c.Replied - c.Returned)}
	hasReply := plausible(c.Replied) && plausible(c.Returned) && c.Replied >= c.Received

	// If the server took longer than the client waited, the client timed out.
	waited := hasReply && c.Replied-c.Received <= c.Returned-c.Sent
	if swapped {
		upper.value, lower.value = -lower.value, -upper.value
	}

	if waited || !swapped {
		l.upper = put(l.upper, upper)
	}

	if waited || swapped {
		l.lower = put(l.lower, lower)
	}
}

// pair returns the hosts of c, its time on the first host's clock, and whether that is the server.
func (c *Call) pair() (key pair, at int64, swapped bool) {
	if c.Server < c.Client {
		return pair{c.Server, c.Client}, int64(c.Received), true
	}
	return pair{c.Client, c.Server}, int64(c.Sent), false
}

// plausible reports whether a timestamp is set and before 2116, so that differences cannot
// overflow.
func plausible(ns uint64) bool { return ns != 0 && ns < 1<<62 }

// Offset returns the offset of the server's clock from the client's at the time of c.
func (est *Estimator) Offset(c *Call) Offset {
	if c.Client == c.Server {
		return Zero()
	}
	est.mu.Lock()
	defer est.mu.Unlock()

	key, at, swapped := c.pair()
	l := est.pairs[key]
	if l == nil || !plausible(uint64(at)) {
		return Offset{}
	}
	if swapped {
		return l.offset(at).Negate()
	}
	return l.offset(at)
}

// Rejected returns the number of hosts and calls ignored because of Limits.
func (est *Estimator) Rejected() uint64 {
	est.mu.Lock()
	defer est.mu.Unlock()
	return est.rejected
}

// sweep evicts idle hosts and pairs. It scans all entries, so it is rate-limited. The caller holds
// mu.
func (est *Estimator) sweep(now time.Time) {
	if now.Before(est.swept.Add(est.limits.IdleTimeout / 8)) {
		return
	}

	est.swept = now
	before := now.Add(-est.limits.IdleTimeout)
	for key, l := range est.pairs {
		if l.seen.Before(before) {
			delete(est.pairs, key)
		}
	}

	for name, h := range est.ids { // a host is at least as recent as its pairs
		if est.hosts[h].seen.Before(before) {
			delete(est.ids, name)
			est.hosts[h] = host{}
			est.free = append(est.free, h)
		}
	}
}
