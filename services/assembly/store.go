package assembly

import (
	"context"
	"errors"
	"time"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/storage/blockstore"
	"github.com/triflow/triflow/pkg/storage/groupby"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/control"
)

// ErrNotFound is returned for a trace that is not stored.
var ErrNotFound = errors.New("not found")

// Store persists kept traces together with the ledger. It is safe for concurrent use.
type Store interface {
	// Recover returns the last committed ledger state.
	Recover() (Recovered, error)
	// Commit writes c durably and atomically. It can be retried after an error.
	Commit(c *Commit) error
	// Summary returns the summary of a trace, or ErrNotFound.
	Row(t id.Trace) (*Row, error)
	// Trace returns the summary and the fragments of a trace in commit order, or ErrNotFound.
	// Corrupt fragments are omitted and flagged in the summary.
	Trace(t id.Trace) (*Row, []Spans, error)
	// Dropped reports whether the trace was dropped. Drops are retained for at least an hour.
	Dropped(t id.Trace, now time.Time) (bool, error)
	// Provisional returns up to limit unreconciled decisions.
	Provisional(limit int) ([]Provisional, error)
	// MarkReconciled removes the provisional decisions on traces and writes the amended fragments.
	Agree(now time.Time, traces []id.Trace, amended []Fragment) error
	// Search returns one page of trace summaries, newest first.
	Search(q Query) (Page, error)
	// Aggregate groups the traces that match q, or their spans of the queried service and
	// operation. It ignores Limit and Cursor. Calls use all CPUs and run one at a time.
	Aggregate(ctx context.Context, q Query, by Grouping) (*groupby.Table, error)
	// Retain deletes traces that started before the given time, then the oldest segments while the
	// store exceeds maxBytes. It returns the number of traces deleted, with ErrMoreWork if it
	// stopped at its per-call limit.
	Retain(before time.Time, maxBytes int64) (int, error)
	// Delete removes a tenant's existing spans and returns the number of affected traces. Other
	// tenants' spans and the totals are unchanged. It can be retried after an error.
	Delete(ctx context.Context, now time.Time, tenant string) (traces int, err error)
	// Close closes the store. Later operations return ErrClosed.
	Close() error
}

// Commit holds the writes of one flush round.
type Commit struct {
	Time time.Time
	// Fragments has at most one element per trace.
	Fragments []Fragment
	// Annotations update stored traces that have no fragment in this commit.
	Remarks []Remark
	Dropped []id.Trace
	// Provisional lists the decisions of this commit that need reconciling.
	Provisional []Provisional
	// Totals replaces the stored totals.
	Totals Totals
	// Senders holds the offsets that advanced.
	Senders []Account
	// Markers record finished groups beyond their sender's offset.
	Markers []Marker
	// Faults holds the control-flow faults that changed.
	Faults []control.Saved
}

// Fragment is a set of spans added to a kept trace.
type Fragment struct {
	Trace id.Trace
	// Summary describes the entire trace, including earlier fragments.
	Row *Row
	// Spans must be new to the trace unless one of the following flags is set.
	Spans Spans
	// ReplacesAll is set if Spans replaces all stored spans.
	Whole bool
	// ReplacesSome is set if Spans includes copies that supersede stored spans.
	Renews bool
}

// Annotation counts spans that arrived for a stored trace but were not written.
type Remark struct {
	Trace id.Trace
	// Truncated spans exceeded the size limit, and Conflicting spans contradict stored ones.
	LeftOut, Conflicting uint32
}

// Spans is an encoded set of spans of one trace.
type Spans struct {
	// Request is an OTLP export request.
	Request []byte
	// Arrivals covers the spans in request order. It may cover only a prefix.
	Arrivals []Arrival
}

// minSpanBytes is the encoded size of a span with only its two IDs.
const leastSpan = 28

// Count estimates the number of spans from the arrivals.
func (s *Spans) count() int {
	n := uint64(0)
	for _, a := range s.Arrivals {
		n += a.Spans
	}
	return int(min(n, uint64(len(s.Request)/leastSpan)))
}

// Arrival is a run of spans that were received together.
type Arrival struct {
	Spans uint64
	// Time is in Unix nanoseconds, or 0 if unknown.
	Time int64
	// Tenant is empty if unknown.
	Tenant string
}

// Totals counts spans and traces since the store was created.
type Totals struct {
	Kept, Duplicates          uint64
	Dropped                   map[string]uint64
	TracesKept, TracesDropped uint64
}

// SenderOffset is the checkpoint of one sender.
type Account struct {
	Sender string
	// Position is the last batch up to which all batches are accounted for.
	Position uint64
	// Spans is the number of spans in those batches.
	Spans uint64
}

// Marker records that the spans of one trace in one batch are accounted for.
type Marker struct {
	Sender   string
	Position uint64
	Trace    id.Trace
	Spans    uint64
}

// Recovered is the state restored at startup.
type Recovered struct {
	Totals  Totals
	Senders []Account
	Markers []Marker
	Faults  []control.Saved
}

// TraceSummary describes a trace for listing, searching and aggregation.
type Row struct {
	Summary *assemblyv1.TraceSummary
	// Groups holds up to MaxGroups distinct pairs of service and operation, sorted.
	Groups []Group
	// MoreGroups is set if Groups was truncated.
	More bool
	// Tenants lists the known senders, sorted.
	Tenants []string
	// Outline holds an encoded SpanOutline per span, or is empty for a large trace.
	Outline []byte
	// Corrupt is set on read if some spans are unreadable. It is not stored.
	Damaged bool
	// FoundAt overrides the search position if nonzero.
	at blockstore.Position
}

// Group represents the spans that share a service and an operation.
type Group struct {
	Service, Operation string
	// Failed is set if any of the spans has an error.
	Failed bool
}

// MaxGroups bounds a summary. Searches read the spans of traces with more groups.
const maxGroups = 1000

// Query selects traces. Zero fields match any trace.
type Query struct {
	// Service and Operation must match the same span. Status applies to the spans of Service.
	Service, Operation string
	Status             assemblyv1.StatusFilter
	// MinDuration and MaxDuration are inclusive.
	MinDuration, MaxDuration time.Duration
	// Attributes must each occur on a span, a resource or an event.
	Attributes []Attribute
	// The trace must start in [From, Until).
	From, Until time.Time
	// Limit is the page size.
	Limit int
	// Cursor comes from the previous page.
	Cursor string
}

// Attribute is a key with a value in text form.
type Attribute struct{ Key, Value string }

// Page is one page of search results.
type Page struct {
	Rows []*Row
	// Cursor resumes the search and is empty at the end. Each call scans a bounded number of
	// traces, so even an empty page may have a cursor.
	Cursor string
}
