// Package clickhouse implements logstore.SharedStore on ClickHouse.
//
// A commit has three steps. It inserts the records, whose IDs depend only on their place in the WAL,
// so that reads can skip repetitions. One atomic insert then stores the templates, the sender
// positions and a copy of the local changes. Finally it commits those changes to the local store.
// If that step is missed, the next Sync completes it from the copy.
//
// Each service and sender has one owner. The inserts that change a replica's state, including those
// that take a part of it away, are numbered, and the number is their deduplication token. Of two
// concurrent inserts only one is stored, which makes the second step a compare-and-set.
package clickhouse

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/storage/clickhouse"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

// queryTimeout limits a read whose caller has a later deadline or none.
const queryTimeout = time.Minute

// Provider opens the stores of one replica. It is safe for concurrent use.
type Provider struct {
	logstore.Provider // holds the local state and no records

	db        *clickhouse.DB
	ttl       clickhouse.Retention
	retention atomic.Int64 // see Retention
	hasLayout atomic.Bool  // see checkLayout
	entities  entity.Cache
	request   *clickhouse.Field // decodes rows
}

// NewProvider returns a provider that keeps its checkpoints in local. It does not connect.
func NewProvider(db *clickhouse.DB, local logstore.Provider, ttl clickhouse.Retention) *Provider {
	p := &Provider{Provider: local, db: db, ttl: ttl, request: newRequestColumns()}
	p.retention.Store(int64(clickhouse.MaxRetention))
	return p
}

// Retention implements logstore.SharedProvider.
func (p *Provider) Retention() time.Duration { return time.Duration(p.retention.Load()) }

// Has implements logstore.SharedProvider.
func (p *Provider) Has(ctx context.Context, tenant string) (bool, error) {
	n, err := p.count(p.db.Consistent(ctx), "SELECT count() FROM (SELECT 1 FROM "+stateTable+" WHERE Tenant = ? LIMIT 1)", tenant)
	return n > 0, err
}

// Epochs implements logstore.SharedProvider.
func (p *Provider) Epochs(ctx context.Context) (map[string]uint64, error) {
	var tenant string
	var epoch uint64
	epochs := map[string]uint64{}
	err := p.query(p.db.Consistent(ctx), "SELECT Tenant, max(Version) FROM "+stateTable+" WHERE Kind = ? GROUP BY Tenant", []any{kindEpoch}, []any{&tenant, &epoch}, func() error {
		epochs[tenant] = epoch
		return nil
	})
	return epochs, err
}

// Open implements logstore.Provider. It does not connect.
func (p *Provider) Open(tenant string) (logstore.Store, error) {
	local, err := p.Provider.Open(tenant)
	if err != nil {
		return nil, err
	}
	return &Store{
		LocalState: local, local: local, provider: p, tenant: tenant,
		known: map[string]uint64{}, owners: map[string]string{}, sequences: map[string]uint64{},
	}, nil
}

func (p *Provider) count(ctx context.Context, sql string, args ...any) (n uint64, err error) {
	err = p.query(ctx, sql, args, []any{&n}, nil)
	return n, err
}

// query scans each row into dest and then calls visit, unless it is nil.
func (p *Provider) query(ctx context.Context, sql string, args, dest []any, visit func() error) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()

	if err := p.checkLayout(ctx); err != nil { // a result would lack the records that are not yet migrated
		return unavailable("query", err)
	}
	return unavailable("query", p.db.Each(ctx, clickhouse.SQL{Text: sql, Args: args}, dest, visit))
}

// unavailable wraps a failure of ClickHouse. It returns nil if err is nil.
func unavailable(operation string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: %s: %w", logstore.ErrUnavailable, operation, err)
}
