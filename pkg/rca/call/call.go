// Package call reads the calls in sampled traces as rows, and compares the harmed calls with those that still work.
//
// A row joins the spans of the caller with those of the callee, so nested client spans, sidecars and proxies without
// client spans give one row. All functions are deterministic.
package call

import (
	"cmp"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/rca/baseline"
	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/flow"
	"github.com/triflow/triflow/pkg/rca/symptom"
	"github.com/triflow/triflow/pkg/trace/spanclass"
)

// Ending is the way in which a call ended. A call that has not ended has no span, and no row.
type Ending uint8

// The endings.
const (
	Answered Ending = iota
	// Rejected calls were refused as the mistake of the caller, as with HTTP 404.
	Rejected
	// Denied calls were rejected because of their credentials.
	Denied
	// Failed calls were answered with an error that arose in the callee.
	Failed
	// Refused calls did not reach a running callee.
	Refused
	// TimedOut calls were given up by their caller.
	TimedOut
	// Inherited calls failed because a call of their callee did.
	Inherited
)

// Kind is the type of an operation.
type Kind string

// The kinds of operations.
const (
	Statement Kind = "statement"
	Route     Kind = "route"
	Job       Kind = "job"
	// Connect is a wait for a pooled or new connection.
	Connect Kind = "connect"
)

// Party is one side of a call. Unknown fields are empty.
type Party struct {
	Entity string
	evidence.Instance
}

// Row is one call. The caller of an entry is the zero Party.
type Row struct {
	Trace          *evidence.Trace
	Start          evidence.Time
	Caller, Callee *Party
	Kind           Kind
	// Operation is the statement without its literals, or the name of the route or job. It is empty for a call
	// to a service that sent no span for it.
	Operation string
	// Attempt is 1 unless the call repeats one that failed.
	Attempt int
	// Duration is the time for which the caller waited, including that of a message in its queue. Charged is the part
	// that the callee did not spend in calls of its own.
	Duration, Charged time.Duration
	Ending            Ending
	// Error is the most specific message in the spans of the call, and Frame the application code in which it arose.
	Error, Frame string

	// span is the index of the first span of the callee or, if that sent none, of the span of the caller.
	span int
	// harmsCaller is true if the request or one above it failed, or if its service or its caller logged a failure.
	harmsCaller bool
	// hidesError is true if the request reports success, and has an internal error without a failed call.
	hidesError bool
}

// Span returns the first span of the callee or, if that sent none, the span of the caller.
func (r *Row) Span() *evidence.Span { return &r.Trace.Spans[r.span] }

// Calls reports whether the callee has a span for a call to another entity in this request.
func (r *Row) Calls(id string) bool {
	return slices.ContainsFunc(newTree(r.Trace).localSpans(r.span), func(i int) bool { return r.Trace.Spans[i].Peer == id })
}

// WithFailures returns rows and those of others that were not answered, sorted by start.
func WithFailures(rows, others []Row) []Row {
	all := slices.Clip(rows)

	for _, r := range others {
		if r.Ending != Answered {
			all = append(all, r)
		}
	}

	if len(all) > len(rows) {
		slices.SortStableFunc(all, byStart)
	}
	return all
}

// FirstOfTraces returns the first of some rows in each trace.
func FirstOfTraces(rows []Row) (first []Row) {
	isSeen := map[*evidence.Trace]bool{}

	for _, r := range rows {
		if !isSeen[r.Trace] {
			isSeen[r.Trace] = true
			first = append(first, r)
		}
	}
	return first
}

func byStart(a, b Row) int { return cmp.Compare(a.Start, b.Start) }

// Table has the rows of a snapshot. It reads those of a callee when they are first needed, so it is not safe for
// concurrent use.
type Table struct {
	snapshot   *evidence.Snapshot
	sendsSpans map[string]bool
	parties    map[[2]string]*Party
	byCallee   map[string][]Row
	senders    *baseline.Senders
	// tracesOf and tracesCalling have the indexes of the traces by the entities and by the peers of their spans.
	tracesOf, tracesCalling map[string][]int
	// trees is parallel to the traces, and is filled on demand.
	trees []*tree
}

