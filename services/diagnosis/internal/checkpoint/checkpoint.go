// Package checkpoint keeps the state of detection of each tenant at several event times.
//
// An analysis resumes from the latest checkpoint before its data. Late data removes the later checkpoints, so that
// they are computed again. The distance between checkpoints grows with their age. One recent checkpoint is durable.
package checkpoint

import (
	"bytes"
	"cmp"
	"encoding/gob"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/triflow/triflow/pkg/rca/detect"
	"github.com/triflow/triflow/pkg/rca/evidence"
)

const (
	// Lag is the age from which a window becomes part of a checkpoint. Until then, later spans often revise it.
	Lag = 2 * time.Minute
	// Interval is the shortest event time between two checkpoints.
	Interval = 30 * time.Second
	// maxLateness is the age up to which late data corrects the state of a live tenant. Repeating more would delay
	// its notifications.
	maxLateness = 10 * time.Minute
	// durableInterval is the event time between two durable checkpoints.
	durableInterval = 5 * time.Minute
	// Beyond maxBytes for all tenants, each keeps only minKept checkpoints.
	maxBytes, minKept = 16 << 20, 2
)

// Checkpoint is the state of detection after all windows up to a time. It is immutable.
type Checkpoint struct {
	// Since is the first window that the state has seen. It tells the states of separate recordings apart.
	Since, Time evidence.Time
	// State is the result of detect.State.Encode. It is empty before the first window.
	State []byte
}

// Storage holds the durable checkpoint of each tenant. It is implemented by store.Store.
type Storage interface {
	Detection(tenant string) ([]byte, error)
	SetDetection(tenant string, value []byte) error
}

// Store is safe for concurrent use.
type Store struct {
	log     *slog.Logger
	storage Storage

	mu      sync.Mutex // guards the fields below
	tenants map[string]*sequence
}

// sequence has the checkpoints of one tenant.
type sequence struct {
	all []Checkpoint // sorted by time
	// durable is the time of the stored checkpoint, or 0.
	durable evidence.Time
}

// New returns a Store that loads the durable checkpoint of a tenant when it is first needed.
func New(log *slog.Logger, storage Storage) *Store {
	return &Store{log: log, storage: storage, tenants: map[string]*sequence{}}
}

// For returns the checkpoint from which r is analyzed: the latest one before r or, if that would lose the memory of
// earlier data, the first one within r. It returns the zero value if there is none, and fails only if storage does.
func (s *Store) For(tenant string, r evidence.Range) (best Checkpoint, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	seq, err := s.load(tenant)
	if err != nil {
		return best, err
	}

	for _, c := range seq.all {
		switch {
		case c.Time <= r.Start:
			best = c
		case c.Time <= r.End && !c.canBeRebuilt(best, r.Start):
			return c, nil
		}
	}

	return best, nil
}

// canBeRebuilt reports whether an analysis that resumes from an earlier checkpoint, which may be zero, and starts at a
// time sees all that c has seen.
func (c Checkpoint) canBeRebuilt(earlier Checkpoint, start evidence.Time) bool {
	return earlier.Since == c.Since || c.Since >= start.Add(-evidence.History)
}

// Rewind removes the checkpoints that do not reflect a write to r, if they can be computed again.
func (s *Store) Rewind(tenant string, r evidence.Range, now time.Time) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	seq, err := s.load(tenant)
	if err != nil || len(seq.all) == 0 {
		return err
	}

	oldestLive := evidence.TimeOf(now).Add(-maxLateness)
	if isLive := seq.all[len(seq.all)-1].Time >= oldestLive; isLive && r.End < oldestLive {
		return nil
	}

	var kept []Checkpoint
	var earlier Checkpoint

	for _, c := range seq.all {
		if c.Time <= r.Start {
			earlier = c
		}

		isStale := c.Time > r.Start && c.Since <= r.End
		if !isStale || !c.canBeRebuilt(earlier, r.Start) {
			kept = append(kept, c)
		}
	}

	seq.all = kept

	return nil
}

