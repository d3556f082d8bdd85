package spancount

import (
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/trace/charge"
	"github.com/triflow/triflow/pkg/trace/spanclass"
	"github.com/triflow/triflow/pkg/trace/tree"
)

// maxJobDepth bounds the nesting of awaited jobs that are posted, and so the work for a trace.
const maxJobDepth = 8

// ledgerBuilder holds the state for computing the postings of a trace.
type ledgerBuilder struct {
	accounts accountTable
	divider  charge.Divider
	spans    []charge.Span
	shares   []charge.Share
	// next links the spans of each entry, beginning with the entry.
	next     []int32
	postings []posting
	// jobs has the awaited jobs that are being posted.
	jobs []int32
	// ends is a buffer of postHanging.
	ends []uint64

	// entry is the entry that is being posted, and first the index of its first posting.
	entry namedEntry
	first int
}

// post returns the postings of the trace that was built last. They are valid until the next call, and may
// invalidate its results. See docs/design.md#summaries.
func (g *graphBuilder) post() []posting {
	l := &g.ledger
	l.postings = l.postings[:0]

	g.postHanging()
	g.postImpliedCalls()

	if !g.divide() {
		return l.postings
	}

	late := g.findRevision()

	for _, i := range g.topDown {
		switch {
		case i == late.entry:
			g.postEntry(i, revised)
		case l.spans[i].Entry:
			g.postEntry(i, unrevised)
		}
	}

	g.postAwaitedJobs()

	if late.entry != tree.None {
		g.postProvisional(late)
	}
	return l.postings
}

// postAwaitedJobs posts the jobs that were a part of the entry that waited for them. They are also entries, because a
// workflow may wait for days or never end. Each round posts the outermost of the remaining jobs.
func (g *graphBuilder) postAwaitedJobs() {
	l := &g.ledger

	for range maxJobDepth {
		l.jobs = l.jobs[:0]
		for _, i := range g.topDown {
			if l.spans[i].Awaited && g.isOutermostAwaited(i) {
				l.jobs = append(l.jobs, i)
			}
		}
		if len(l.jobs) == 0 {
			return
		}

		for _, i := range l.jobs {
			l.spans[i].Awaited = false
			l.spans[i].Entry = true
		}

		g.computeShares()

		for _, i := range l.jobs {
			g.postEntry(i, unrevised)
		}
	}
}

// isOutermostAwaited reports whether the request that waited for job i is not itself an awaited job that remains to
// be posted.
func (g *graphBuilder) isOutermostAwaited(i int32) bool {
	request := g.nodes[g.tree.Parent[i]].Request()
	return !g.ledger.spans[request].Awaited
}

// divide computes the share of each span in its entry. It reports whether the trace has an entry or an awaited job.
func (g *graphBuilder) divide() bool {
	l := &g.ledger
	l.spans = l.spans[:0]

	hasEntry := false
	for i := range int32(len(g.spans)) {
		g.learnUsual(i)
		l.spans = append(l.spans, g.describeForLedger(i))
		hasEntry = hasEntry || l.spans[i].Entry || l.spans[i].Awaited
	}

	if hasEntry {
		g.computeShares()
	}
	return hasEntry
}

func (g *graphBuilder) computeShares() {
	l := &g.ledger
	l.shares = l.divider.Divide(g.tree, g.topDown, l.spans)

	l.next = l.next[:0]
	for range l.spans {
		l.next = append(l.next, tree.None)
	}

	for _, i := range g.topDown {
		if entry := l.shares[i].Entry; entry != tree.None && entry != i {
			l.next[i] = l.next[entry]
			l.next[entry] = i
		}
	}
}

