package traceql

import (
	"slices"

	"github.com/triflow/triflow/gateway/internal/lookup"
	"github.com/triflow/triflow/pkg/storage/filter"
)

// pipeline parses stages separated by |.
func (p *parser) pipeline() stage {
	s := p.stage()
	for p.Accept("|") {
		a, b := s, p.stage()
		s = both(a, b)
		if a.run != nil || b.run != nil {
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
	at := p.Rest()
	name := p.Word()
	if aggregates[name] == nil && !slices.Contains([]string{"by", "select", "coalesce"}, name) {
		p.Fail(at, "%q is not supported; valid stages are %s", name, forms)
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
		return p.aggregate(name, filter.Field{})
	case aggregates[name] != nil && name != "count" && len(args) == 1:
		if i := args[0].Intrinsic; i != "" && !i.Type().IsNumeric() {
			p.Fail(at, "%s is not numeric", args[0])
		}
		return p.aggregate(name, args[0])
	}
	p.Fail(at, "%s has %d arguments; valid stages are %s", name, len(args), forms)
	return stage{}
}

// arguments parses a parenthesized field list.
func (p *parser) arguments() (all []filter.Field) {
	if !p.Accept("(") {
		p.Fail(p.Rest(), "want (")
	}
	if p.Accept(")") {
		return nil
	}

	for more := true; more; more = p.Accept(",") {
		all = append(all, p.Field())
	}
	if !p.Accept(")") {
		p.Fail(p.Rest(), "want , or )")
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
// and attaches the aggregate value. f is zero for count.
func (p *parser) aggregate(name string, f filter.Field) stage {
	at := p.Rest()
	op := p.Op()
	if op == "" {
		p.Fail(at, "want one of = != < <= > >= after %s(…)", name)
	}

	at = p.Rest()
	want := p.Value()
	if !want.Type.IsNumeric() {
		p.Fail(at, "want a number or a duration")
	}

	label := name + "()"
	if name != "count" {
		label = name + "(" + f.String() + ")"
	}
	return stage{run: func(trace []lookup.Span, in []lookup.Set) (out []lookup.Set) {
		for _, set := range in {
			all := numbers(trace, set.Spans, f)
			if len(all) == 0 {
				continue
			}
			if n := aggregates[name](all); filter.Holds(n, op, want.Float()) {
				out = append(out, set.With(label, aggregateValue(f, n)))
			}
		}
		return out
	}}
}

// numbers returns the numeric values of f in the selected spans, or 1 for each if f is zero.
func numbers(trace []lookup.Span, selected []int, f filter.Field) (all []float64) {
	if f == (filter.Field{}) {
		return slices.Repeat([]float64{1}, len(selected))
	}

	for _, i := range selected {
		if v := firstValue(&trace[i], f); v.Type.IsNumeric() {
			all = append(all, v.Float())
		}
	}
	return all
}

// groupBy splits each spanset by a field. Spans without the field form their own group.
func groupBy(f filter.Field) func([]lookup.Span, []lookup.Set) []lookup.Set {
	return func(trace []lookup.Span, in []lookup.Set) (out []lookup.Set) {
		for _, set := range in {
			known := make(map[string]int)
			for _, i := range set.Spans {
				value := toOTLP(firstValue(&trace[i], f))
				at, ok := known[value.String()]
				if !ok {
					at, known[value.String()] = len(out), len(out)
					out = append(out, lookup.Set{Attributes: set.Attributes}.With("by("+f.String()+")", value))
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
