package tracestore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/storage/diskspace"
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

// ErrUnavailable wraps the error from a storage server that cannot be reached.
var ErrUnavailable = errors.New("trace storage is unavailable")

// Getter reads traces by key.
type Getter interface {
	// Summary returns the summary of a trace, or ErrNotFound.
	Summary(ctx context.Context, t model.TraceKey) (*model.TraceSummary, error)
	// Trace returns the summary and the deduplicated spans of a trace, or ErrNotFound. Corrupt
	// fragments are omitted and flagged in the summary.
	Trace(ctx context.Context, t model.TraceKey) (*model.TraceSummary, []model.Spans, error)
}

// Traces holds the kept traces, which replicas may share. It is safe for concurrent use.
type Traces interface {
	Getter
	// Prefetch returns a Getter for one goroutine that reads the given traces without a round trip
	// for each. It may not reflect later writes.
	Prefetch(ctx context.Context, traces []model.TraceKey) (Getter, error)
	// Search returns one page of trace summaries, newest first.
	Search(ctx context.Context, q Query) (Page, error)
	// Aggregate groups the traces that match q, or their spans of the queried service and
	// operation. It ignores Limit and Cursor.
	Aggregate(ctx context.Context, q Query, by Grouping) (*groupby.Table, error)
	// Retain expires traces last written before the given time, then deletes the oldest while they
	// use more than maxBytes of local disk. It returns the number deleted from the local disk, with
	// ErrMoreWork if it stopped at its per-call limit.
	Retain(ctx context.Context, before time.Time, maxBytes int64) (int, error)
	// Contents describes the spans on the local disk, to which the size limit of Retain applies.
	Contents(now time.Time) diskspace.Contents
	// Delete removes a tenant's traces and returns their number. It can be retried after an error.
	Delete(ctx context.Context, tenant string) (traces int, err error)
}

// Checkpoint is the state of one replica, which is always on its own disk. It is safe for
// concurrent use.
type Checkpoint interface {
	// Recover returns the last committed ledger state.
	Recover() (Recovered, error)
	// Dropped reports whether the trace was dropped. Drops are retained for at least an hour.
	Dropped(t model.TraceKey, now time.Time) (bool, error)
	// Provisional returns up to limit unreconciled decisions.
	Provisional(limit int) ([]Provisional, error)
	// DeleteFaults removes a tenant's control-flow faults.
	DeleteFaults(tenant string) error
}

// Store combines the traces and the checkpoint with the writes that affect both. It is safe for
// concurrent use.
type Store interface {
	Traces
	Checkpoint
	// Commit durably writes the traces of c, and its checkpoint with or after them. After an error,
	// it must be retried with the same argument before any other write.
	Commit(ctx context.Context, c *Commit) error
	// PrefetchCommitted is like Prefetch but omits the writes of this replica that its checkpoint
	// does not cover. Their spans are replayed, and must not be counted as duplicates. firstKept lists
	// further traces, which had no earlier decision. A remote store reports them as absent without a
	// query, unless it remembers writing the same ID.
	PrefetchCommitted(ctx context.Context, traces []model.TraceKey, firstKept ...model.TraceKey) (Getter, error)
	// MarkReconciled removes the provisional decisions on traces and writes the amended fragments.
	MarkReconciled(ctx context.Context, now time.Time, traces []model.TraceKey, amended []Fragment) error
	// Close closes the store. Later operations return ErrClosed.
	Close() error
}

// ReadView reads a stored trace and indexes its spans.
func ReadView(ctx context.Context, s Getter, t model.TraceKey) (*model.TraceSummary, *model.TraceView, error) {
	summary, spans, err := s.Trace(ctx, t)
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
	// WriteState, if not nil, replaces Recovered.WriteState.
	WriteState []byte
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

// Annotation counts spans that arrived for a stored trace but were not written. Both counts are zero
// if all of them were exact copies.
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
	// WriteState identifies the writes to external storage that the checkpoint covers. Only the
	// store interprets it.
	WriteState []byte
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