// learnUsual records the relation of span i to its parent and its peer.
func (g *graphBuilder) learnUsual(i int32) {
	s, state := &g.spans[i], &g.states[i]

	switch parent := g.upstream(i); {
	case s.op.Role == spanclass.Call && s.op.PeerKind == spanclass.Endpoint:
		g.facts.learnChild(s, &s.op.peer)
	case parent == tree.None:
	case g.nodes[i].Job != 0: // it may sleep on a timer, so the absence of its span is no evidence
	case s.op.consumes() && g.spans[parent].op.produces():
		g.facts.learnChild(&g.spans[parent], &s.op.service)
	case s.op.Kind == otlp.KindServer && g.spans[parent].op.ServiceKey != s.op.ServiceKey:
		g.facts.learnChild(&g.spans[parent], &s.op.service)
	}

	if s.op.Kind == otlp.KindServer && g.tree.Parent[i] != tree.None && !state.receivesMessage {
		g.facts.learnParent(s)
	}
}

func (g *graphBuilder) describeForLedger(i int32) charge.Span {
	n := &g.nodes[i]
	out := charge.Span{Role: g.roleInLedger(i), Entry: g.isEntry(i), Canceled: n.Canceled || n.Job.TimedOut()}
	if out.Entry && n.Job&spanclass.Awaited != 0 {
		out.Entry = false
		out.Awaited = true
	}

	switch {
	case n.Repaired():
	case n.Failed():
		out.Outcome = charge.Failed
		out.Hidden = g.hidesError(i)
	case n.Outcome == spanclass.CallerError && n.Purpose != spanclass.Probe:
		out.Outcome = charge.Rejected
		out.Denied = n.Handling == spanclass.Denied && !n.OwnExport
	}
	return out
}

func (g *graphBuilder) roleInLedger(i int32) charge.Role {
	switch role := g.spans[i].op.Role; {
	case g.results[i].flags&isAuxiliary != 0:
		return charge.Internal
	case role == spanclass.Call, role == spanclass.Connect, role == spanclass.Poll:
		return charge.Wait
	case g.tree.LocalRoot(i):
		return charge.Request
	case g.results[i].edge != nil: // see inferCall
		return charge.Wait
	}
	return charge.Internal
}

// isEntry reports whether span i starts a trace, handles a message, or is a request from a caller that
// sends no spans. If its callers usually do, the request belongs to an entry that has not arrived yet.
func (g *graphBuilder) isEntry(i int32) bool {
	s := &g.spans[i]
	isOverhead := s.op.Role == spanclass.Connect || g.results[i].flags&isAuxiliary != 0

	switch {
	case s.end == 0, isOverhead:
		return false
	case g.states[i].receivesMessage:
		return true
	case g.tree.Parent[i] != tree.None:
		return false
	case s.parent.IsZero():
		return true
	case s.op.Kind != otlp.KindServer, g.facts.expectsParent(s):
		return false
	}

	g.tag(s.op.parentFact)
	return true
}

func (g *graphBuilder) postEntry(entry int32, version stage) {
	l := &g.ledger
	route, graphQL := spanclass.EntryOperation(g.tree, g.nodes, entry)
	l.entry = l.accounts.name(&g.spans[entry], route, graphQL)
	l.entry.stage = version
	l.first = len(l.postings)

	share, marks := &l.shares[entry], g.nodes[entry].Marks
	result := succeeded
	if share.Outcome == charge.Failed && marks&spanclass.Excluded == 0 {
		result = failed
	}

	delay, isQueued := g.queueingTime(entry)
	l.add(l.accounts.get(&l.entry, marks, subject{}, result), delay+l.entry.duration(), 1)

	blocker, isBlocked := g.blockerOf(entry)

	// The origin of an unsuccessful entry is charged for it.
	origin := verdict{span: share.Origin}

	switch {
	case isBlocked:
		origin.subject = blocker
		origin.outcome = causedFailure
	case result == failed:
		origin.subject = g.originOf(share.Origin)
		origin.outcome = causedFailure
	case share.Outcome == charge.Rejected:
		origin.subject = g.originOf(share.Origin)
		origin.outcome = causedRejection
	case share.Outcome == charge.Degraded && marks&spanclass.Excluded == 0:
		origin.subject = g.originOf(share.Origin)
		origin.outcome = causedDegradation
	case share.Outcome == charge.OK && marks&spanclass.Excluded == 0:
		origin = g.internalErrorOf(entry)
	default:
		origin.span = entry
	}

	if origin.owner != nil {
		l.addOnce(origin.subject, origin.outcome)
	}

	if marks&(spanclass.Excluded|spanclass.LongRunning) != 0 {
		g.postCharge(entry, origin, 0)
		return
	}

	// Any other entry is charged to the subject with most of its time.
	longest := verdict{span: entry}

	var longestNanos uint64

	addTime := func(i int32, s subject, nanos, calls uint64) {
		if total := l.add(l.accounts.get(&l.entry, 0, s, result), nanos, calls).nanos; total > longestNanos {
			longest = verdict{subject: s, span: i}
			longestNanos = total
		}
	}

	if isQueued {
		addTime(entry, subject{owner: &l.entry.op.service, client: &g.results[entry].edge.client, part: partQueue}, delay, 1)
	}

	for i := entry; i != tree.None; i = l.next[i] {
		nanos := l.shares[i].Nanos
		if isBlocked && i == share.Origin {
			addTime(i, blocker, nanos, 1)
			nanos = 0
		}

		owner := g.subjectOf(i)
		addTime(i, owner, nanos, g.callsOf(i))
		g.postUnfinished(i, owner)
	}

	if origin.owner == nil {
		origin = longest
	}

	g.postCharge(entry, origin, delay)
}

