// Package traceql parses and evaluates TraceQL span queries:
//
//	{ resource.service.name = "cart" && duration > 1s } | select(span.user)
//	{ kind = server } >> { event.exception.type = "Timeout" } | by(name) | count() > 2
//
// Package filter defines the conditions between braces. This package adds spanset and structural
// operators (&& || > >> < << ~ and their ! and & variants), by, coalesce, select and aggregates.
// Unsupported syntax, such as metrics and arithmetic, is an error.
package traceql

import (
	"regexp"

	"github.com/triflow/triflow/gateway/internal/lookup"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/filter"
)

// Query is a parsed query. The zero Query matches every span. It is safe for concurrent use.
type Query struct {
	stage
	fields []filter.Field // distinct referenced fields
}

// Find returns the spansets that the query selects from a trace, or nil.
func (q *Query) Find(trace []lookup.Span) []lookup.Set {
	all := make([]int, len(trace))
	for i := range all {
		all[i] = i
	}
	return q.apply(trace, []lookup.Set{{Spans: all}})
}

// All reports whether the query matches every span.
func (q *Query) All() bool { return q.run == nil }

// Filters returns conditions that are each satisfied by a span of every matching trace.
func (q *Query) Filters() []filter.Expr { return q.filters }

// Parse parses a query of at most filter.MaxLength bytes. Errors include a 1-based character
// position.
func Parse(text string) (*Query, error) {
	p := parser{Parser: filter.NewParser(otlp.SignalTraces, text)}
	q := &Query{stage: p.pipeline()}
	if p.Rest() != "" && !mostRecentHint.MatchString(p.Rest()) {
		p.Fail(p.Rest(), "want an operator and { … }, or | and a stage")
	}

	q.fields = p.Fields()
	return q, p.Err()
}

// parser is a recursive descent parser.
type parser struct {
	*filter.Parser
	grouped bool // after by(), there may be one spanset per span
}

// mostRecentHint matches a hint that can be ignored because results are always newest first.
var mostRecentHint = regexp.MustCompile(`^with\s*\(\s*most_recent\s*=\s*true\s*\)\s*$`)
