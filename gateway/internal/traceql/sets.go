package traceql

import (
	"cmp"
	"slices"
	"strings"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"

	"github.com/triflow/triflow/gateway/internal/lookup"
)

// stage transforms the spansets of one trace.
type stage struct {
	run func(trace []lookup.Span, in []lookup.Set) []lookup.Set // nil is the identity
	// prefilter is satisfied by every trace for which the stage has output.
	prefilter *assemblyv1.SearchTracesRequest
	// trace, if set, is the only trace ID that can match.
	trace string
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

// narrow merges more into r. Service, operation and status are copied together because assembly
// applies them to the same service.
func narrow(r, more *assemblyv1.SearchTracesRequest) {
	if r.GetService() == "" && r.GetOperation() == "" && r.GetStatus() == assemblyv1.StatusFilter_STATUS_FILTER_UNSPECIFIED {
		r.Service, r.Operation, r.Status = more.GetService(), more.GetOperation(), more.GetStatus()
	}
	if more.GetMinDuration().AsDuration() > r.GetMinDuration().AsDuration() {
		r.MinDuration = more.GetMinDuration()
	}
	if longest := more.GetMaxDuration(); longest != nil && (r.GetMaxDuration() == nil || longest.AsDuration() < r.GetMaxDuration().AsDuration()) {
		r.MaxDuration = longest
	}
	if longest := r.GetMaxDuration(); longest != nil && longest.AsDuration() < r.GetMinDuration().AsDuration() {
		r.MaxDuration = nil // contradictory bounds match nothing but are not an error
	}
	r.Attribute = append(r.Attribute, more.GetAttribute()...)
}

// both returns a stage with the combined prefilters of a and b.
func both(a, b stage) stage {
	prefilter := new(assemblyv1.SearchTracesRequest)
	narrow(prefilter, a.prefilter)
	narrow(prefilter, b.prefilter)
	return stage{prefilter: prefilter, trace: cmp.Or(a.trace, b.trace)}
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
		case p.accept("&&"):
			a, b := s, p.related()
			s = both(a, b)
			s.run = join(func(trace []lookup.Span, left, right []int) []int {
				if len(left) == 0 || len(right) == 0 {
					return nil
				}
				return merge(trace, left, right)
			}).apply(a, b)
		case p.accept("||"):
			s = stage{run: join(merge).apply(s, p.related())}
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
			p.fail(p.rest, "want coalesce() between by(…) and %s%s", f, r.op)
		}
		a, b := s, p.set()
		if s = both(a, b); f == negated { // the left side may be empty
			s = b
		}
		s.run = r.join(f).apply(a, b)
	}
}

// set parses a spanset filter or a parenthesized pipeline.
func (p *parser) set() stage {
	switch {
	case p.accept("{"):
		return p.filter()
	case p.accept("("):
		before := p.grouped
		s := p.pipeline()
		if p.grouped = before; !p.accept(")") {
			p.fail(p.rest, "want an operator, | or )")
		}
		return s
	}
	p.fail(p.rest, "want { … }")
	return stage{}
}

// filter parses a spanset filter after its opening brace.
func (p *parser) filter() stage {
	if p.accept("}") {
		return stage{}
	}
	c := p.conditions()
	if !p.accept("}") {
		p.fail(p.rest, "want &&, || or }")
	}
	s := stage{prefilter: new(assemblyv1.SearchTracesRequest), trace: c.trace}
	for _, set := range c.prefilter {
		set(s.prefilter)
	}
	s.run = filterSets(func(trace []lookup.Span, in lookup.Set) (out []int) {
		for _, i := range in.Spans {
			if c.match(&trace[i]) {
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
	p.accept("")
	return strings.HasPrefix(p.rest, "{") || strings.HasPrefix(p.rest, "(")
}
