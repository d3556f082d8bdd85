package tracestore

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	"github.com/triflow/triflow/pkg/storage/filter"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/model"
)

// Query selects traces of one tenant. Other fields match any trace if they are zero.
type Query struct {
	Tenant string
	// Service and Operation must match the same span. Status applies to the spans of Service, which
	// is a filter for entity.MatchService.
	Service, Operation string
	Status             assemblyv1.StatusFilter
	// MinDuration and MaxDuration are inclusive.
	MinDuration, MaxDuration time.Duration
	// Attributes must each occur on a span, a resource or an event; see filter.Span.HasText.
	Attributes []Attribute
	// Filters must each be satisfied by one span of the trace, in any service.
	Filters []filter.Expr
	// Excluded must not be satisfied by any span of the trace.
	Excluded []filter.Expr
	// The trace must start in [From, Until).
	From, Until time.Time
	// Limit is the page size.
	Limit int
	// Cursor comes from the previous page.
	Cursor string
}

// ReadsSpans reports whether q has conditions that a trace summary cannot decide.
func (q *Query) ReadsSpans() bool { return len(q.Attributes) > 0 || q.HasFilters() }

// HasFilters reports whether q has Filters or Excluded.
func (q *Query) HasFilters() bool { return len(q.Filters) > 0 || len(q.Excluded) > 0 }

// ReadsOnlyOutlines reports whether the summary of a trace and its outline of the spans decide all conditions of q.
func (q *Query) ReadsOnlyOutlines() bool {
	return q.filtersOnly(isOutlineField)
}

// FiltersOnlyTraces reports whether q has no Attributes, and its filters and exclusions refer only to a filter.Trace.
func (q *Query) FiltersOnlyTraces() bool {
	return q.filtersOnly(func(f filter.Field) bool { return f.Intrinsic.OfTrace() })
}

func (q *Query) filtersOnly(isAllowed func(filter.Field) bool) bool {
	return len(q.Attributes) == 0 && useOnly(isAllowed, q.Filters...) && useOnly(isAllowed, q.Excluded...)
}

// useOnly reports whether the conditions use only allowed fields.
func useOnly(isAllowed func(filter.Field) bool, conditions ...filter.Expr) bool {
	for _, e := range conditions {
		var usesOnlyAllowed bool

		switch e := e.(type) {
		case filter.And:
			usesOnlyAllowed = useOnly(isAllowed, e...)
		case filter.Or:
			usesOnlyAllowed = useOnly(isAllowed, e...)
		case filter.Not:
			usesOnlyAllowed = useOnly(isAllowed, e.Expr)
		case filter.Comparison:
			usesOnlyAllowed = isAllowed(e.Field)
		case filter.Regexp:
			usesOnlyAllowed = isAllowed(e.Field)
		}

		if !usesOnlyAllowed {
			return false
		}
	}

	return true
}

// isOutlineField reports whether f is a field of a model.SpanOutline, of its group or of the trace.
func isOutlineField(f filter.Field) bool {
	switch f.Intrinsic {
	case filter.Service, filter.Name, filter.Kind, filter.Status, filter.SpanDuration:
		return true
	}

	return f.Intrinsic.OfTrace()
}

// Attribute is a key with a value in text form.
type Attribute struct{ Key, Value string }

// Page is one page of search results.
type Page struct {
	Traces []*model.TraceSummary
	// Cursor resumes the search and is empty at the end. Each call scans a bounded number of
	// traces, so even an empty page may have a cursor.
	Cursor string
}

// cursorLen is the length of a search cursor: the inverted start time and the trace digest.
const cursorLen = 8 + 16

// FormatCursor returns the cursor that resumes a search after a position. Cursors compare bytewise
// in search order and are valid on every replica.
func FormatCursor(at blockstore.Position) string {
	return string(append(binary.BigEndian.AppendUint64(nil, ^uint64(at.Start)), at.ID[:]...))
}

// ParseCursor is the inverse of FormatCursor. It returns nil for the empty cursor.
func ParseCursor(cursor string) (*blockstore.Position, error) {
	if cursor == "" {
		return nil, nil
	}
	if len(cursor) != cursorLen {
		return nil, fmt.Errorf("search cursor must be %d bytes, got %d", cursorLen, len(cursor))
	}

	b := []byte(cursor)
	return &blockstore.Position{Start: int64(^binary.BigEndian.Uint64(b)), ID: id.Trace(b[8:])}, nil
}