// NewTable returns the table of the traces of s.
func NewTable(s *evidence.Snapshot) *Table {
	t := &Table{snapshot: s, sendsSpans: map[string]bool{}, parties: map[[2]string]*Party{}, byCallee: map[string][]Row{}}

	for _, e := range s.Entities {
		t.sendsSpans[e.ID] = e.Kind == evidence.Service

		for _, i := range e.Instances {
			t.parties[[2]string{e.ID, i.ID}] = &Party{Entity: e.ID, Instance: i}
		}
	}
	return t
}

// Senders returns those of the snapshot.
func (t *Table) Senders() *baseline.Senders {
	if t.senders == nil {
		t.senders = baseline.NewSenders(t.snapshot)
	}
	return t.senders
}

// To returns the calls to an entity, sorted by start. The calls without a known target go to entity.Unidentified of their
// caller. The result must not be modified.
func (t *Table) To(callee string) []Row {
	rows, isRead := t.byCallee[callee]
	if isRead {
		return rows
	}

	if t.tracesOf == nil {
		t.indexTraces()
	}

	traces := slices.Concat(t.tracesOf[entity.Identified(callee)], t.tracesCalling[callee])
	slices.Sort(traces)

	for _, i := range slices.Compact(traces) {
		if t.trees[i] == nil {
			t.trees[i] = newTree(&t.snapshot.Traces[i])
		}

		rows = t.appendRows(rows, t.trees[i], callee)
	}

	slices.SortStableFunc(rows, byStart)
	t.byCallee[callee] = rows

	return rows
}

func (t *Table) indexTraces() {
	t.trees = make([]*tree, len(t.snapshot.Traces))
	t.tracesOf = map[string][]int{}
	t.tracesCalling = map[string][]int{}

	add := func(index map[string][]int, id string, trace int) {
		if known := index[id]; len(known) == 0 || known[len(known)-1] != trace {
			index[id] = append(known, trace)
		}
	}

	for i := range t.snapshot.Traces {
		spans := t.snapshot.Traces[i].Spans

		for j := range spans {
			add(t.tracesOf, spans[j].Entity, i)
			add(t.tracesCalling, spans[j].Peer, i)
		}
	}
}

func (t *Table) party(entity, instance string) *Party {
	key := [2]string{entity, instance}
	if t.parties[key] == nil {
		t.parties[key] = &Party{Entity: entity, Instance: evidence.Instance{ID: instance}}
	}
	return t.parties[key]
}

func (t *Table) appendRows(rows []Row, trace *tree, callee string) []Row {
	first := len(rows)

	for i := range trace.Spans {
		s := &trace.Spans[i]
		isIgnored := s.Marks&spanclass.LongRunning != 0 || s.Marks&spanclass.Excluded != 0 && s.Error == ""

		switch {
		case isIgnored:
		case s.Entity == callee && trace.isRequest(i):
			rows = append(rows, t.requestRow(trace, i))
		case s.Entity != callee && trace.isOutermostCall(i) && trace.unansweredPeer(i) == callee:
			rows = append(rows, t.callRow(trace, i, callee))
		}
	}

	countAttempts(rows[first:])
	return rows
}

// countAttempts numbers the calls of one trace.
func countAttempts(rows []Row) {
	slices.SortStableFunc(rows, byStart)

	failures := map[string]int{}

	for i := range rows {
		r := &rows[i]
		r.Attempt = failures[r.Caller.Entity] + 1
		failures[r.Caller.Entity] = 0

		if r.Ending >= Failed {
			failures[r.Caller.Entity] = r.Attempt
		}
	}
}

