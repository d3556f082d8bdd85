package diff

import (
	"slices"
	"strconv"
	"strings"

	"github.com/triflow/triflow/internal/phrase"
	"github.com/triflow/triflow/pkg/identity"
	"github.com/triflow/triflow/pkg/otlp/semantics"
	"github.com/triflow/triflow/pkg/summary"
)

// Tone is the meaning of a value. The values are documented in the protobuf enum Tone.
type Tone int

// The tones.
const (
	ToneNeutral Tone = iota
	ToneFailed
	ToneSlow
	ToneChange
)

// unknownSignal is the signal of a metric without a known meaning.
const unknownSignal = "Metric"

// Row is a finding as a row of a table. Its fields are documented in the protobuf message FactRow.
type Row struct {
	Entity, Signal, Detail string
	// Quote is not shortened. If IsMessage is true, it is an error or a log line.
	Quote       string
	IsMessage   bool
	Before, Now string
	Tone        Tone
	// Series is set by Chart.Draw, and may stay nil.
	Series *Series

	plot plot
}

// noun returns the plural noun for the spans that r counts.
func (r *row) noun() string { return r.step().noun(r.Flags&summary.Background != 0) }

// spanRow returns a row about some spans of one edge. The signal is their noun between two texts.
func spanRow(g *group, prefix, suffix string) Row {
	top := g.largest()
	r := Row{Entity: top.entities()[0].Label, Signal: prefix + top.noun()}

	if len(top.entities()) > 1 {
		r.Signal += " from " + top.sender.Label
	}

	r.Signal = phrase.Capitalize(r.Signal + suffix)

	// A step of the baseline that the period lacks is no part of the difference, unless all work has stopped.
	rows := g.current()
	if len(rows) == 0 {
		rows = g.rows
	}

	switch steps := groupBy(rows, (*row).step).keys; {
	case len(steps) > 1:
	case steps[0].isStatement():
		r.Quote = steps[0].title()
	default:
		r.Detail = steps[0].title()
	}

	return r
}

// failureRow returns the row of a finding with the failed spans of f among all.
func (c *comparison) failureRow(f *errorGroup, all *group, confined concentration) Row {
	top := f.largest()

	var r Row

	switch top.Outcome {
	case summary.Canceled:
		r = spanRow(f.group, "canceled ", "")
	case summary.Warning:
		r = spanRow(f.group, "", " with an error")
	case summary.Rejected:
		r = spanRow(f.group, "rejected ", "")
	default:
		r = spanRow(f.group, "failed ", "")
	}

	var status, wait string

	if top.Status != "" {
		status = "status " + top.Status
	}
	if seconds := c.durationOf(f); seconds >= harmfulSeconds {
		wait = "after " + phrase.Seconds(seconds)
	}

	r.Detail = phrase.Join(", ", r.Detail, status, wait, confined.detail)
	r.setMessage(f.text)
	c.setParts(&r, f.group, all)
	r.Tone = ToneFailed

	return r
}

// setMessage quotes an error or a log line. The start of a quoted statement moves to the detail.
func (r *Row) setMessage(text string) {
	const maxStatementBytes = 32

	if text == "" || text == summary.Overflow {
		return
	}
	if !r.IsMessage {
		r.Detail = phrase.Join(", ", phrase.Cut(r.Quote, maxStatementBytes), r.Detail)
	}

	r.Quote = text
	r.IsMessage = true
}

// setParts sets the values of a row that counts a part of all spans.
func (c *comparison) setParts(r *Row, part, all *group) {
	r.Now = phrase.Part(part.now.Count, all.now.Count)
	r.plot = plot{counted: part.rows, all: all.rows}

	if all.before.Count > 0 {
		r.Before = phrase.Part(part.before.Count, all.before.Count)
	} else if c.hasBaseline() {
		r.Before = "none"
	}
}