// internalErrorOf returns the degradation of a successful entry that has waited for a request that ends with an error.
// It has no owner if there is no such request.
func (g *graphBuilder) internalErrorOf(entry int32) verdict {
	l := &g.ledger

	for i := entry; i != tree.None; i = l.next[i] {
		if g.nodes[i].EndsWithError && l.shares[i].Nanos > 0 {
			return verdict{subject: subject{owner: &g.spans[i].op.service, part: partSelf}, span: i, outcome: causedDegradation}
		}
	}

	return verdict{span: entry}
}

// queueingTime returns the nanoseconds for which the message of span i waited, if they are known.
func (g *graphBuilder) queueingTime(i int32) (nanos uint64, known bool) {
	if r := &g.results[i]; r.edge != nil && r.edge.Messaging && r.flags&hasTransit != 0 {
		return r.transit, true
	}
	return 0, false
}

// callsOf returns 0 for a span that wraps or carries another call, and otherwise 1.
func (g *graphBuilder) callsOf(i int32) uint64 {
	state := &g.states[i]
	isWrapper := state.replaced && !g.spans[i].op.produces()
	isNestedConnect := state.outer != tree.None && g.spans[state.outer].op.Role == spanclass.Connect
	if isWrapper || state.transport || isNestedConnect {
		return 0
	}
	return 1
}

// subjectOf returns the owner of the share of span i.
func (g *graphBuilder) subjectOf(i int32) subject {
	s := &g.spans[i]
	self := &s.op.service
	if g.ledger.spans[i].Role != charge.Wait {
		return g.subjectOfRequest(i)
	}

	out := subject{owner: self, client: self, part: partDependency}
	target, answered := g.calleeOf(i)
	if target != nil {
		out.owner = target
	}

	switch {
	case s.op.Role == spanclass.Connect:
		out.part = partPool
	case answered:
		out.part = partTransit
	}
	return out
}

// subjectOfRequest charges the time of a proxy without client spans to its backend.
func (g *graphBuilder) subjectOfRequest(i int32) subject {
	s := &g.spans[i]
	self := &s.op.service
	children := g.tree.Children(i)

	switch {
	case s.op.Kind != otlp.KindServer:
	case len(children) == 1 && g.isBackend(children[0], s):
		return subject{owner: &g.spans[children[0]].op.service, client: self, part: partTransit}
	case len(children) == 0 && g.ledger.spans[i].Entry:
		if backend := g.usualChild(s); backend != nil {
			return subject{owner: backend, client: self, part: partDependency}
		}
	}
	return subject{owner: self, part: partSelf}
}

func (g *graphBuilder) isBackend(i int32, proxy *span) bool {
	op := g.spans[i].op
	return op.Kind == otlp.KindServer && op.ServiceKey != proxy.op.ServiceKey
}

