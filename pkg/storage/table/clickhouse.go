package table

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/triflow/triflow/pkg/storage/clickhouse"
)

const (
	// statementTimeout limits a commit. copyTimeout limits statements that process a whole table.
	statementTimeout = 5 * time.Second
	copyTimeout      = 2 * time.Minute
	// An epoch starts with keyClaimed, and has keyComplete once it holds all rows. These keys are
	// stored as deleted, so that they are neither copied nor read.
	keyClaimed, keyComplete = "#claimed", "#complete"
)

// copyStatement copies the latest rows of an epoch. A stored epoch may span shards, and FINAL only works
// within a shard.
const copyStatement = `INSERT INTO %[1]s SELECT ?, key, 0, false, argMax(value, sequence) FROM %[1]s WHERE epoch = ?
	GROUP BY epoch, key HAVING NOT argMax(deleted, sequence) SETTINGS optimize_aggregation_in_order = 1`

// remote is one epoch of a table in ClickHouse.
//
// Each process that opens the table claims a higher epoch, copies the rows of the last complete one,
// and uses only its own. Late writes of its predecessor therefore go to rows that nobody reads. A
// writer checks for a higher epoch after each insert. If there is none, any successor copies later
// and sees the insert.
type remote struct {
	*Shared
	name  string
	epoch uint64
	// pebbleStore.mu guards the fields below.
	sequence   uint64
	superseded error
}

func (r *remote) context(parent context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(r.DB.Consistent(parent), timeout)
}

func (r *remote) wrap(operation string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: %s ClickHouse table %s: %w", ErrUnavailable, operation, r.name, err)
}

func (r *remote) open() error {
	if err := r.create(); err != nil {
		return r.wrap("create", err)
	}

	ctx, cancel := r.context(context.Background(), copyTimeout)
	defer cancel()

	latest, err := r.latestEpoch(ctx)
	if err != nil {
		return err
	}

	// Concurrent claims must differ. An existing table may have the epoch as its sharding key.
	if r.epoch, err = r.DB.FirstShardKey(ctx, latest+1+uint64(rand.Uint32())); err != nil {
		return r.wrap("claim", err)
	}

	if err := r.commit(map[string]change{keyClaimed: {deleted: true}}); err != nil {
		return err
	}
	var source uint64
	err = r.DB.QueryRow(ctx, "SELECT max(epoch) FROM "+r.name+" WHERE key = ? AND epoch < ?", keyComplete, r.epoch).Scan(&source)
	if err == nil && source > 0 {
		err = r.DB.Exec(ctx, fmt.Sprintf(copyStatement, r.name), r.epoch, source)
	}
	if err != nil {
		return r.wrap("copy", err)
	}
	return r.commit(map[string]change{keyComplete: {deleted: true}})
}

// create does not mark the format if the table exists, because on a cluster DDL waits for every server.
func (r *remote) create() error {
	ctx, cancel := r.context(context.Background(), statementTimeout)
	defer cancel()
	if err := r.DB.CheckFormat(ctx); err != nil {
		return err
	}
	var exists uint8
	if err := r.DB.QueryRow(ctx, "EXISTS TABLE "+r.name).Scan(&exists); err != nil || exists == 1 {
		return err
	}

	ctx, cancel = r.context(context.Background(), copyTimeout)
	defer cancel()
	return r.DB.CreateTable(ctx, clickhouse.Table{
		Name:    r.name,
		Columns: "epoch UInt64, key String, sequence UInt64, deleted Bool, value String CODEC(ZSTD(1))",
		Engine:  "ReplacingMergeTree", EngineArguments: "sequence",
		Clauses: "PARTITION BY epoch ORDER BY (epoch, key) SETTINGS fsync_after_insert = 1, fsync_part_directory = 1",
		// All rows go to the first shard, because inserts are atomic and reads consistent only within a shard.
		ShardKey: "epoch % 1",
	})
}

func (r *remote) latestEpoch(ctx context.Context) (epoch uint64, err error) {
	err = r.DB.QueryRow(ctx, "SELECT max(epoch) FROM "+r.name).Scan(&epoch)
	return epoch, r.wrap("read", err)
}

// commit inserts changes as one block, which replaces the same keys of all earlier calls.
func (r *remote) commit(changes map[string]change) error {
	if len(changes) == 0 || r.superseded != nil {
		return r.superseded
	}

	ctx, cancel := r.context(context.Background(), statementTimeout)
	defer cancel()
	r.sequence++
	if err := r.insert(ctx, changes); err != nil {
		return r.wrap("write", err)
	}

	latest, err := r.latestEpoch(ctx)
	if err == nil && latest > r.epoch {
		r.superseded = fmt.Errorf("%w %s", ErrSuperseded, r.name)
		r.OnSuperseded(r.superseded)
		return r.superseded
	}
	return err
}

func (r *remote) insert(ctx context.Context, changes map[string]change) error {
	batch, err := r.DB.PrepareBatch(ctx, "INSERT INTO "+r.name)
	if err != nil {
		return err
	}
	defer batch.Close()

	for key, c := range changes {
		if err := batch.Append(r.epoch, key, r.sequence, c.deleted, string(c.value)); err != nil {
			return err
		}
	}
	return batch.Send()
}

// read calls visit for each row of the epoch.
func (r *remote) read(visit func(key, value string) error) error {
	ctx, cancel := r.context(context.Background(), copyTimeout)
	defer cancel()
	// Small blocks bound the memory for large values.
	rows, err := r.DB.Query(ctx, "SELECT key, value FROM "+r.name+" FINAL WHERE epoch = ? AND NOT deleted SETTINGS max_block_size = 256", r.epoch)
	if err != nil {
		return r.wrap("read", err)
	}
	defer rows.Close()
	var count uint64
	for ; rows.Next(); count++ {
		var key, value string
		if err := rows.Scan(&key, &value); err != nil {
			return r.wrap("read", err)
		}
		if err := visit(key, value); err != nil {
			return err
		}
	}
	if err := rows.Err(); err != nil {
		return r.wrap("read", err)
	}
	// A response that ends between two blocks must not be mistaken for the whole table.
	var want uint64
	err = r.DB.QueryRow(ctx, "SELECT count() FROM "+r.name+" FINAL WHERE epoch = ? AND NOT deleted", r.epoch).Scan(&want)
	if err == nil && count != want {
		err = fmt.Errorf("received %d of %d rows", count, want)
	}
	return r.wrap("read", err)
}

// merge rewrites the epoch with only the latest version of each row.
func (r *remote) merge(parent context.Context) error {
	ctx, cancel := r.context(parent, copyTimeout)
	defer cancel()

	return r.wrap("merge", r.DB.Exec(ctx, "OPTIMIZE TABLE "+r.DB.Local(r.name)+" PARTITION ? FINAL", r.epoch))
}

// dropOldEpochs deletes the rows of earlier processes. After a failure, the next process does.
func (r *remote) dropOldEpochs(parent context.Context) {
	ctx, cancel := r.context(parent, copyTimeout)
	defer cancel()
	var epochs []uint64
	err := r.DB.QueryRow(ctx, "SELECT groupUniqArray(epoch) FROM "+r.name+" WHERE epoch < ?", r.epoch).Scan(&epochs)
	for i := 0; i < len(epochs) && err == nil; i++ {
		err = r.DB.Exec(ctx, "ALTER TABLE "+r.DB.Local(r.name)+" DROP PARTITION ?", epochs[i])
	}
	if err != nil && parent.Err() == nil {
		r.Log.Warn("failed to delete old rows in ClickHouse", "table", r.name, "error", err)
	}
}
