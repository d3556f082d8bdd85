package pebbledb

import (
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

// serialScheduler runs one compaction of a database at a time, and starts the next when it ends.
//
// Pebble's default scheduler wakes ten times a second to see whether more compactions may run at once. The timers of all
// databases would be most of the CPU time of an idle process.
type serialScheduler struct {
	db pebble.DBForCompaction

	// grantMu is held during calls to db, which takes its own mutex and may then call TrySchedule.
	grantMu sync.Mutex

	mu             sync.Mutex // guards the fields below; never held during a call to db
	isRunning      bool
	hasRefused     bool // since the last call to db.Schedule began
	isUnregistered bool
}

// Register implements pebble.CompactionScheduler.
func (s *serialScheduler) Register(_ int, db pebble.DBForCompaction) { s.db = db }

// Unregister implements pebble.CompactionScheduler.
func (s *serialScheduler) Unregister() {
	s.grantMu.Lock()
	defer s.grantMu.Unlock()

	s.mu.Lock()
	defer s.mu.Unlock()

	s.isUnregistered = true
}

// TrySchedule implements pebble.CompactionScheduler. After a refusal, the database waits for a call to Schedule.
func (s *serialScheduler) TrySchedule() (bool, pebble.CompactionGrantHandle) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.isRunning || s.isUnregistered {
		s.hasRefused = true
		return false, nil
	}

	s.isRunning = true
	return true, s
}

// Done implements pebble.CompactionGrantHandle. It passes the grant to a waiting compaction.
func (s *serialScheduler) Done() {
	s.grantMu.Lock()
	defer s.grantMu.Unlock()

	// A compaction may begin to wait just after Schedule has found none.
	for isFirst := true; s.keepGrant(isFirst); isFirst = false {
		if s.db.Schedule(s) {
			return
		}
	}
}

// keepGrant reports whether a compaction may be waiting. If none is, it lets TrySchedule start the next.
func (s *serialScheduler) keepGrant(isFirstOffer bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.isRunning = (isFirstOffer || s.hasRefused) && !s.isUnregistered
	s.hasRefused = false

	return s.isRunning
}

// The scheduler has a fixed limit, and measures nothing.

func (*serialScheduler) UpdateGetAllowedWithoutPermission()                {}
func (*serialScheduler) Started()                                          {}
func (*serialScheduler) MeasureCPU(pebble.CompactionGoroutineKind)         {}
func (*serialScheduler) CumulativeStats(pebble.CompactionGrantHandleStats) {}
