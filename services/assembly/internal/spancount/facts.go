package spancount

import (
	"sync"
	"time"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/trace/spanclass"
)

const (
	// maxTenantFacts and maxFacts bound the table. At a limit, one of the least recent facts is evicted.
	maxTenantFacts, maxFacts = 30_000, 200_000
	evictionSample           = 8
	// conflictLifetime is the event time for which a fact is unknown after a different observation.
	conflictLifetime = uint64(time.Hour)
	// factLookback is how far before its observation a fact applies to spans that were already counted.
	factLookback = uint64(eventtime.MaxLateness)
)

// A Fact is learned from one trace and applied to others. For a service and a peer, it is one of:
//
//   - the service that responds as an endpoint or database, for calls without a server span;
//   - the full name of a database, for connection waits without a port;
//   - that messages from a queue have process spans, so receive spans must not be counted too.
//
// Other facts are that a service receives telemetry, and for an operation: its timeout if it is a long
// poll, its usual children, that its callers send spans, that it is a job or starts one, and that it waits for a job.
type Fact struct {
	Tenant uint64
	ID     string
	Kind   spanclass.PeerKind
	// Seen and Conflict are the latest event times of this value and of any other value, such as a
	// second service behind a proxy.
	Seen, Conflict uint64
	Poll           spanclass.PollTimeout `json:",omitzero"`
	// Lead is that of the spans that show a behavior over those that do not; see factTable.vote.
	Lead int `json:",omitempty"`
	// Children is not modified after the fact is stored.
	Children []Child `json:",omitempty"`

	node node
}

// value returns nil if f is nil or ambiguous.
func (f *Fact) value() *node {
	if f == nil {
		return nil
	}
	if f.Conflict != 0 && f.Seen < f.Conflict+conflictLifetime {
		return nil
	}
	return &f.node
}

type factTable struct {
	mu       sync.RWMutex // guards writes to all and its values, and reads by other goroutines
	all      map[uint64]*Fact
	byTenant map[uint64]map[uint64]*Fact
	// dirty holds the facts to save, and nil for those to delete.
	dirty map[uint64]*Fact
	// changed maps the facts whose value changed in this round to their earliest observation.
	changed map[uint64]uint64
}

func newFactTable(saved map[uint64]*Fact) *factTable {
	t := &factTable{
		all: make(map[uint64]*Fact), byTenant: make(map[uint64]map[uint64]*Fact),
		dirty: make(map[uint64]*Fact), changed: make(map[uint64]uint64),
	}
	for key, f := range saved {
		f.node = newNode(f.ID, f.Kind)
		for i := range f.Children {
			child := &f.Children[i]
			child.node = newNode(child.ID, child.Kind)
		}
		t.insert(key, f)
	}
	return t
}

// learn records that s observed the value n. Facts are not retracted, so the observation must remain
// true when more spans of the trace arrive.
func (t *factTable) learn(key uint64, s *span, n *node) {
	if since, ok := t.changed[key]; ok && s.end != 0 && s.end < since {
		t.changed[key] = s.end
	}

	f := t.all[key]
	isUpToDate := f != nil && f.node.key == n.key && s.end>>periodBits <= f.Seen>>periodBits
	if s.end == 0 || isUpToDate {
		return
	}

	next := Fact{Tenant: s.op.TenantKey, ID: n.id, Kind: n.kind, Seen: s.end, node: *n}
	switch {
	case f == nil:
	case f.node.key == n.key:
		next.Conflict = f.Conflict
	case s.end>>periodBits <= f.Conflict>>periodBits:
		return
	case s.end > f.Seen:
		next.Conflict = f.Seen
	default:
		next = *f
		next.Conflict = s.end
	}
	t.replace(key, next, s.end)
}

func (t *factTable) replace(key uint64, f Fact, at uint64) {
	before, after := t.all[key].value(), f.value()
	if !equalNodes(before, after) {
		t.markChanged(key, at)
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	t.insert(key, &f)
	t.dirty[key] = &f
	if own := t.byTenant[f.Tenant]; len(own) > maxTenantFacts {
		t.evict(own)
	} else if len(t.all) > maxFacts {
		t.evict(t.all)
	}
}

// markChanged causes the traces that depend on a fact to be counted again, from about the given time.
func (t *factTable) markChanged(key, at uint64) {
	if since, ok := t.changed[key]; !ok || at < since {
		t.changed[key] = at
	}
}

// equalNodes reports whether a and b are both nil or have the same value.
func equalNodes(a, b *node) bool {
	if a == nil || b == nil {
		return a == b
	}
	return *a == *b
}

func (t *factTable) insert(key uint64, f *Fact) {
	if t.byTenant[f.Tenant] == nil {
		t.byTenant[f.Tenant] = make(map[uint64]*Fact)
	}

	t.all[key], t.byTenant[f.Tenant][key] = f, f
}

// evict removes the least recent fact in a sample of candidates.
func (t *factTable) evict(candidates map[uint64]*Fact) {
	var oldest uint64
	sampled := 0
	for key, f := range candidates {
		if sampled == 0 || f.Seen < candidates[oldest].Seen {
			oldest = key
		}
		if sampled++; sampled == evictionSample {
			break
		}
	}

	tenant := t.all[oldest].Tenant
	delete(t.all, oldest)
	if delete(t.byTenant[tenant], oldest); len(t.byTenant[tenant]) == 0 {
		delete(t.byTenant, tenant)
	}

	t.dirty[oldest] = nil
}

// ServiceAt returns the ID of the service that responds to a client service at an endpoint, or "" if
// it is unknown. It is safe for concurrent use.
func (c *Counter) ServiceAt(tenant, client, endpoint string) string {
	c.facts.mu.RLock()
	defer c.facts.mu.RUnlock()
	if n := c.facts.all[hash(tenantKey(c.salt, tenant), client, endpoint)].value(); n != nil {
		return n.id
	}
	return ""
}