// Add records that a state has seen all windows up to a time, and returns that checkpoint. It ignores a state that
// has seen none.
func (s *Store) Add(tenant string, state *detect.State, until evidence.Time) (added Checkpoint, err error) {
	if state.Since == 0 {
		return added, nil
	}

	added = Checkpoint{Since: state.Since, Time: until}
	if added.State, err = state.Encode(); err != nil {
		return added, err
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	seq, err := s.load(tenant)
	if err != nil {
		return added, err
	}

	s.tenants[tenant] = seq
	seq.insert(added)
	seq.thin(until)

	for s.bytes() > maxBytes && len(seq.all) > minKept {
		oldest := slices.IndexFunc(seq.all, func(c Checkpoint) bool { return c.Time != until })
		seq.all = slices.Delete(seq.all, oldest, oldest+1)
	}

	return added, nil
}

func (seq *sequence) insert(c Checkpoint) {
	at, found := slices.BinarySearchFunc(seq.all, c.Time, func(c Checkpoint, t evidence.Time) int { return cmp.Compare(c.Time, t) })
	if found {
		seq.all[at] = c
		return
	}

	seq.all = slices.Insert(seq.all, at, c)
}

// thin removes each checkpoint whose neighbors are no further apart than they are old at a time. Late data then
// repeats at most twice as much as it is late, and a week takes about 25 checkpoints.
func (seq *sequence) thin(now evidence.Time) {
	for i := len(seq.all) - 2; i > 0; i-- {
		previous, next := seq.all[i-1], seq.all[i+1]
		if previous.Since == next.Since && next.Time.Sub(previous.Time) <= now.Sub(next.Time) {
			seq.all = slices.Delete(seq.all, i, i+1)
		}
	}
}

// Save makes the latest checkpoint of each tenant durable, if it is far enough from the stored one. Calls must not
// overlap. After an error, a restart only repeats more windows.
func (s *Store) Save() error {
	for tenant, c := range s.unsaved() {
		var value bytes.Buffer
		if err := gob.NewEncoder(&value).Encode(c); err != nil {
			return fmt.Errorf("encode checkpoint: %w", err)
		}

		if err := s.storage.SetDetection(tenant, value.Bytes()); err != nil {
			return err
		}

		s.mu.Lock()
		s.tenants[tenant].durable = c.Time
		s.mu.Unlock()
	}

	return nil
}

func (s *Store) unsaved() map[string]Checkpoint {
	s.mu.Lock()
	defer s.mu.Unlock()

	due := map[string]Checkpoint{}

	for tenant, seq := range s.tenants {
		if n := len(seq.all); n > 0 && seq.all[n-1].Time.Sub(seq.durable) >= durableInterval {
			due[tenant] = seq.all[n-1]
		}
	}

	return due
}

// load returns the checkpoints of a tenant. It does not keep those of a tenant that has none. The caller holds s.mu.
func (s *Store) load(tenant string) (*sequence, error) {
	if seq := s.tenants[tenant]; seq != nil {
		return seq, nil
	}

	value, err := s.storage.Detection(tenant)
	if err != nil || value == nil {
		return new(sequence), err
	}

	seq := new(sequence)
	s.tenants[tenant] = seq

	c, err := decode(value)
	if err != nil {
		s.log.Warn("ignored an unreadable state of detection; profiles are learned again", "tenant", tenant, "error", err)
		return seq, nil
	}

	seq.all = []Checkpoint{c}
	seq.durable = c.Time

	return seq, nil
}

func decode(value []byte) (c Checkpoint, err error) {
	if err := gob.NewDecoder(bytes.NewReader(value)).Decode(&c); err != nil {
		return c, fmt.Errorf("decode checkpoint: %w", err)
	}

	_, err = detect.Decode(c.State)

	return c, err
}

// Bytes returns the size of the checkpoints in memory.
func (s *Store) Bytes() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()

	return int64(s.bytes())
}

func (s *Store) bytes() (n int) {
	for _, seq := range s.tenants {
		for _, c := range seq.all {
			n += len(c.State)
		}
	}

	return n
}
