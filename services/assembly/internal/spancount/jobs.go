package spancount

import (
	"github.com/triflow/triflow/internal/truncate"
	"github.com/triflow/triflow/pkg/trace/spanclass"
	"github.com/triflow/triflow/pkg/trace/tree"
)

const (
	// A behavior is usual from a lead of minLead spans that show it over those that do not. maxLead bounds the
	// spans that are needed to reverse a lead.
	minLead, maxLead = 3, 32
	// usualLifetime is the event time for which a behavior remains usual after it last had that lead. A fault
	// must not change the kinds of spans.
	usualLifetime = childLifetime
)

func asynchronousFact(service uint64, name string, kind tree.Kind) uint64 {
	if kind.Sends() {
		return hash(service, name, "starts job")
	}
	return hash(service, name, "job")
}

func awaitsFact(service uint64, request, call string) uint64 {
	return hash(service, request, call, "awaits")
}

// isUsualAt reports whether f, which may be nil, describes a behavior that is usual at an event time.
func (f *Fact) isUsualAt(t uint64) bool { return f != nil && f.Seen != 0 && t <= f.Seen+usualLifetime }

// vote records whether span s shows the behavior that a fact describes. It allocates only if the lead or the period
// changes.
func (t *factTable) vote(key uint64, s *span, isShown bool) {
	f := t.all[key]
	if !isShown && f != nil && f.Lead == -maxLead {
		return
	}

	next := Fact{Tenant: s.op.TenantKey}
	if f != nil {
		next = *f
	}

	if isShown {
		next.Lead = min(next.Lead+1, maxLead)
	} else {
		next.Lead = max(next.Lead-1, -maxLead)
	}

	if isShown && next.Lead >= minLead && s.end>>periodBits > next.Seen>>periodBits {
		next.Seen = s.end
	}
	if f != nil && next.Lead == f.Lead && next.Seen == f.Seen {
		return
	}

	if !f.isUsualAt(s.end) && next.isUsualAt(s.end) {
		t.markChanged(key, s.end)
	}
	t.replace(key, next, s.end)
}

// learnJobs votes on the behavior of the server spans that may be jobs. Each votes once, when the last of the spans
// that show the behavior arrives.
func (g *graphBuilder) learnJobs() {
	for _, i := range g.topDown {
		job := &g.spans[i]
		if !job.op.LacksProtocol || job.op.Overflow {
			continue
		}

		sample, ok := spanclass.SampleJob(g.tree, g.nodes, i)
		if !ok {
			continue
		}

		call, request := &g.spans[sample.Call], &g.spans[sample.Request]
		if job.isNew || call.isNew {
			g.facts.vote(job.op.asynchronousFact, job, sample.Outlasts)
			g.facts.vote(call.op.asynchronousFact, call, sample.Outlasts)
		}

		isNew := job.isNew || call.isNew || request.isNew
		if isNew && sample.Outlasts && sample.RequestSucceeded {
			g.facts.vote(awaitsFact(call.op.ServiceKey, request.op.Name, call.op.Name), request, sample.RequestWaited)
		}
	}
}

// applyInferredKinds gives g.spans the kinds that spanclass.Mark has inferred. It does not modify the spans of the
// trace, whose own series keep the reported kind.
func (g *graphBuilder) applyInferredKinds() {
	isCopy := false

	for i := range g.spans {
		op, kind := g.spans[i].op, g.tree.Spans[i].Kind
		if kind == tree.Kind(op.Kind) {
			continue
		}

		if !isCopy {
			g.inferred = append(g.inferred[:0], g.spans...)
			g.spans = g.inferred
			isCopy = true
		}

		if op.inferred == nil || op.inferred.Kind != uint8(kind) {
			fields := op.operationFields
			fields.Kind = uint8(kind)

			if kind == tree.Internal {
				fields.Role = spanclass.Internal
				fields.LacksProtocol = false
			}

			op.inferred = newOperation(fields)
		}

		g.spans[i].op = op.inferred
		g.hasProducer = g.hasProducer || kind == tree.Producer
	}
}

// IsAsynchronous implements spanclass.History.
func (g *graphBuilder) IsAsynchronous(i int32) bool {
	return g.isUsual(g.spans[i].op.asynchronousFact, &g.spans[i])
}

// Awaits implements spanclass.History.
func (g *graphBuilder) Awaits(request, call int32) bool {
	waiter := &g.spans[request]
	return g.isUsual(awaitsFact(waiter.op.ServiceKey, waiter.op.Name, g.spans[call].op.Name), waiter)
}

// isUsual reports whether a behavior is usual at the end of s. It records the dependency on the fact only while that
// is undecided, so the traces of ordinary calls need no tag.
func (g *graphBuilder) isUsual(fact uint64, s *span) bool {
	f := g.facts.all[fact]
	if f.isUsualAt(s.end) {
		return true
	}

	if f == nil || f.Lead > -maxLead {
		g.tag(fact)
	}
	return false
}

// IsAsynchronous reports whether the server spans of a service with the given name are jobs, or its client spans
// start jobs, at a time in Unix nanoseconds. It is safe for concurrent use.
func (c *Counter) IsAsynchronous(tenant, service, name string, kind tree.Kind, at uint64) bool {
	return c.isUsual(asynchronousFact(hash(tenantKey(c.salt, tenant), service), label(name), kind), at)
}

// Awaits reports whether the requests of a service with the given name wait for the jobs that a call starts, at a time
// in Unix nanoseconds. It is safe for concurrent use.
func (c *Counter) Awaits(tenant, service, request, call string, at uint64) bool {
	return c.isUsual(awaitsFact(hash(tenantKey(c.salt, tenant), service), label(request), label(call)), at)
}

func (c *Counter) isUsual(fact, at uint64) bool {
	c.facts.mu.RLock()
	defer c.facts.mu.RUnlock()
	return c.facts.all[fact].isUsualAt(at)
}

// label returns a span name as it is in an operation.
func label(name string) string { return string(truncate.Prefix([]byte(name), maxLabelBytes)) }
