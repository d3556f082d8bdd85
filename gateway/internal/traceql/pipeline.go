package traceql

import (
	"cmp"
	"slices"

	"github.com/triflow/triflow/gateway/internal/lookup"
)

// pipeline parses stages separated by |.
func (p *parser) pipeline() stage {
	s := p.stage()
	for p.accept("|") {
		a, b := s, p.stage()
		if s = both(a, b); a.run != nil || b.run != nil {
			s.run = func(trace []lookup.Span, in []lookup.Set) []lookup.Set { return b.apply(trace, a.apply(trace, in)) }
		}
	}
	return s
}

func (p *parser) stage() stage {
	if p.atSpanset() {
		return p.sets()
	}
	const forms = "{ … }, by(field), select(field, …), coalesce(), and count(), avg(field), max(field), min(field), sum(field) with a comparison"
	at := p.rest
	name := p.word()
	if aggregates[name] == nil && !slices.Contains([]string{"by", "select", "coalesce"}, name) {
		p.fail(at, "%q is not supported; valid stages are %s", name, forms)
	}
	args := p.arguments()
	switch {
	case name == "select" && len(args) > 0:
		return stage{}
	case name == "coalesce" && len(args) == 0:
		p.grouped = false
		return stage{run: coalesce}
	case name == "by" && len(args) == 1:
		p.grouped = true
		return stage{run: groupBy(args[0])}
	case name == "count" && len(args) == 0:
		return p.aggregate(name, field{get: func(*lookup.Span) any { return int64(1) }})
	case aggregates[name] != nil && name != "count" && len(args) == 1:
		if _, isNumber := args[0].sample().(int64); args[0].isIntrinsic && !isNumber {
			p.fail(at, "%s is not numeric", args[0].name)
		}
		return p.aggregate(name, args[0])
	}
	p.fail(at, "%s has %d arguments; valid stages are %s", name, len(args), forms)
	return stage{}
}

// arguments parses a parenthesized field list.
func (p *parser) arguments() (all []field) {
	if !p.accept("(") {
		p.fail(p.rest, "want (")
	}
	if p.accept(")") {
		return nil
	}
	for more := true; more; more = p.accept(",") {
		all = append(all, p.field())
	}
	if !p.accept(")") {
		p.fail(p.rest, "want , or )")
	}
	return all
}

var aggregates = map[string]func([]float64) float64{
	"count": sum, "sum": sum, "max": slices.Max[[]float64], "min": slices.Min[[]float64],
	"avg": func(all []float64) float64 { return sum(all) / float64(len(all)) },
}

func sum(all []float64) (total float64) {
	for _, n := range all {
		total += n
	}
	return total
}

// aggregate parses the comparison after an aggregate function. The stage keeps matching spansets
// and attaches the aggregate value.
func (p *parser) aggregate(name string, f field) stage {
	p.accept("")
	at := p.rest
	op := p.operator()
	if op == "" || op == "=~" || op == "!~" {
		p.fail(at, "want one of = != < <= > >= after %s(…)", name)
		return stage{}
	}
	p.accept("")
	at = p.rest
	literal := p.literal()
	want, isFloat := literal.(float64)
	if integer, isInt := literal.(int64); isInt {
		want = float64(integer)
	} else if !isFloat {
		p.fail(at, "want a number or a duration")
	}
	return stage{run: func(trace []lookup.Span, in []lookup.Set) (out []lookup.Set) {
		for _, set := range in {
			all := f.numbers(trace, set.Spans)
			if len(all) == 0 {
				continue
			}
			if n := aggregates[name](all); holds(op, cmp.Compare(n, want)) {
				out = append(out, set.With(name+"("+f.name+")", f.number(n)))
			}
		}
		return out
	}}
}

// groupBy splits each spanset by a field. Spans without the field form their own group.
func groupBy(f field) func([]lookup.Span, []lookup.Set) []lookup.Set {
	return func(trace []lookup.Span, in []lookup.Set) (out []lookup.Set) {
		for _, set := range in {
			known := make(map[string]int)
			for _, i := range set.Spans {
				value := f.toOTLP(first(f.get(&trace[i])))
				at, ok := known[value.String()]
				if !ok {
					at, known[value.String()] = len(out), len(out)
					out = append(out, lookup.Set{Attributes: set.Attributes}.With("by("+f.name+")", value))
				}
				out[at].Spans = append(out[at].Spans, i)
			}
		}
		return out
	}
}

// coalesce merges all spansets into one.
func coalesce(_ []lookup.Span, in []lookup.Set) []lookup.Set {
	return []lookup.Set{{Spans: union(in)}}
}
