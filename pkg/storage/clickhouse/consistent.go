package clickhouse

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/ClickHouse/clickhouse-go/v2"

	"github.com/triflow/triflow/internal/ctxtime"
)

const (
	// codeQuorumBusy is UNSATISFIED_QUORUM_FOR_PREVIOUS_WRITE. The insert has had no effect.
	codeQuorumBusy = 286
	// quorumTimeout limits InsertConsistent on a cluster. The default of the server is 10 minutes.
	quorumTimeout = 30 * time.Second
	// maxQuorumRetryDelay is the longest random delay before a rejected insert is repeated.
	maxQuorumRetryDelay = 100 * time.Millisecond
)

// Consistent returns a context whose queries see every insert that has completed with such a context,
// on any replica. On a cluster, these inserts need a majority of the replicas and must not overlap
// within a table, and a query fails on a replica that is behind.
func (db *DB) Consistent(ctx context.Context) context.Context {
	return clickhouse.Context(ctx, clickhouse.WithSettings(db.consistentSettings()))
}

func (db *DB) consistentSettings() clickhouse.Settings {
	// ClickHouse Cloud has replicas behind one URL, and needs no quorum. A single server ignores the setting.
	settings := clickhouse.Settings{"select_sequential_consistency": 1}

	if db.cluster != "" {
		settings["insert_quorum"] = "auto"
		settings["insert_quorum_parallel"] = 0
	}

	return settings
}

// InsertConsistent is like Insert with a context from Consistent, but calls may overlap, also between
// processes. Unless token is empty, ClickHouse ignores the insert if it has stored one with that token.
func (db *DB) InsertConsistent(ctx context.Context, table string, columns Columns, token string) error {
	settings := db.consistentSettings()
	if token != "" {
		settings["insert_deduplication_token"] = token
	}

	ctx = clickhouse.Context(ctx, clickhouse.WithSettings(settings))
	if db.cluster == "" {
		return db.Insert(ctx, table, columns)
	}

	ctx, cancel := context.WithTimeout(ctx, quorumTimeout)
	defer cancel()

	select {
	case db.quorumSlot <- struct{}{}:
		defer func() { <-db.quorumSlot }()
	case <-ctx.Done():
		return ctx.Err()
	}

	for {
		err := db.Insert(ctx, table, columns)

		exception, isException := errors.AsType[*clickhouse.Exception](err)
		if !isException || exception.Code != codeQuorumBusy || ctxtime.Sleep(ctx, rand.N(maxQuorumRetryDelay)) != nil {
			return err
		}
	}
}
