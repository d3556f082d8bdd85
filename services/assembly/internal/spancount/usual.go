package spancount

import (
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/trace/spanclass"
)

const (
	// maxChildren limits the usual children of an operation.
	maxChildren = 16
	// childLifetime is the event time for which a child is expected after it was last seen. It has to
	// outlast an outage, whose work would otherwise appear to be finished.
	childLifetime = uint64(24 * time.Hour)
	// parentLifetime is the event time for which an operation is expected to have a parent span after
	// it last had one.
	parentLifetime = uint64(eventtime.MaxLateness)
)

// A Child is a service or dependency that has handled the work of an operation: the callee of a call,
// the backend of a proxy, or a consumer of a message.
type Child struct {
	ID   string
	Kind spanclass.PeerKind
	// Seen is the latest event time at which it did.
	Seen uint64

	node node
}

func (c *Child) isExpectedAt(t uint64) bool { return t <= c.Seen+childLifetime }

// learnedChild identifies an observation that need not be repeated.
type learnedChild struct{ child, period uint64 }

// learnChild records that n handled the work of span s.
func (t *factTable) learnChild(s *span, n *node) {
	observation := learnedChild{child: n.key, period: s.end >> periodBits}
	if s.end == 0 || n.id == "" || s.op.Overflow || s.op.learned == observation {
		return
	}

	s.op.learned = observation

	key := s.op.childFact
	next := Fact{Tenant: s.op.TenantKey}
	if f := t.all[key]; f != nil {
		next = *f
	}

	known := slices.IndexFunc(next.Children, func(c Child) bool { return c.node.key == n.key })
	if known >= 0 && observation.period <= next.Children[known].Seen>>periodBits {
		return
	}

	var children []Child
	for i, c := range next.Children {
		if i != known && c.isExpectedAt(s.end) {
			children = append(children, c)
		}
	}
	if len(children) >= maxChildren {
		return
	}
	if known < 0 || !next.Children[known].isExpectedAt(s.end) {
		t.markChanged(key, s.end)
	}

	next.Children = append(children, Child{ID: n.id, Kind: n.kind, Seen: s.end, node: *n})
	next.Seen = max(next.Seen, s.end)
	t.replace(key, next, s.end)
}

// usualChildren returns the children of the operation of s, some of which may have expired, and records
// the dependency on them.
func (g *graphBuilder) usualChildren(s *span) []Child {
	g.tag(s.op.childFact)
	if f := g.facts.all[s.op.childFact]; f != nil {
		return f.Children
	}
	return nil
}

// usualChild returns the only child that the operation of s has had, or nil. A service takes precedence
// over addresses, which may be its own.
func (g *graphBuilder) usualChild(s *span) *node {
	var service, address *node
	var services, addresses int

	children := g.usualChildren(s)
	for i := range children {
		switch c := &children[i]; {
		case !c.isExpectedAt(s.end):
		case c.Kind == spanclass.NoPeer:
			service = &c.node
			services++
		default:
			address = &c.node
			addresses++
		}
	}

	switch {
	case services == 1:
		return service
	case services == 0 && addresses == 1:
		return address
	}
	return nil
}

// learnParent records that the parent of request s arrived.
func (t *factTable) learnParent(s *span) {
	period := s.end>>periodBits + 1
	if s.end == 0 || s.op.hadParent == period {
		return
	}

	s.op.hadParent = period

	if !t.expectsParent(s) {
		t.markChanged(s.op.parentFact, s.end)
	}
	t.learn(s.op.parentFact, s, &s.op.service)
}

// expectsParent reports whether the callers of the operation of s have recently sent spans.
func (t *factTable) expectsParent(s *span) bool {
	f := t.all[s.op.parentFact]
	return f != nil && s.end <= f.Seen+parentLifetime
}
