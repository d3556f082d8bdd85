package diff

import (
	"math"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/identity"
	"github.com/triflow/triflow/pkg/summary"
)

// The baseline has ten minutes, and the period the next one.
const (
	minute      = int64(60_000)
	periodStart = 20 * minute
	periodEnd   = periodStart + minute
)

// work is a row with steady observations.
type work struct {
	summary.Key
	perMinute float64
	duration  time.Duration
	// trace distinguishes the example traces of rows with the same outcome.
	trace byte
}

func (w work) row(minutes float64) *summary.Row {
	r := &summary.Row{Key: w.Key, Traces: []id.Trace{{byte(w.Outcome), w.trace}}}
	r.Count = w.perMinute * minutes
	r.Seconds = r.Count * w.duration.Seconds()
	r.First = periodStart + 5000
	r.Slots = math.MaxUint64
	r.Histogram.Scale = summary.Scale
	r.Histogram.Add(uint64(max(1, w.duration)), r.Count)

	return r
}

func (w *work) fail(status, text string) {
	w.Outcome = summary.Failed
	w.Flags |= summary.Origin
	w.Status = status
	w.Message = summary.Message{Template: text, Text: text}
}

// shop has two routes on two replicas. One queries a database and sends a message to a worker.
type shop struct {
	cart, cartOnB, search, read, write, send, job work
	// added has further rows of the period.
	added []work
	Input
}

func newShop() *shop {
	span := func(service, request, name string, role summary.Role) work {
		step := summary.Step{Service: service, Replica: "a", Name: name}
		return work{Key: summary.Key{Step: step, Request: request, Role: role}, perMinute: 60, duration: 5 * time.Millisecond}
	}

	s := &shop{
		cart: span("web", "GET /cart", "GET /cart", summary.Request), search: span("web", "GET /search", "GET /search", summary.Request),
		read: span("web", "GET /cart", "SELECT", summary.Call), send: span("web", "GET /cart", "enqueue", summary.Send),
		job: span("worker", "mail", "mail", summary.Request),
		Input: Input{
			Period: summary.Range{Start: periodStart, End: periodEnd}, Settled: periodEnd,
			Baseline: summary.Ranges{{Start: periodStart - 10*minute, End: periodStart}},
		},
	}
	s.cartOnB = s.cart
	s.cartOnB.Replica = "b"
	s.read.Peer = summary.Peer{ID: "postgresql@db", Kind: entity.Database, Address: "db:5432"}
	s.write = s.read
	s.write.Name = "UPDATE"
	s.send.Callee = summary.Callee{Service: "worker", Request: "mail"}

	return s
}

func (s *shop) rows(minutes float64) (rows []*summary.Row) {
	for _, w := range append([]work{s.cart, s.cartOnB, s.search, s.read, s.write, s.send, s.job}, s.added...) {
		if w.perMinute == 0 {
			continue
		}

		rows = append(rows, w.row(minutes))

		if w.Role == summary.Request {
			w.Measure = summary.Duration
			w.Flags |= summary.Entry
			rows = append(rows, w.row(minutes))
		}
	}

	return rows
}

// sendSpans adds a replica of web that sends spans in each window of a range.
func (s *shop) sendSpans(replica, version string, start, end int64) {
	sender := Sender{Sender: identity.Sender{Signal: entity.Traces}}
	sender.Resource = entity.Resource{Service: entity.Service{Name: "web"}, Instance: replica, Version: version}

	for window := start + 5000; window <= end; window += 5000 {
		sender.Windows = append(sender.Windows, window)
	}

	s.Senders = append(s.Senders, sender)
}

func (s *shop) logError(text string) {
	w := work{Key: summary.Key{Step: summary.Step{Service: "web", Replica: "a", Name: "1"}, Role: summary.Log}, perMinute: 60}
	w.fail("", text)
	s.added = append(s.added, w)
}

// input sets the rows of s and of a healthy shop as its baseline, and returns them with their table.
func (s *shop) input() (*Input, *identity.Table) {
	s.Rows = s.rows(1)
	if len(s.Baseline) > 0 {
		s.BaselineRows = newShop().rows(10)
	}

	return &s.Input, identity.New(nil, slices.Concat(s.Rows, s.BaselineRows), nil)
}

// notable returns the notable findings against a healthy shop.
func (s *shop) notable() (texts []string, err error) {
	findings, err := Compare(s.input())
	for _, f := range findings {
		if f.Notable {
			texts = append(texts, f.Text)
		}
	}

	return texts, err
}
