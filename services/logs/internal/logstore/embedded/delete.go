package embedded

import (
	"context"
	"encoding/binary"
	"fmt"
	"maps"

	"github.com/cockroachdb/pebble/v2"

	"github.com/triflow/triflow/services/logs/internal/logstore"
)

// Delete implements logstore.Store. It hides the records before counting them, because counting can
// be slow.
func (s *Store) Delete(ctx context.Context, tenant string) (int, error) {
	before, stored, err := s.addTombstone(tenant)
	if err != nil || before.tenants[tenant] >= stored {
		return 0, err
	}
	table, err := s.aggregate(ctx, logstore.Query{Tenant: tenant}, logstore.Grouping{}, stored, before)
	if ctx.Err() != nil {
		return 0, nil
	}
	if err != nil {
		return 0, fmt.Errorf("count deleted logs of tenant %s: %w", tenant, err)
	}
	_, all := table.Top(0)
	return int(all.Kept), nil
}

// addTombstone hides the tenant's records numbered below stored and returns the previous
// tombstones.
func (s *Store) addTombstone(tenant string) (before *tombstones, stored uint64, err error) {
	db, done, err := s.db.Acquire()
	if err != nil {
		return nil, 0, err
	}
	defer done()
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	before, stored = s.tombstones.Load(), s.stored.Load()
	if before.tenants[tenant] >= stored {
		return before, stored, nil
	}
	if err := db.Set(deletedKey(tenant), binary.BigEndian.AppendUint64(nil, stored), pebble.Sync); err != nil {
		return nil, 0, fmt.Errorf("delete logs of tenant %s: %w", tenant, err)
	}
	tenants := maps.Clone(before.tenants)
	tenants[tenant] = stored
	s.tombstones.Store(&tombstones{before: before.before, tenants: tenants})
	return before, stored, nil
}
