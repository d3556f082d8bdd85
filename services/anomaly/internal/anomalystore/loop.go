package anomalystore

// The table of the charts has no other checkpoint, and is shared between replicas like that of a loop must be.

// LoopCheckpoint returns the stored state of the loop of a tenant, or nil.
func (s *Store) LoopCheckpoint(tenant string) ([]byte, error) { return s.charts.Checkpoint(tenant) }

// SaveLoopCheckpoint replaces the state of the loop of a tenant durably.
func (s *Store) SaveLoopCheckpoint(tenant string, state []byte) error {
	return s.charts.Commit(tenant, nil, state)
}
