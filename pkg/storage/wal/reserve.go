package wal

import "fmt"

// reservation is the number of positions reserved at a time.
const reservation = 1 << 32

// reservationLimit returns the highest position to reserve for a segment starting at next. The
// caller must hold mu or have exclusive access.
//
// SyncInterval and SyncNone assign positions before they are durable. If a position were reused
// after a power loss, consumers that deduplicate by position would drop the new record. After an
// unclean shutdown the log therefore resumes past the reservation.
func (l *Log) reservationLimit(next uint64) uint64 {
	maxRecords := uint64(l.opts.SegmentBytes / recordHeaderBytes) // per segment
	if l.opts.Sync == SyncAlways || next+maxRecords <= l.reserved {
		return l.reserved
	}
	return next + max(reservation, maxRecords)
}

// reserve durably reserves positions for a segment starting at next.
func (l *Log) reserve(next uint64) error {
	l.mu.Lock()
	before, to := l.reserved, l.reservationLimit(next)
	l.reserved = to
	l.mu.Unlock()
	if to == before {
		return nil
	}

	err := l.syncCheckpoints()
	if err == nil {
		return nil
	}
	l.mu.Lock()
	l.reserved = before
	l.mu.Unlock()
	return wrapFull(fmt.Errorf("reserve positions after %d: %w", next, err))
}
