package ingest

import (
	"context"
	"crypto/rand"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/triflow/triflow/pkg/eventtime/progress"
	"github.com/triflow/triflow/pkg/logmining/drain"
	logsv1 "github.com/triflow/triflow/proto/gen/triflow/logs/v1"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

// Tenant holds the logs of one tenant. It is safe for concurrent use.
type Tenant struct {
	name     string
	cfg      Config
	now      func() time.Time
	store    logstore.Store
	shared   logstore.SharedStore // store, or nil if it is not shared
	metrics  *metrics
	progress *progress.Tracker

	anomalies AnomalyClient
	// checkedEpoch is the epoch for which Ingester.reportAnomalies, its only user, has synchronized.
	checkedEpoch uint64

	// reportMu orders the calls to anomalies and guards the two maps below. It is acquired first.
	reportMu             sync.Mutex
	reported, unreported map[string][]newTemplate // by service ID

	// writeSlot is a semaphore that serializes commits, deletions and reads of the shared state. It
	// guards the three fields below.
	writeSlot chan struct{}
	positions map[string]uint64 // last applied position per sender
	digests   digestSet
	recent    recentRecords

	fingerprints atomic.Int64 // size of recent

	mu         sync.Mutex // guards the fields below; acquired after writeSlot
	catalog    *catalog
	counts     *counter // nil until the next commit
	summaries  *summarizer
	checkpoint logstore.Checkpoint // as committed
	others     logstore.Ledger     // sum of the other replicas
	sent       uint64              // sequence number of the last outbox entry known to be delivered
	unsent     []*progress.Batch   // committed batches whose counts may be in the outbox
}

// restore resets the state in memory to that of the store. The caller holds writeSlot.
func (t *Tenant) restore() error {
	rec, err := t.store.Recover()
	if err != nil {
		return err
	}

	oldest, pending, err := t.store.Next(0)
	if err != nil {
		return err
	}

	t.positions, t.digests = rec.Positions, digestSet{}
	for _, digest := range rec.Digests {
		t.digests.add(digest)
	}

	t.recent = newRecentRecords(rec.Fingerprints)
	t.fingerprints.Store(int64(len(t.recent.hashes)))
	t.mu.Lock()
	defer t.mu.Unlock()

	t.counts = nil
	t.summaries = newSummarizer(t.name)
	t.catalog, t.checkpoint, t.sent = newCatalog(t.cfg, rec), rec.Checkpoint, rec.Checkpoint.Sequence
	if pending {
		t.sent = oldest.Sequence - 1
	}
	if t.checkpoint.Source == "" {
		t.checkpoint.Source = "logs-" + rand.Text()
	}
	return nil
}

// Records returns the tenant's records.
func (t *Tenant) Records() logstore.Reader { return t.store }

// Delete removes all records and templates from memory and disk, and returns the number of records.
func (t *Tenant) Delete(ctx context.Context) (int, error) {
	if err := t.lock(ctx); err != nil {
		return 0, err
	}
	defer t.unlock()

	t.progress.Forget(t.name)

	n, err := t.store.Clear(ctx)
	if err = errors.Join(err, t.restore()); err == nil {
		err = t.sync(ctx, noService)
	}
	return n, err
}

// Ledger returns the sum of the committed ledgers of all replicas.
func (t *Tenant) Ledger() logstore.Ledger {
	t.mu.Lock()
	defer t.mu.Unlock()

	ledger := t.checkpoint.Ledger.Clone()
	ledger.Add(t.others)
	return ledger
}

// ListTemplates returns the templates that keep accepts, by descending count and then by ID.
// keep runs under a lock and must not block.
func (t *Tenant) ListTemplates(keep func(*logsv1.LogTemplate) bool) []*logsv1.LogTemplate {
	return t.LookupTemplates(nil, keep)
}

// LookupTemplates is like ListTemplates, but is limited to the given current or merged IDs, if any.
func (t *Tenant) LookupTemplates(ids []drain.ID, keep func(*logsv1.LogTemplate) bool) []*logsv1.LogTemplate {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.catalog.list(t.now(), ids, keep)
}

func (t *Tenant) templateCount() (n int64) {
	t.mu.Lock()
	defer t.mu.Unlock()

	for _, m := range t.catalog.miners {
		n += int64(m.Len())
	}
	return n
}
