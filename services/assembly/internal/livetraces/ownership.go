package livetraces

import (
	"slices"
	"time"
)

// maxCloseDelay bounds a continuous delay, so that an unstable sender cannot stop all decisions.
const maxCloseDelay = time.Minute

// closeDelay measures the current delay, in nanoseconds. It belongs to the flushing goroutine.
type closeDelay struct{ checked, elapsed int64 }

// delayed reports whether traces must stay open because an interruption may have delayed their spans.
func (buf *Buffer) delayed(now int64) bool {
	if buf.deps.LastInterruption == nil {
		return false
	}

	d := &buf.delay
	step := min(now-d.checked, int64(time.Second)) // a pause of this process does not count
	d.checked = now
	if at := buf.deps.LastInterruption(); at.IsZero() || now >= at.Add(buf.limits.TraceIdleTimeout).UnixNano() {
		d.elapsed = 0
		return false
	}

	d.elapsed += step
	return d.elapsed <= int64(maxCloseDelay)
}

// Revoke discards the open and waiting traces of the matching senders, except for decided ones that
// await their commit, and returns their number. Their batches are not acknowledged. All senders of a
// trace must match or none, and they must not push during the call.
func (buf *Buffer) Revoke(match func(sender string) bool, decided []*Trace) (discarded int) {
	bytes := buf.deps.Ledger.Revoke(match)
	if bytes == 0 {
		return 0
	}
	defer buf.memory.release(bytes)

	for i := range buf.shards {
		discarded += buf.shards[i].discardRevoked()
	}

	keep := make(map[*Trace]bool, len(decided))
	for _, t := range decided {
		keep[t] = true
	}
	buf.waitingMu.Lock()
	defer buf.waitingMu.Unlock()

	before := len(buf.waiting)
	buf.waiting = slices.DeleteFunc(buf.waiting, func(t *Trace) bool { return t.Parts[0].Batch.Revoked() && !keep[t] })
	return discarded + before - len(buf.waiting)
}

// discardRevoked removes the open traces of revoked batches and returns their number.
func (s *shard) discardRevoked() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	var revoked []uint32
	for at := range s.index.all() {
		if s.slots.firstBatch(at).Revoked() {
			revoked = append(revoked, at)
		}
	}

	for _, at := range revoked {
		t := s.slots.remove(at)
		s.index.remove(&t.ID, at)
		s.open[t.Tenant]--
	}
	return len(revoked)
}