// setCounts sets the values of a row that counts events. The two periods differ in length, so usual events have rates.
func (c *comparison) setCounts(r *Row, now, before float64) {
	switch {
	case before > 0:
		r.Before = phrase.Rate(before, c.Baseline.Duration().Seconds())
		r.Now = phrase.Rate(now, c.Period.Duration().Seconds())
	case c.hasBaseline():
		r.Before = "0"
		r.Now = phrase.Count(now)
	default:
		r.Now = phrase.Count(now)
	}
}

// withTimes returns r with the mean times of g.
func (r Row) withTimes(g *group) Row {
	r.Now = phrase.Seconds(g.now.Mean())
	r.Tone = ToneSlow
	r.plot = plot{timed: g.rows}

	if g.before.Count > 0 {
		r.Before = phrase.Seconds(g.before.Mean())
	}

	return r
}

// row returns the row of a metric of an entity.
func (s shift) row(e *identity.Entity) Row {
	r := Row{
		Entity: replicaName(e, s.Replica), Signal: s.signal(), Quote: s.Name,
		Before: s.format(s.usual), Now: s.format(s.level), plot: plot{metric: s.Metric},
	}

	// The figures are values of the metric, which may fall when the state begins.
	if s.state != "" {
		r.Detail = "now in the state " + strconv.Quote(strings.ReplaceAll(s.state, "_", " "))
	}

	switch class := s.Meaning.Class; {
	case s.state != "", s.Meaning.Failed, s.isWorse() && (class == semantics.Errors || class == semantics.Availability):
		r.Tone = ToneFailed
	case s.isWorse() && r.Signal != unknownSignal:
		r.Tone = ToneSlow
	}

	return r
}

// signal names what a metric measures.
func (s shift) signal() string {
	switch class := s.Meaning.Class; {
	case s.state != "":
		return "Value of " + summary.Shorten(s.Name, maxNameBytes)
	case s.Meaning.Locks:
		return "Locks"
	case s.Meaning.InProgress:
		return "Work in progress"
	case s.Meaning.Failed:
		return "Errors"
	case s.Meaning.Guessed(), class == "", class == semantics.Unknown, class == semantics.Ignored:
		return unknownSignal
	case class == semantics.CPU:
		return "CPU usage"
	case class == semantics.Memory, class == semantics.Disk, class == semantics.Pool:
		return phrase.Capitalize(string(class)) + " usage"
	default:
		return phrase.Capitalize(string(class))
	}
}

// format returns a value of m with its unit.
func (m *Metric) format(value float64) string {
	var text string

	switch unit := unitName(m.Unit); {
	case m.IsCount:
		return phrase.Number(value)
	case unit == "bytes":
		text = phrase.Bytes(value)
	case unit == "s", unit == "seconds":
		text = phrase.Seconds(value)
	case unit == "ms", unit == "milliseconds":
		text = phrase.Seconds(value / 1000)
	default:
		text = phrase.Join(" ", phrase.Number(value), unit)
	}

	if m.IsRate {
		return text + "/s"
	}

	return text
}

// eventRow returns the row of something that has happened once.
func eventRow(entity, signal string, at int64) Row {
	return Row{Entity: entity, Signal: signal, Tone: ToneChange, plot: plot{events: []int64{at}}}
}

// replicaName returns the name of an entity, with its replica if it has several. Most replicas are named after their entity.
func replicaName(e *identity.Entity, replica string) string {
	switch {
	case len(e.Replicas) < 2, replica == "":
		return e.Label
	case strings.HasPrefix(replica, e.Label):
		return replica
	}

	return e.Label + " (" + replica + ")"
}

// onlyReplica returns the replica that has all rows of the period, or "".
func onlyReplica(g *group) string {
	rows := g.current()
	if len(rows) == 0 || slices.ContainsFunc(rows, func(r *row) bool { return r.Replica != rows[0].Replica }) {
		return ""
	}

	return rows[0].Replica
}
