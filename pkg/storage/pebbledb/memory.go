package pebbledb

import (
	"github.com/cockroachdb/pebble/v2"

	"github.com/triflow/triflow/pkg/membudget"
)

const (
	// memTablesPerCache is the least size of the shared cache in memtables. Pebble charges memtables to the cache,
	// and each database has two. Three databases therefore leave at least a quarter for blocks.
	memTablesPerCache = 8
	// maxMemTableBytes keeps a process small until queries fill its cache.
	maxMemTableBytes = 4 << 20
)

// SharedOptions returns options with the block cache of the process and memtables that fit into it. With
// a nil budget, the database gets a cache of its own.
//
// Stores that exist in large numbers must not use it, because their memtables would evict all blocks.
func SharedOptions(memory *membudget.Budget) *pebble.Options {
	share := memory.Share(membudget.StorageCache)
	o := &pebble.Options{CacheSize: share, MemTableSize: uint64(min(share/memTablesPerCache, maxMemTableBytes))}
	if memory == nil {
		return o
	}

	o.Cache = membudget.Shared(memory, membudget.StorageCache, func() *pebble.Cache {
		cache := pebble.NewCache(share) // lives as long as the process
		memory.Track(membudget.StorageCache, cache.Size)
		return cache
	})
	return o
}

// TrackShared reports the memtables of a database that was opened with SharedOptions. The caller must
// call untrack before it closes db.
func TrackShared(memory *membudget.Budget, db *pebble.DB) (untrack func()) {
	return memory.Track(membudget.StorageCache, func() int64 { return MemTableBytes(db.Metrics()) })
}

// MemTableBytes returns the memory of all memtables, including one that is kept for reuse.
func MemTableBytes(m *pebble.Metrics) int64 { return int64(m.MemTable.Size + m.MemTable.ZombieSize) }
