package consensus

import (
	"fmt"

	"github.com/anishathalye/porcupine"
)

// A trace is modeled as a write-once register, except that a drop can be upgraded to a keep.

// proposal is the input of an operation on a trace. The zero value is a read.
type proposal struct {
	writer  string // identifies the proposal in the resulting decision
	epoch   uint64 // lowest acceptable epoch
	drop    bool
	upgrade bool // a keep may replace a drop
}

// decision is the register's value and an operation's output. The zero value means undecided.
type decision struct {
	writer   string // winning proposal
	epoch    uint64
	drop     bool
	upgraded bool
	text     string // complete response; empty if not observed yet
}

// matches reports whether the known fields of d and observed agree.
func (d decision) matches(observed decision) bool {
	if observed.text != "" && d.text != "" {
		return d == observed
	}
	if d.writer != observed.writer || d.drop != observed.drop {
		return false
	}
	if observed.text == "" {
		return true
	}
	return d.upgraded == observed.upgraded && d.epoch <= observed.epoch
}

// trace is the state of the register.
type trace struct {
	current decision
	before  decision // the drop that was replaced
}

// indeterminate is the output of an operation that received no response.
type indeterminate struct{}

// accepted is the output of a proposal whose response is recorded as a separate, concurrent read,
// because the response may already reflect a later upgrade.
type accepted struct{}

// traceModel specifies that the first proposal wins until it is upgraded. A lagging voter may still
// return the drop after an upgrade.
func traceModel() porcupine.Model {
	return porcupine.Model{
		Init: func() any { return trace{} },
		Step: func(state, input, output any) (bool, any) {
			s := state.(trace).apply(input.(proposal))
			observed, completed := output.(decision)
			switch {
			case !completed:
				return true, s
			case s.current.matches(observed):
				if observed.text != "" {
					s.current = observed
				}
				return true, s
			case s.current.upgraded && s.before.matches(observed):
				if observed.text != "" {
					s.before = observed
				}
				return true, s
			}
			return false, s
		},
		DescribeOperation: func(input, output any) string {
			op := "look up"
			if in := input.(proposal); in.writer != "" {
				op = fmt.Sprintf("propose %+v", in)
			}
			return op + " → " + describe(output)
		},
		DescribeState: func(state any) string { return describe(state.(trace).current) },
	}
}

func (t trace) apply(p proposal) trace {
	next := decision{writer: p.writer, epoch: p.epoch, drop: p.drop}
	switch {
	case p.writer == "":
	case t.current == decision{}:
		t.current = next
	case p.upgrade && !p.drop && t.current.drop:
		next.upgraded = true
		return trace{current: next, before: t.current}
	}
	return t
}

func describe(response any) string {
	d, completed := response.(decision)
	switch {
	case !completed:
		return "no response"
	case d == decision{}:
		return "undecided"
	}
	return fmt.Sprintf("%s in epoch %d: %s", d.writer, d.epoch, d.text)
}

// A versioned value is modeled as a compare-and-set register in which every write is unique.

// change is the input of a compare-and-set.
type change struct{ from, to string }

// version is the register's value and the output of a successful change.
type version struct {
	name  string
	epoch uint64
}

// stale is the output of a change rejected for an etag mismatch.
type stale struct{}

// versionModel starts at first and increments the epoch with each change.
func versionModel(first version) porcupine.Model {
	return porcupine.Model{
		Init: func() any { return first },
		Step: func(state, input, output any) (bool, any) {
			current, in := state.(version), input.(change)
			next := version{in.to, current.epoch + 1}
			if current.name != in.from {
				_, applied := output.(version)
				return !applied, current
			}

			_, rejected := output.(stale)
			observed, applied := output.(version)
			return !rejected && (!applied || observed == next), next
		},
		DescribeOperation: func(input, output any) string { return fmt.Sprintf("%+v → %+v", input, output) },
	}
}
