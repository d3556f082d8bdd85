package checkpoint

import (
	"slices"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/id"
)

// progress is the work on a batch that its sender must know to move the batch to another replica. It
// is guarded by Ledger.mu.
type progress struct {
	report     func(handoff.Progress) // nil if the sender is in this process
	committed  []id.Trace             // includes the groups of a commit in progress
	unreported []byte                 // concatenated IDs
	counted    bool
}

// with returns r, which may be nil, extended by the concatenated IDs of groups that another replica
// has committed.
func (r *Replay) with(traceIDs []byte) *Replay {
	const size = len(id.Trace{})
	if r == nil && len(traceIDs) >= size {
		r = &Replay{groups: make(map[id.Trace]uint64, len(traceIDs)/size)}
	}

	for ; len(traceIDs) >= size; traceIDs = traceIDs[size:] {
		r.groups[id.Trace(traceIDs)] = 0
	}
	return r
}

// subscribe directs the reports for b to its latest delivery, starting with the work that the sender
// does not know. The caller holds mu.
func (l *Ledger) subscribe(b *Batch, hb *handoff.Batch) {
	if b.report, b.unreported = hb.OnProgress, nil; b.report == nil {
		return
	}
	if b.counted && !hb.Progress.Counted {
		b.report(handoff.Progress{Counted: true})
	}

	known := (*Replay)(nil).with(hb.Progress.TraceIDs)
	for _, t := range b.committed {
		if !known.Has(t) {
			l.queueReport(b, t)
		}
	}
}

// addProgress records that the next commit includes a group of b. The caller holds mu.
func (l *Ledger) addProgress(b *Batch, t id.Trace) {
	if b.report != nil {
		b.committed = append(b.committed, t)
		l.queueReport(b, t)
	}
}

func (l *Ledger) queueReport(b *Batch, t id.Trace) {
	if len(b.unreported) == 0 {
		l.progressed = append(l.progressed, b)
	}

	b.unreported = append(b.unreported, t[:]...)
}

// ReportCommitted reports the groups of incomplete batches to their senders. The result of the last
// Apply must have been committed.
func (l *Ledger) ReportCommitted() {
	l.mu.Lock()
	defer l.mu.Unlock()

	for _, b := range l.progressed {
		if len(b.unreported) > 0 {
			b.report(handoff.Progress{TraceIDs: b.unreported})
			b.unreported = b.unreported[:0]
		}
	}
	clear(l.progressed)
	l.progressed = l.progressed[:0]
}

// ReportCounted reports to the sender of b that span metrics include the batch.
func (l *Ledger) ReportCounted(b *Batch) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if b.counted = true; b.report != nil {
		b.report(handoff.Progress{Counted: true})
	}
}

// Revoke returns the matching senders to the state that a restart would restore: their pending spans
// no longer count as received, and their committed groups are skipped if the batch is pushed again.
// It returns the memory reserved for incomplete batches, which will never be released or
// acknowledged. The caller must discard their traces before the next Apply, and the senders must not
// be between Begin and End.
func (l *Ledger) Revoke(match func(sender string) bool) (bytes int64) {
	l.mu.Lock()
	defer l.mu.Unlock()

	for name, s := range l.senders {
		// Complete batches after the first incomplete one go too, or the position would pass it.
		from := slices.IndexFunc(s.queue, func(b *Batch) bool { return b.groups > 0 })
		if from < 0 || !match(name) {
			continue
		}

		for _, b := range s.queue[from:] {
			r := &Replay{groups: make(map[id.Trace]uint64, len(b.committed)), spans: b.spans - b.pending}
			for _, t := range b.committed {
				r.groups[t] = 0
			}

			s.recovered[b.Position] = r
			l.received -= b.pending
			b.account.received -= b.pending
			if b.revoked = b.groups > 0; b.revoked {
				bytes += b.Bytes
			}
		}

		s.queue = slices.Delete(s.queue, from, len(s.queue))
	}

	l.malformed = slices.DeleteFunc(l.malformed, (*Batch).Revoked)
	return bytes
}

// Revoked reports whether Revoke removed b while it was incomplete. It must not be called
// concurrently with Revoke.
func (b *Batch) Revoked() bool { return b.revoked }
