package pebbledb

import (
	"testing"

	"github.com/cockroachdb/pebble/v2"
)

// waitingDB is a database whose compactions wait until they are granted.
type waitingDB struct {
	pebble.DBForCompaction
	waiting, started int
	// afterEmptySchedule, if set, runs once when Schedule has found no waiting compaction.
	afterEmptySchedule func()
}

func (db *waitingDB) Schedule(pebble.CompactionGrantHandle) bool {
	if db.waiting > 0 {
		db.waiting--
		db.started++

		return true
	}

	if after := db.afterEmptySchedule; after != nil {
		db.afterEmptySchedule = nil
		after()
	}

	return false
}

// request asks for a compaction, as Pebble does.
func (db *waitingDB) request(s *serialScheduler) {
	if isGranted, _ := s.TrySchedule(); isGranted {
		db.started++
	} else {
		db.waiting++
	}
}

func newScheduledDB() (*serialScheduler, *waitingDB) {
	s, db := new(serialScheduler), new(waitingDB)
	s.Register(1, db)

	return s, db
}

func TestCompactionsRunOneAtATime(t *testing.T) {
	s, db := newScheduledDB()
	for range 3 {
		db.request(s)
	}

	for want := 1; want <= 3; want++ {
		if db.started != want {
			t.Fatalf("started %d compactions, want %d", db.started, want)
		}

		s.Done()
	}

	if db.request(s); db.started != 4 {
		t.Errorf("an idle scheduler refused a compaction")
	}
}

func TestCompactionThatIsRequestedAsAnotherEndsIsStarted(t *testing.T) {
	s, db := newScheduledDB()
	db.request(s)

	db.afterEmptySchedule = func() { db.request(s) }
	s.Done()

	if db.started != 2 || db.waiting != 0 {
		t.Errorf("started %d compactions with %d waiting, want 2 and 0", db.started, db.waiting)
	}
}

func TestNoCompactionStartsAfterUnregister(t *testing.T) {
	s, db := newScheduledDB()
	db.request(s)
	db.request(s)

	s.Unregister()
	s.Done()
	db.request(s)

	if db.started != 1 {
		t.Errorf("started %d compactions, want 1", db.started)
	}
}
