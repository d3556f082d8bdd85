package traceql

import (
	"slices"
	"strings"

	"github.com/triflow/triflow/gateway/internal/lookup"
	"github.com/triflow/triflow/pkg/storage/filter"
)

// stage transforms the spansets of one trace.
type stage struct {
	run func(trace []lookup.Span, in []lookup.Set) []lookup.Set // nil is the identity
	// filters are each satisfied by a span of every trace for which the stage has output.
	filters []filter.Expr
}

func (s stage) apply(trace []lookup.Span, in []lookup.Set) []lookup.Set {
	if s.run == nil || len(in) == 0 {
		return in
	}
	return s.run(trace, in)
}

// spans returns the spans that remain after applying s to one spanset.
func (s stage) spans(trace []lookup.Span, in lookup.Set) []int {
	return union(s.apply(trace, []lookup.Set{in}))
}

// filterSets applies pick to each spanset and drops those that become empty.
func filterSets(pick func(trace []lookup.Span, in lookup.Set) []int) func([]lookup.Span, []lookup.Set) []lookup.Set {
	return func(trace []lookup.Span, in []lookup.Set) (out []lookup.Set) {
		for _, set := range in {
			if set.Spans = pick(trace, set); len(set.Spans) > 0 {
				out = append(out, set)
			}
		}
		return out
	}
}

// both returns a stage with the filters that hold if a and b both have output.
func both(a, b stage) stage {
	all := slices.Concat(a.filters, b.filters)
	return stage{filters: all[:min(len(all), filter.MaxPerSearch)]}
}

// either returns a stage with the filters that hold if a or b has output.
func either(a, b stage) (s stage) {
	for _, left := range a.filters {
		for _, right := range b.filters[:min(len(b.filters), filter.MaxPerSearch-len(s.filters))] {
			s.filters = append(s.filters, filter.AnyOf(left, right))
		}
	}
	return s
}

// join is a binary spanset operator.
type join func(trace []lookup.Span, left, right []int) []int

func (j join) apply(a, b stage) func([]lookup.Span, []lookup.Set) []lookup.Set {
	return filterSets(func(trace []lookup.Span, in lookup.Set) []int {
		return j(trace, a.spans(trace, in), b.spans(trace, in))
	})
}

// sets parses spanset expressions joined by && and ||, which have equal precedence.
func (p *parser) sets() stage {
	s := p.related()
	for {
		switch {
		case p.Accept("&&"):
			a, b := s, p.related()
			s = both(a, b)
			s.run = join(func(trace []lookup.Span, left, right []int) []int {
				if len(left) == 0 || len(right) == 0 {
					return nil
				}
				return merge(trace, left, right)
			}).apply(a, b)
		case p.Accept("||"):
			a, b := s, p.related()
			s = either(a, b)
			s.run = join(merge).apply(a, b)
		default:
			return s
		}
	}
}

// related parses spanset expressions joined by structural operators.
func (p *parser) related() stage {
	s := p.set()
	for {
		r, f := p.relation()
		if r == nil {
			return s
		}
		if p.grouped { // would be quadratic: each spanset scans the entire trace
			p.Fail(p.Rest(), "want coalesce() between by(…) and %s%s", f, r.op)
		}

		a, b := s, p.set()
		s = both(a, b)
		if f == negated { // the left side may be empty
			s = b
		}

		s.run = r.join(f).apply(a, b)
	}
}

// set parses a spanset filter or a parenthesized pipeline.
func (p *parser) set() stage {
	switch {
	case p.Accept("{"):
		return p.selector()
	case p.Accept("("):
		before := p.grouped
		s := p.pipeline()
		p.grouped = before
		if !p.Accept(")") {
			p.Fail(p.Rest(), "want an operator, | or )")
		}
		return s
	}
	p.Fail(p.Rest(), "want { … }")
	return stage{}
}

// selector parses a spanset filter after its opening brace.
func (p *parser) selector() stage {
	if p.Accept("}") {
		return stage{}
	}

	c := p.Expr()
	if !p.Accept("}") {
		p.Fail(p.Rest(), "want &&, || or }")
	}

	s := stage{filters: []filter.Expr{c}}
	s.run = filterSets(func(trace []lookup.Span, in lookup.Set) (out []int) {
		for _, i := range in.Spans {
			if trace[i].Encoded.Match(c) {
				out = append(out, i)
			}
		}
		return out
	})
	return s
}

// merge returns the sorted union of left and right.
func merge(_ []lookup.Span, left, right []int) []int {
	all := slices.Concat(left, right)
	slices.Sort(all)
	return slices.Compact(all)
}

// union is merge for any number of sets.
func union(all []lookup.Set) []int {
	if len(all) == 1 {
		return all[0].Spans
	}
	var out []int
	for _, set := range all {
		out = append(out, set.Spans...)
	}
	return merge(nil, out, nil)
}

// atSpanset reports whether a spanset expression is next.
func (p *parser) atSpanset() bool {
	return strings.HasPrefix(p.Rest(), "{") || strings.HasPrefix(p.Rest(), "(")
}
