package tracestore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/storage/groupby"
	"github.com/triflow/triflow/services/assembly/internal/control"
	"github.com/triflow/triflow/services/assembly/internal/model"
)

// ErrClosed is returned after Close.
var ErrClosed = errors.New("store is closed")

// ErrMoreWork reports that Retain stopped at its limit and should be called again soon.
var ErrMoreWork = errors.New("retention has more traces to delete")

// ErrNotFound is returned for a trace that is not stored.
var ErrNotFound = errors.New("not found")

// Store persists kept traces together with the ledger. It is safe for concurrent use.
type Store interface {
	// Recover returns the last committed ledger state.
	Recover() (Recovered, error)
	// Commit writes c durably and atomically. It can be retried after an error.
	Commit(c *Commit) error
	// Summary returns the summary of a trace, or ErrNotFound.
	Summary(t model.TraceKey) (*model.TraceSummary, error)
	// Trace returns the summary and the fragments of a trace in commit order, or ErrNotFound.
	// Corrupt fragments are omitted and flagged in the summary.
	Trace(t model.TraceKey) (*model.TraceSummary, []model.Spans, error)
	// Dropped reports whether the trace was dropped. Drops are retained for at least an hour.
	Dropped(t model.TraceKey, now time.Time) (bool, error)
	// Provisional returns up to limit unreconciled decisions.
	Provisional(limit int) ([]Provisional, error)
	// MarkReconciled removes the provisional decisions on traces and writes the amended fragments.
	MarkReconciled(now time.Time, traces []model.TraceKey, amended []Fragment) error
	// Search returns one page of trace summaries, newest first.
	Search(q Query) (Page, error)
	// Aggregate groups the traces that match q, or their spans of the queried service and
	// operation. It ignores Limit and Cursor. Calls use all CPUs and run one at a time.
	Aggregate(ctx context.Context, q Query, by Grouping) (*groupby.Table, error)
	// Retain deletes traces last written before the given time, then the oldest segments while the
	// store exceeds maxBytes. It returns the number of traces deleted, with ErrMoreWork if it
	// stopped at its per-call limit.
	Retain(before time.Time, maxBytes int64) (int, error)
	// Delete removes a tenant's traces and control faults and returns the number of traces. The
	// totals are unchanged. It can be retried after an error.
	Delete(ctx context.Context, tenant string) (traces int, err error)
	// Close closes the store. Later operations return ErrClosed.
	Close() error
}

// ReadView reads a stored trace and indexes its spans.
func ReadView(s Store, t model.TraceKey) (*model.TraceSummary, *model.TraceView, error) {
	summary, spans, err := s.Trace(t)
	if err != nil {
		return nil, nil, err
	}
	view, err := model.ParseView(spans)
	if err != nil {
		return nil, nil, fmt.Errorf("read stored trace %s: %w", t.ID, err)
	}
	return summary, view, nil
}

// Commit holds the writes of one flush round.
type Commit struct {
	Time time.Time
	// Fragments has at most one element per trace.
	Fragments []Fragment
	// Annotations update stored traces that have no fragment in this commit.
	Annotations []Annotation
	Dropped     []model.TraceKey
	// Provisional lists the decisions of this commit that need reconciling.
	Provisional []Provisional
	// Totals holds the new totals of the tenants whose counts changed.
	Totals map[string]Totals
	// Senders holds the offsets that advanced.
	Senders []SenderOffset
	// Markers record finished groups beyond their sender's offset.
	Markers []Marker
	// Faults holds the control-flow faults that changed.
	Faults map[string][]control.SavedFault // by tenant
}

// Fragment is a set of spans added to a kept trace.
type Fragment struct {
	Trace id.Trace
	// Summary describes the entire trace, including earlier fragments.
	Summary *model.TraceSummary
	// Spans must be new to the trace unless one of the following flags is set.
	Spans model.Spans
	// ReplacesAll is set if Spans replaces all stored spans.
	ReplacesAll bool
	// ReplacesSome is set if Spans includes copies that supersede stored spans.
	ReplacesSome bool
}

// Annotation counts spans that arrived for a stored trace but were not written.
type Annotation struct {
	Trace model.TraceKey
	// Truncated spans exceeded the size limit, and Conflicting spans contradict stored ones.
	Truncated, Conflicting uint32
}

// Totals counts a tenant's spans and traces since the store was created.
type Totals struct {
	Kept, Duplicates          uint64
	Dropped                   map[string]uint64
	TracesKept, TracesDropped uint64
	// Conflicting counts duplicates that contradict another copy.
	Conflicting uint64
	// Forwarded counts the spans queued for forwarding.
	Forwarded uint64
}

// SenderOffset is the checkpoint of one sender.
type SenderOffset struct {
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
	Totals  map[string]Totals // by tenant
	Senders []SenderOffset
	Markers []Marker
	Faults  map[string][]control.SavedFault // by tenant
}

// Key returns the tenant and ID of the trace.
func (f *Fragment) Key() model.TraceKey { return model.TraceKey{Tenant: f.Summary.Tenant, ID: f.Trace} }

// Start returns the start of the trace in Unix nanoseconds.
func (f *Fragment) Start() int64 { return f.Summary.Start().UnixNano() }

// Provisional is a decision made while the sampling service was unavailable. It is stored until it
// has been reconciled.
type Provisional struct {
	Tenant string
	Trace  id.Trace
	// Proposal is an encoded samplingv1.Proposals for this trace.
	Proposal []byte
}
