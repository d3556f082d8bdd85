package store

import (
	"encoding/json"
	"fmt"

	"github.com/triflow/triflow/services/diagnosis/internal/lifecycle"
)

// Position says which updates of the alerts the incidents of a tenant reflect. Times are event times in Unix milliseconds.
type Position struct {
	// Applied is the time of the latest applied update.
	Applied int64 `json:"applied"`
	// Inherited is the end of the telemetry that an earlier version or a backup has incidents for, or 0.
	Inherited int64 `json:"inherited,omitempty"`
	// Backfilled is the sequence number of the latest applied update of a backfill. BackfillIDs has the incidents of that
	// backfill, until it ends.
	Backfilled  uint64   `json:"backfilled,omitempty"`
	BackfillIDs []string `json:"backfillIds,omitempty"`
}

// Position returns the position of a tenant. It returns false if none has been stored.
func (s *Store) Position(tenant string) (p Position, ok bool, err error) {
	stored, err := s.incidents.Checkpoint(tenant)
	if err != nil {
		return p, false, fmt.Errorf("read the position of the alerts: %w", err)
	}

	// An earlier version has stored the state of its detection there.
	ok = json.Unmarshal(stored, &p) == nil && (p.Applied != 0 || p.Backfilled != 0)

	return p, ok, nil
}

// Advance is like Commit, and stores a position in the same transaction.
func (s *Store) Advance(tenant string, base View, updates []lifecycle.Update, p Position) error {
	encoded, err := json.Marshal(p)
	if err != nil {
		return fmt.Errorf("encode the position of the alerts: %w", err)
	}

	return s.commit(tenant, base, updates, encoded)
}
