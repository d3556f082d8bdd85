package flow

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
	"github.com/triflow/triflow/pkg/trace/spanclass"
)

const ms = time.Millisecond

// Templates of the test system.
const (
	logReceived = iota
	logSaved
	logRejected
	logDebug
)

// node is a request with the client span that calls it.
type node struct {
	entity, name, instance string
	query                  string
	self, transit          time.Duration
	// err fails both spans, and timeout only the client span.
	err     string
	timeout time.Duration
	// untraced omits the server span.
	untraced, connect bool
	// rejection is the response code of a rejected request.
	rejection string
	// handler is the name of an internal span at the end of the request.
	handler string
	logs    []int
	calls   []*node
}

// shop is one trace of the test system: web calls orders and ads, and orders calls a database,
// payments and mail.
type shop struct {
	web, ads, orders, pool, db, payments, mail *node
	// sequence numbers the traces.
	sequence int
	random   *rand.Rand
	// extra is the root of a second trace.
	extra *node
}

func newShop(sequence int, random *rand.Rand) *shop {
	service := func(entity string, calls ...*node) *node {
		return &node{
			entity: entity, name: "POST /" + entity, instance: entity + "-" + strconv.Itoa(sequence%2), calls: calls,
			self: 2*ms + time.Duration(random.ExpFloat64()*float64(ms)), transit: ms,
		}
	}
	s := &shop{sequence: sequence, random: random, ads: service("ads"), payments: service("payments"), mail: service("mail")}
	s.pool = &node{entity: "db", name: "connect", untraced: true, connect: true}
	s.db = store("db", "SELECT")
	s.orders = service("orders", s.pool, s.db, s.payments, s.mail)
	s.orders.logs = []int{logReceived, logDebug, logSaved}
	s.web = service("web", s.orders, s.ads)
	return s
}

func store(entity, name string) *node {
	return &node{entity: entity, name: name, transit: ms, untraced: true}
}

// fail makes orders and web return the error of a call.
func (s *shop) fail() { s.orders.err, s.web.err = "HTTP 502", "HTTP 502" }

func (n *node) serve(t *evidence.Trace, parent int, start time.Duration) time.Duration {
	i := len(t.Spans)
	t.Spans = append(t.Spans, evidence.Span{
		Parent: parent, Entity: n.entity, Instance: n.instance, Name: n.name, Kind: kindServer,
		Offset: start, Critical: n.self, Failed: n.err != "", Error: n.err,
	})
	n.reject(&t.Spans[i])

	for _, template := range n.logs {
		t.Logs = append(t.Logs, evidence.Log{Template: template, Span: i, Offset: start})
	}

	duration := n.self
	for _, callee := range n.calls {
		duration += callee.call(t, i, start+duration)
	}
	if n.handler != "" {
		t.Spans = append(t.Spans, evidence.Span{Parent: i, Entity: n.entity, Name: n.handler, Offset: start + duration})
	}

	t.Spans[i].Duration = duration
	return duration
}

func (n *node) call(t *evidence.Trace, parent int, start time.Duration) time.Duration {
	i := len(t.Spans)
	t.Spans = append(t.Spans, evidence.Span{
		Parent: parent, Entity: t.Spans[parent].Entity, Name: n.name, Kind: kindClient, Peer: n.entity, Connect: n.connect,
		Offset: start, Duration: n.transit, Critical: n.transit, Failed: n.err != "", Error: n.err, Query: n.query,
	})
	n.reject(&t.Spans[i])
	if !n.untraced {
		served := n.serve(t, i, start+n.transit/2)
		t.Spans[i].Duration += served
	}
	if s := &t.Spans[i]; n.timeout > 0 {
		s.Duration, s.Failed, s.Error = n.timeout, true, "deadline exceeded"
	}
	return t.Spans[i].Duration
}

func (n *node) reject(s *evidence.Span) {
	if n.rejection != "" {
		s.Error, s.Marks = n.rejection, spanclass.Excluded
	}
}

func timeOf(sequence int) evidence.Time { return 1_700_000_000_000 + evidence.Time(sequence)*3000 }

// recording describes the numbers of traces in three phases. usual modifies all traces, and fault
// those of the second phase.
type recording struct {
	before, during, after int
	seed                  uint64
	usual, fault          func(*shop)
}

func (r recording) window() symptom.Window {
	fault := evidence.Range{Start: timeOf(r.before) - 1, End: timeOf(r.before + r.during - 1)}
	return symptom.Window{Fault: fault, Baseline: []evidence.Range{{End: fault.Start}}}
}

func (r recording) snapshot() *evidence.Snapshot {
	snapshot := &evidence.Snapshot{Templates: []evidence.Template{
		logReceived: {Entity: "orders", Text: "order received"},
		logSaved:    {Entity: "orders", Text: "order saved"},
		logRejected: {Entity: "orders", Text: "ERROR order <*> rejected", Example: "ERROR order 7 rejected", ID: "rejected"},
		logDebug:    {Entity: "orders", Text: "validating", Severity: 5},
	}}
	random := rand.New(rand.NewPCG(r.seed, 1))
	for i := range r.before + r.during + r.after {
		s := newShop(i, random)
		if r.usual != nil {
			r.usual(s)
		}
		if r.fault != nil && r.window().Fault.Contains(timeOf(i)) {
			r.fault(s)
		}

		for _, root := range slices.DeleteFunc([]*node{s.web, s.extra}, func(n *node) bool { return n == nil }) {
			t := evidence.Trace{ID: strconv.Itoa(i), Start: timeOf(i), Weight: 1}
			root.serve(&t, -1, 0)
			snapshot.Traces = append(snapshot.Traces, t)
		}
	}
	return snapshot
}
