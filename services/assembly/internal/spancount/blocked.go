package spancount

import (
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/trace/spanclass"
	"github.com/triflow/triflow/pkg/trace/tree"
)

// maxBlockedSpans and maxBlockedHops bound the work for an overdue entry.
const maxBlockedSpans, maxBlockedHops = 512, 8

// blockerOf returns the owner in which an overdue entry is blocked, if that lies beyond its origin. A call
// has no span until it ends, but the spans whose parent has not arrived show how far the request came.
func (g *graphBuilder) blockerOf(entry int32) (blocker subject, found bool) {
	s, n := &g.spans[entry], &g.nodes[entry]
	if s.op.Kind != otlp.KindServer || n.Outcome != spanclass.NoResponse || !n.Failed() || n.Repaired() {
		return subject{}, false
	}

	origin := g.originOf(g.ledger.shares[entry].Origin)
	if origin.part != partSelf && origin.part != partDependency {
		return subject{}, false
	}

	spans := g.tree.Order[:min(len(g.spans), maxBlockedSpans)]
	blocker = origin

	// A call on an open connection leaves no span in its client, so only its callee shows it.
	unfinished := g.unfinishedService(spans)

	for range maxBlockedHops {
		// An endpoint may be the address of the unfinished service.
		if blocker.owner.kind > spanclass.Endpoint {
			break
		}

		if target := g.unfinishedCall(spans, blocker.owner, s.end); target != nil {
			if equalNodes(blocker.owner, unfinished) {
				unfinished = nil
			}

			blocker = subject{owner: target, client: blocker.owner, part: partDependency}
			continue
		}

		if unfinished == nil {
			break
		}

		blocker = subject{owner: unfinished, part: partSelf}
		unfinished = nil
	}
	return blocker, blocker != origin
}

// unfinishedCall returns the target of a call of a service that has connected but not ended, or nil. The
// service must not have continued with another call before the given time.
func (g *graphBuilder) unfinishedCall(spans []int32, service *node, until uint64) *node {
	var connect *span
	for _, i := range spans {
		switch s := &g.spans[i]; {
		case s.op.service.key != service.key, s.start >= until:
		case s.op.Role == spanclass.Connect && s.op.PeerKind == spanclass.Endpoint && g.lacksCall(i):
			connect = s
		case s.op.Role == spanclass.Call && connect != nil && s.start+g.tree.RoundingError(i) >= connect.end:
			connect = nil
		}
	}

	if connect == nil || connect.op.failed() {
		return nil
	}

	if target := g.targetOf(connect); target.id != "" && target.key != service.key {
		return target
	}
	return nil
}

// lacksCall reports whether the parent of connection wait i, or of the wait that encloses it, is missing.
func (g *graphBuilder) lacksCall(i int32) bool {
	if parent := g.tree.Parent[i]; parent != tree.None && g.spans[parent].op.Role == spanclass.Connect {
		i = parent
	}
	return g.isOrphan(i)
}

func (g *graphBuilder) isOrphan(i int32) bool {
	return g.tree.Parent[i] == tree.None && !g.spans[i].parent.IsZero()
}

// unfinishedService returns the last service that has begun a request and not ended any, or nil.
func (g *graphBuilder) unfinishedService(spans []int32) (service *node) {
	if g.hasProducer { // the service may be a consumer, for which the entry does not wait
		return nil
	}

	var checked uint64
	for _, i := range spans {
		candidate := &g.spans[i].op.service
		if !g.isOrphan(i) || candidate.key == checked {
			continue
		}

		checked = candidate.key
		if !g.hasRequestOf(spans, candidate) {
			service = candidate
		}
	}
	return service
}

func (g *graphBuilder) hasRequestOf(spans []int32, service *node) bool {
	for _, i := range spans {
		if g.spans[i].op.service.key == service.key && g.tree.LocalRoot(i) {
			return true
		}
	}
	return false
}