// callRow returns the row of a call for which its callee sent no span.
func (t *Table) callRow(trace *tree, i int, callee string) Row {
	s := &trace.Spans[i]
	r := Row{
		Trace: trace.Trace, Start: trace.Start.Add(s.Offset), Caller: t.party(s.Entity, s.Instance), Callee: t.party(callee, ""),
		Kind: Route, Operation: cmp.Or(s.Route, s.Name), Duration: s.Duration, Charged: s.Duration, span: i,
	}

	spans := trace.localSpans(i)
	for _, j := range spans {
		if query := trace.Spans[j].Query; query != "" && r.Kind != Statement {
			r.Kind = Statement
			r.Operation = query
		}
	}

	// The name of a client span is not that of a route.
	if t.sendsSpans[callee] && r.Kind == Route {
		r.Operation = ""
	}

	if s.Connect {
		r.Kind = Connect
	}

	r.Error, r.Frame = trace.errorOf(spans)
	r.Ending = endingOf(s, r.Error)

	return r
}

// requestRow returns the row of a request, job or message that a service handled.
func (t *Table) requestRow(trace *tree, i int) Row {
	s := &trace.Spans[i]
	r := Row{
		Trace: trace.Trace, Start: trace.Start.Add(s.Offset), Caller: t.party("", ""), Callee: t.party(s.Entity, s.Instance),
		Kind: Route, Operation: trace.routeOf(i), Duration: s.Duration, span: i,
	}

	if s.Kind != int(otlp.KindServer) {
		r.Kind = Job
		r.Operation = cmp.Or(s.Route, r.Operation)
	}

	var own, calls []int

	for _, j := range trace.localSpans(i) {
		if trace.isCall(j) {
			calls = append(calls, j)
		} else {
			own = append(own, j)
		}
	}

	r.Error, r.Frame = trace.errorOf(own)
	r.Ending = endingOf(s, "")
	r.hidesError = r.Ending == Answered && r.Error != "" && !trace.hasFailure(calls)

	if r.Ending == Failed && trace.hasFailure(calls) {
		r.Ending = Inherited
	}

	if s.Parent >= 0 {
		t.addCaller(&r, trace)
	}

	r.Charged = max(0, r.Duration-trace.covered(i, append(calls, trace.backends(i)...)))
	r.harmsCaller = trace.failsUpward(i) || t.logsFailure(trace, r.Callee.Entity, r.Caller.Entity)

	return r
}

// logsFailure reports whether one of some entities logged a failure in a trace.
func (t *Table) logsFailure(trace *tree, entities ...string) bool {
	return slices.ContainsFunc(trace.Logs, func(l evidence.Log) bool {
		template := &t.snapshot.Templates[l.Template]
		return slices.Contains(entities, template.Entity) && flow.IsFailure(template)
	})
}

// addCaller completes the row of a request with what its caller saw.
func (t *Table) addCaller(r *Row, trace *tree) {
	s := &trace.Spans[r.span]
	client := &trace.Spans[trace.outermostCall(s.Parent)]
	r.Caller = t.party(client.Entity, client.Instance)

	switch {
	case s.Kind == int(otlp.KindConsumer):
		r.Duration += max(0, s.Offset-client.Offset-client.Duration)
	case trace.isCall(s.Parent):
		r.Duration = max(r.Duration, trace.Spans[s.Parent].Duration)

		// A callee may fail because its caller has left.
		if isOwnResult := r.Ending == Answered || r.Ending == Failed; isOwnResult && client.Failed && client.Error != r.Error && symptom.IsTimeout(client.Error) {
			r.Ending = TimedOut
			r.Error = client.Error
		}
	}
}

// endingOf returns the ending of a span. text is its error if the span is that of the caller.
func endingOf(s *evidence.Span, text string) Ending {
	switch {
	case s.Denied, s.Failed && symptom.IsDenied(text):
		return Denied
	case !s.Failed && s.Error != "":
		return Rejected
	case s.Marks&spanclass.Abandoned != 0:
		return TimedOut
	case !s.Failed:
		return Answered
	case symptom.IsUnreachable(text):
		return Refused
	case symptom.IsTimeout(text) && !symptom.IsLockError(text):
		return TimedOut
	}
	return Failed
}

// From returns a filter for the calls that an entity makes.
func From(caller string) func(*Row) bool {
	return func(r *Row) bool { return r.Caller.Entity == caller }
}
