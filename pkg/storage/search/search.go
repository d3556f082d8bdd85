package search

import (
	"strings"
	"unicode"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/logmining/drain"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/filter"
)

// Traces is a parsed trace search. A trace must satisfy all fields that are set.
type Traces struct {
	// Service, a filter for entity.MatchService, and Operation must match the same span.
	Service, Operation string
	// Filters must each be satisfied by a span, and Excluded by none.
	Filters, Excluded []filter.Expr
}

// ParseTraces parses a trace search of at most filter.MaxLength bytes. Empty text matches all traces.
func ParseTraces(text string) (Traces, error) {
	p, terms := parse(otlp.SignalTraces, text)
	var out Traces
	// Conditions apply to one span until they repeat a field, as in service=a service=b.
	spans := [][]term{nil}
	for _, t := range scopeNegations(terms) {
		switch last := len(spans) - 1; {
		case t.negated:
			out.Excluded = append(out.Excluded, t.expr)
		case t.anySpan:
			out.Filters = append(out.Filters, t.expr)
		case t.field != "" && hasField(spans[last], t.field):
			spans = append(spans, []term{t})
		default:
			spans[last] = append(spans[last], t)
		}
	}

	for n, span := range spans {
		var conditions []filter.Expr
		needsFilter := false
		for _, t := range span {
			switch conditions = append(conditions, t.expr); {
			case n == 0 && t.field == string(filter.Service):
				out.Service = t.value
			case n == 0 && t.field == string(filter.Name) && t.value != "":
				out.Operation = t.value
			case t.topLevel != "":
				p.Fail(t.at, "%s must be the first service in the query", t.topLevel)
			default:
				needsFilter = true
			}
		}

		if needsFilter {
			out.Filters = append(out.Filters, filter.AllOf(conditions...))
		}
	}

	if err := p.Err(); err != nil {
		return Traces{}, err
	}

	return out, nil
}

// hasField reports whether one of the terms is a condition on field.
func hasField(terms []term, field string) bool {
	for _, t := range terms {
		if t.field == field {
			return true
		}
	}
	return false
}

// scopeNegations limits negated terms, which by themselves exclude every trace with a matching span.
// In service=a status=ok, only errors of a exclude a trace. In status=error service!=a, the error must
// be outside a.
func scopeNegations(terms []term) []term {
	isService := func(f filter.Field) bool { return f.Intrinsic == filter.Service }
	var services []filter.Expr
	selectsSpan := false
	for _, t := range terms {
		switch {
		case t.negated || t.anySpan:
		case usesOnly(t.expr, isService):
			services = append(services, t.expr)
		case !usesOnly(t.expr, func(f filter.Field) bool { return f.Intrinsic.OfTrace() }):
			selectsSpan = true
		}
	}

	for i, t := range terms {
		switch onService := usesOnly(t.expr, isService); {
		case !t.negated || t.anySpan:
		case onService && selectsSpan && len(services) == 0:
			terms[i] = term{at: t.at, expr: t.condition()}
		case !onService && len(services) > 0:
			terms[i].expr = filter.AllOf(filter.AnyOf(services...), t.expr)
		}
	}
	return terms
}

// usesOnly reports whether all fields in e satisfy a predicate.
func usesOnly(e filter.Expr, accept func(filter.Field) bool) bool {
	var operands []filter.Expr
	switch e := e.(type) {
	case filter.Comparison:
		return accept(e.Field)
	case filter.Regexp:
		return accept(e.Field)
	case filter.And:
		operands = e
	case filter.Or:
		operands = e
	}

	for _, operand := range operands {
		if !usesOnly(operand, accept) {
			return false
		}
	}
	return len(operands) > 0
}

// Logs is a parsed log search.
type Logs struct {
	// A record must match Service, a filter for entity.MatchService, one of Templates, if any, and all Filters.
	Service   string
	Templates []drain.ID
	Filters   []filter.Expr
	// Filters imply the remaining fields, which a store can evaluate faster. Text, in lower
	// case, occurs in the body or in a string attribute of the record.
	Trace       id.Trace
	MinSeverity int32
	Text        string
}

// ParseLogs parses a log search of at most filter.MaxLength bytes. Empty text matches all records.
func ParseLogs(text string) (Logs, error) {
	p, terms := parse(otlp.SignalLogs, text)
	var out Logs
	seen := make(map[string]bool)
	for _, t := range terms {
		if t.negated {
			out.Filters = append(out.Filters, t.condition())
			continue
		}
		if seen[t.field] && t.field != "" && t.field != string(textField) {
			p.Fail(t.at, "a record has only one value for this field; use OR to select several")
		}

		seen[t.field] = true
		switch filter.Intrinsic(t.field) { // the values have been validated
		case filter.LogService:
			out.Service = t.value
			continue
		case templateField:
			out.Templates = t.templates
			continue
		case filter.TraceID:
			out.Trace, _ = id.ParseTrace(t.value)
		case textField:
			// The lower case of some other letters, such as İ, does not match them.
			if len(t.value) > len(out.Text) && !strings.ContainsFunc(t.value, func(r rune) bool { return r > unicode.MaxASCII }) {
				out.Text = strings.ToLower(t.value)
			}
		}

		out.Filters, out.MinSeverity = append(out.Filters, t.expr), max(out.MinSeverity, minSeverity(t.expr))
	}
	if err := p.Err(); err != nil {
		return Logs{}, err
	}
	return out, nil
}

// minSeverity returns the lower bound on the severity that e implies, or 0.
func minSeverity(e filter.Expr) int32 {
	if c, ok := filter.Conjuncts(e)[0].(filter.Comparison); ok && c.Field.Intrinsic == filter.SeverityNumber && c.Op == filter.GreaterOrEqual {
		return int32(min(c.Value.Int, 24))
	}
	return 0
}