// originOf returns the owner of an outcome that originates in span i. A request whose backend
// answered is itself responsible.
func (g *graphBuilder) originOf(i int32) subject {
	s := g.subjectOf(i)
	isForwarded := g.ledger.spans[i].Role != charge.Wait && s.part == partTransit
	isRejection := g.ledger.spans[i].Outcome == charge.Rejected && g.ledger.spans[i].Role != charge.Wait
	isUnrouted := g.nodes[i].Handling == spanclass.Unrouted
	if isRejection || isUnrouted || isForwarded && !g.nodes[i].Canceled {
		return subject{owner: &g.spans[i].op.service, part: partSelf}
	}
	return s
}

// calleeOf returns the target of wait i, or nil, and whether that sent a span for the call.
func (g *graphBuilder) calleeOf(i int32) (target *node, answered bool) {
	const maxNesting = 8 // bounds the work per span

	// The transport of a call and a wait for its connection have the target of that call.
	for range maxNesting {
		outer := g.states[i].outer
		isNested := g.states[i].transport || g.spans[i].op.Role == spanclass.Connect
		if !isNested || outer == tree.None || g.ledger.spans[outer].Role != charge.Wait {
			break
		}

		i = outer
	}

	s, state := &g.spans[i], &g.states[i]
	e := g.results[i].edge
	switch {
	case state.target != nil && state.target.id != "":
		return state.target, state.answered
	case e != nil && !e.Messaging:
		return &e.server, g.results[i].flags&hasServer != 0
	case s.op.peer.id != "":
		return &s.op.peer, false
	case s.op.Role == spanclass.Call && !s.op.produces():
		return g.usualChild(s), false
	}
	return nil, false
}

// postUnfinished charges the usual children of span i that are missing. owner is its subject.
func (g *graphBuilder) postUnfinished(i int32, owner subject) {
	l, s := &g.ledger, &g.spans[i]
	if l.spans[i].Outcome != charge.OK || s.end == 0 {
		return
	}
	if l.spans[i].Role == charge.Request && owner.part == partDependency {
		l.addOnce(owner, leftUnfinished)
	}
	if !s.op.produces() {
		return
	}

	consumers := g.usualChildren(s)
	for c := range consumers {
		consumer := &consumers[c]
		if consumer.Kind != spanclass.NoPeer || !consumer.isExpectedAt(s.end) {
			continue
		}

		g.postDelivery(i, &consumer.node)

		if !g.isDeliveredTo(i, &consumer.node) {
			l.addOnce(subject{owner: &consumer.node, client: &s.op.service, part: partQueue}, leftUnfinished)
		}
	}
}

// isDeliveredTo reports whether a service received the message of span i before that was overdue. A later delivery
// must not remove harm that detection has seen, because a replay would not find it.
func (g *graphBuilder) isDeliveredTo(i int32, service *node) bool {
	due := g.spans[i].end + uint64(eventtime.ExportDelay)

	for _, c := range g.tree.Children(i) {
		child := &g.spans[c]
		isReceiver := child.op.service.key == service.key && (child.op.consumes() || child.op.isRequest())

		if isReceiver && child.start <= due {
			return true
		}
	}
	return false
}

// add adds to the posting of the current entry to an account, and returns that posting.
func (l *ledgerBuilder) add(a *account, nanos, count uint64) *posting {
	isPosted := l.first <= a.position && a.position < len(l.postings) && l.postings[a.position].account == a
	if !isPosted {
		a.position = len(l.postings)
		l.postings = append(l.postings, posting{account: a, window: eventtime.WindowEnd(l.entry.end), weight: roundForCounter(l.entry.weight)})
	}

	p := &l.postings[a.position]
	p.nanos += nanos
	p.count += count
	return p
}

// addOnce makes a subject responsible for an outcome of the current entry.
func (l *ledgerBuilder) addOnce(s subject, o outcome) {
	l.add(l.accounts.get(&l.entry, 0, s, o), 0, 0).count = 1
}
