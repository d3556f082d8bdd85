package flow

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/triflow/triflow/internal/truncate"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/profile"
	"github.com/triflow/triflow/pkg/trace/spanclass"
)

// OTLP span kinds.
const (
	kindServer   = 2
	kindClient   = 3
	kindProducer = 4
	kindConsumer = 5
)

// operation is a span name of an entity.
type operation struct{ entity, name string }

// request is the part of a trace that one entity executes for one incoming call or message.
type request struct {
	// Span is the local root. It is synthesized for a request that is known only from logs.
	*evidence.Span
	trace *evidence.Trace
	// caller is nil for the root of a trace.
	caller *call
	// calls and steps are sorted by start.
	calls []*call
	steps []occurrence
	// critical is the time on the critical path outside calls.
	critical time.Duration
	// failure is the deepest of the failed spans outside calls that have the most specific error.
	failure *evidence.Span
	// path is set by pathOf.
	path *profile.Path
	// origin is set by errorTests.
	origin            origin
	hasLogs, logsOnly bool
}

// call is an outgoing call or a wait for a connection.
type call struct {
	// Span is the client span, or the server span if the caller records none.
	*evidence.Span
	from *request
	// peer is empty if it is unknown.
	peer string
	// callee is nil if the trace has no span of the peer.
	callee *request
	// connecting is the part of the duration that a nested call waits for a connection.
	connecting time.Duration
	critical   time.Duration
}

func end(s *evidence.Span) time.Duration { return s.Offset + s.Duration }

func (r *request) operation() operation { return operation{r.Entity, r.Name} }

func (c *call) async() bool {
	return c.Kind == kindProducer || c.callee != nil && c.callee.Kind == kindConsumer
}

func (c *call) failed() bool { return c.Failed || c.callee != nil && c.callee.Failed }

// stepName returns the name of c, or its statement if the name does not even have the command. Some drivers give all
// statements one name.
func (c *call) stepName() string {
	command, _, _ := strings.Cut(c.Query, " ")
	if strings.Contains(c.Name, command) || strings.Contains(strings.ToLower(c.Name), strings.ToLower(command)) {
		return c.Name
	}
	return truncate.Valid(c.Query, maxQuoteBytes)
}

// isCounted reports whether c is an ordinary call to a known peer.
func (c *call) isCounted() bool { return !c.Connect && c.peer != "" && c.Marks&spanclass.Excluded == 0 }

// step is a child span or a log template. Equal steps have the same address.
type step struct {
	profile.Step
	name, peer string
	template   *evidence.Template
}

type occurrence struct {
	*step
	offset time.Duration
}

type edge struct{ caller, callee string }

// index holds the requests of a snapshot. All lists are in the order of the traces.
type index struct {
	// starts has the start of each trace.
	starts   []evidence.Time
	requests groups[operation, *request]
	// errorGroups is like requests, but an entity in unrouted has a single group.
	errorGroups groups[operation, *request]
	calls       groups[edge, *call]
	// logSteps is parallel to the templates of the snapshot.
	logSteps  []step
	spanSteps map[operation]*step
	// traced has the entities that record spans.
	traced map[string]bool
	// rejects has the entities that rejected a request. unrouted has those that reject a whole route,
	// which may change the span name of its requests.
	rejects, unrouted map[string]bool
	// callSites has the spans that a callee answered in some trace, with the callee if it is unique.
	callSites map[operation]string
	// lastLog has the start of the last trace in which an entity logged.
	lastLog        map[string]evidence.Time
	usualDurations map[edge]time.Duration
}

// newIndex returns an index that knows the entities and templates of a snapshot, and has no requests.
func newIndex(s *evidence.Snapshot) *index {
	x := &index{
		spanSteps: map[operation]*step{}, traced: map[string]bool{},
		rejects: map[string]bool{}, unrouted: map[string]bool{},
		callSites: map[operation]string{}, lastLog: map[string]evidence.Time{}, usualDurations: map[edge]time.Duration{},
	}
	for i := range s.Templates {
		t := &s.Templates[i]
		id := profile.StepID(hashOf(cmp.Or(t.ID, t.Text)))

		x.logSteps = append(x.logSteps, step{Step: profile.Step{ID: id, Count: 1, Share: 1, IsLog: true, IsProblem: isProblem(t)}, template: t})
	}

	for i := range s.Traces {
		x.survey(&s.Traces[i])
	}

	return x
}

// with adds the requests of some traces, and returns x.
func (x *index) with(traces []evidence.Trace) *index {
	for i := range traces {
		x.starts = append(x.starts, traces[i].Start)

		for _, r := range x.requestsOf(&traces[i]) {
			x.addRequest(r)
		}
	}
	return x
}

func startsRequest(t *evidence.Trace, s *evidence.Span) bool {
	if s.Parent < 0 {
		return true
	}

	parent := &t.Spans[s.Parent]
	return parent.Entity != s.Entity ||
		parent.Kind == kindClient && s.Kind == kindServer ||
		parent.Kind == kindProducer && s.Kind == kindConsumer
}

// survey records the facts that are needed to recognize incomplete traces.
func (x *index) survey(t *evidence.Trace) {
	for i := range t.Spans {
		s := &t.Spans[i]
		if isRejected(s) {
			x.rejects[cmp.Or(s.Peer, s.Entity)] = true
		}
		if !startsRequest(t, s) {
			continue
		}

		x.traced[s.Entity] = true
		if s.Parent < 0 || t.Spans[s.Parent].Peer != s.Entity {
			continue
		}

		site := operation{t.Spans[s.Parent].Entity, t.Spans[s.Parent].Name}
		if callee, ok := x.callSites[site]; !ok {
			x.callSites[site] = s.Entity
		} else if callee != s.Entity {
			x.callSites[site] = ""
		}
	}

	for _, l := range t.Logs {
		x.lastLog[x.logSteps[l.Template].template.Entity] = t.Start
	}
}

// placement is the request of a span and the innermost call that contains it, if any.
type placement struct {
	request *request
	call    *call
}

// requestsOf returns the requests of a trace that are not excluded.
func (x *index) requestsOf(t *evidence.Trace) (requests []*request) {
	places := make([]placement, len(t.Spans))
	for i := range t.Spans {
		s := &t.Spans[i]
		var p placement
		if s.Parent >= 0 {
			p = places[s.Parent]
		}
		if startsRequest(t, s) {
			r := &request{Span: s, trace: t}
			p.link(r)
			p = placement{request: r}
			requests = append(requests, r)
		}

		places[i] = x.addSpan(p, s)
	}

	for _, l := range t.Logs {
		s := &x.logSteps[l.Template]
		r := requestOfLog(l, s.template.Entity, places, requests)
		if r == nil {
			r = &request{Span: &evidence.Span{Entity: s.template.Entity, Offset: l.Offset}, trace: t, logsOnly: true}
			requests = append(requests, r)
		}

		r.hasLogs = true
		r.steps = append(r.steps, occurrence{s, l.Offset})
		if r.logsOnly {
			r.Duration = l.Offset - r.Offset
		}
	}

	requests = slices.DeleteFunc(requests, func(r *request) bool { return r.Marks&spanclass.Excluded != 0 })
	for _, r := range requests {
		x.addCallSteps(r)
	}
	return requests
}

// link makes r the callee of the span at p.
func (p placement) link(r *request) {
	if p.request == nil {
		return
	}
	if p.call == nil || p.call.callee != nil {
		p.call = p.request.addCall(r.Span, r.Entity)
	}

	r.caller, p.call.callee = p.call, r
	if !p.call.async() || p.call.peer == "" {
		p.call.peer = r.Entity
	}
}

func (r *request) addCall(s *evidence.Span, peer string) *call {
	c := &call{Span: s, from: r, peer: peer}
	r.calls = append(r.calls, c)
	return c
}

// addSpan adds s to the request of its parent and returns its own placement.
func (x *index) addSpan(p placement, s *evidence.Span) placement {
	r := p.request
	peer, isCall := x.peerOf(s)
	switch {
	case isCall && p.call == nil:
		p.call = r.addCall(s, peer)
	case isCall && s.Connect && !p.call.Connect && !x.traced[p.call.peer]:
		// A query span may include the wait for a pooled connection.
		p.call.connecting += s.Duration
		p.call = r.addCall(s, cmp.Or(p.call.peer, peer))
	}
	if p.call != nil {
		p.call.critical += s.Critical
		return p
	}

	r.critical += s.Critical
	if s.Failed && (r.failure == nil || hasMessage(s) || s.Error != "" && !hasMessage(r.failure)) {
		r.failure = s
	}
	if s != r.Span {
		r.steps = append(r.steps, occurrence{x.spanStep(s.Name, ""), s.Offset})
	}
	return p
}

func (x *index) peerOf(s *evidence.Span) (peer string, isCall bool) {
	if s.Kind == kindServer || s.Kind == kindConsumer {
		return "", false
	}
	if s.Peer != "" || s.Connect {
		return s.Peer, true
	}

	peer, isCall = x.callSites[operation{s.Entity, s.Name}]
	return peer, isCall
}

func (x *index) spanStep(name, peer string) *step {
	key := operation{peer, name}
	if s := x.spanSteps[key]; s != nil {
		return s
	}

	s := &step{Step: profile.Step{ID: profile.StepID(hashOf(peer + "\x00" + name)), Count: 1, Share: 1}, name: name, peer: peer}
	if peer == "" {
		s.IsProblem = errorHandlerPattern.MatchString(name)
	} else {
		s.Peer = hashOf(peer)
	}

	x.spanSteps[key] = s

	return s
}

// requestOfLog returns the request of the record's span, or else the entity's request that is
// closest in time. It returns nil if the entity has no request.
func requestOfLog(l evidence.Log, entity string, places []placement, requests []*request) (closest *request) {
	if l.Span >= 0 && places[l.Span].request.Entity == entity {
		return places[l.Span].request
	}

	distance := func(r *request) time.Duration { return max(r.Offset-l.Offset, l.Offset-end(r.Span)) }
	for _, r := range requests {
		if r.Entity == entity && (closest == nil || distance(r) < distance(closest)) {
			closest = r
		}
	}
	return closest
}

// addCallSteps adds the calls of r to its steps, and sorts both.
func (x *index) addCallSteps(r *request) {
	slices.SortStableFunc(r.calls, func(a, b *call) int { return cmp.Compare(a.Offset, b.Offset) })

	for _, c := range r.calls {
		// Whether a request opens a connection depends on the pool, not on the code path.
		if c.Connect {
			continue
		}

		// The span of a callee may be missing for reasons outside the caller.
		if (c.Entity == r.Entity || !c.async()) && (c.Marks&spanclass.Excluded == 0 || isRejected(c.Span)) {
			r.steps = append(r.steps, occurrence{x.spanStep(c.stepName(), c.peer), c.Offset})
		}
	}
	slices.SortStableFunc(r.steps, func(a, b occurrence) int { return cmp.Compare(a.offset, b.offset) })
}

func (x *index) addRequest(r *request) {
	for _, c := range r.calls {
		if c.isCounted() {
			x.calls.add(edge{r.Entity, c.peer}, c)
		}
	}

	op := r.operation()
	x.requests.add(op, r)
	if x.unrouted[r.Entity] {
		op.name = ""
	}
	x.errorGroups.add(op, r)
}

// lacksCallee reports whether the trace should have a span of the peer of c but has none.
func (x *index) lacksCallee(c *call) bool {
	return c.callee == nil && !c.Connect && !c.async() && (c.peer == "" || x.traced[c.peer])
}
