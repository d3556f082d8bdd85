package spanmetrics

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/triflow/triflow/internal/ctxtime"
	"github.com/triflow/triflow/pkg/delivery/increments"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/eventtime/progress"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/membudget"
	"github.com/triflow/triflow/pkg/trace/spanclass"
	"github.com/triflow/triflow/pkg/trace/tree"
	"github.com/triflow/triflow/services/assembly/internal/journal"
	"github.com/triflow/triflow/services/assembly/internal/model"
	"github.com/triflow/triflow/services/assembly/internal/spancount"
)

// ReasonOutboxFull counts spans that arrived while the anomaly service was unavailable and the outbox
// was full.
const ReasonOutboxFull = "outbox_full"

const (
	// maxRoundCost is the cost of pending batches at which Reserve starts a round.
	maxRoundCost = 1 << 15
	// The traces per tenant and round that provide exemplars. Each yields about 25 in a large system,
	// so more would only replace the 20,000 that the metric store keeps within a minute.
	maxExemplarTraces, maxErrorExemplarTraces = 16, 256
	// urgentPeriod is how long rounds are short after a surge. The other spans of its traces, and the
	// requests that confirm it, arrive meanwhile.
	urgentPeriod = 20 * time.Second
	// outboxPollInterval is how often Reserve checks a full outbox.
	outboxPollInterval = 50 * time.Millisecond
)

// Config holds the settings and dependencies of a Recorder.
type Config struct {
	Limits                          spancount.Limits
	MaxJournalBytes, MaxOutboxBytes int64

	FS      vfs.FS
	Dir     string
	Series  increments.Client
	Anomaly AnomalyClient
	Now     func() time.Time
	Log     *slog.Logger
	Memory  *membudget.Budget // may be nil
}

// Recorder counts spans and publishes their metrics. It is safe for concurrent use.
type Recorder struct {
	cfg       Config
	store     *store
	publisher publisher
	// recovered holds the position of each sender at startup. The ledger rejects later repetitions.
	recovered map[string]uint64
	batches   sync.Pool     // of *spancount.Batch
	committed atomic.Uint64 // number of the last committed round
	commits   chan struct{}

	mu          sync.Mutex // guards the fields below
	extractor   *spancount.Extractor
	next        *round
	stats       Stats
	uncounted   spancount.Uncounted
	urgentUntil time.Time

	roundMu    sync.Mutex // serializes rounds and guards the fields below; acquired before mu
	journal    *journal.Journal
	counter    *spancount.Counter
	checkpoint checkpoint
	unfinished *round // counted but not committed
	closed     bool
}

// Stats describes how close a Recorder is to its limits.
type Stats struct {
	// Overflow is the number of spans and calls with a label beyond a limit, since startup.
	Overflow    int64
	OutboxBytes int64
	// JournalStart is the arrival time since which traces are known.
	JournalStart time.Time
}

// Open restores the state in cfg.Dir. It starts no goroutines of its own.
func Open(cfg Config) (*Recorder, error) {
	s, err := openStore(cfg.FS, cfg.Dir, cfg.Memory)
	if err != nil {
		return nil, err
	}

	cp, facts, err := s.load()
	if err != nil {
		return nil, errors.Join(fmt.Errorf("load span metrics: %w", err), s.close())
	}

	j, err := journal.Open(journal.Options{
		FS: cfg.FS, Dir: cfg.Dir, Retention: eventtime.MaxLateness, MaxBytes: cfg.MaxJournalBytes,
		OnCorruption: func(err error) { cfg.Log.Error("span metrics journal is corrupt", "error", err) },
	}, cp.Journal, cfg.Now())
	if err != nil {
		return nil, errors.Join(err, s.close())
	}

	rec := &Recorder{
		cfg: cfg, store: s, journal: j, checkpoint: cp, recovered: maps.Clone(cp.Positions), next: &round{number: 1},
		extractor: spancount.NewExtractor(cfg.Limits, cp.Salt), counter: spancount.NewCounter(cfg.Limits, cp.Salt, j, facts),
		publisher: publisher{sender: increments.Sender{Source: cp.Source, Outbox: s, Client: cfg.Series}, untracked: cp.Sequence},
		batches:   sync.Pool{New: func() any { return new(spancount.Batch) }},
		commits:   make(chan struct{}, 1),
		stats:     Stats{JournalStart: j.Oldest()}, uncounted: spancount.Uncounted{},
	}
	rec.uncounted.Merge(cp.Uncounted)
	// Save a new source before it is reported.
	if err := s.commit(&cp, &spancount.Changes{}); err != nil {
		return nil, errors.Join(err, rec.Close())
	}
	return rec, nil
}

// Close closes the files. Batches that are not committed must be delivered again. Publish must not be
// called afterwards. Close is idempotent.
func (rec *Recorder) Close() error {
	rec.roundMu.Lock()
	defer rec.roundMu.Unlock()
	if rec.closed {
		return nil
	}

	rec.closed = true
	return errors.Join(rec.journal.Close(), rec.store.close())
}

// Reserve makes room for one call of Record. It counts the pending spans if there are many, and waits
// while the outbox is full but draining.
func (rec *Recorder) Reserve(ctx context.Context) error {
	for rec.outboxFull() && !rec.publisher.failing.Load() {
		if err := ctxtime.Sleep(ctx, outboxPollInterval); err != nil {
			return err
		}
	}
	rec.mu.Lock()
	number, full := rec.next.number, rec.next.cost >= maxRoundCost
	rec.mu.Unlock()
	if !full {
		return nil
	}
	return rec.Sync(number)
}

func (rec *Recorder) outboxFull() bool { return rec.store.outboxBytes.Load() >= rec.cfg.MaxOutboxBytes }

// Record adds a batch to the next round and returns the number of that round, or 0 if the batch was
// counted before a restart. The positions of a sender must increase. It does not retain r. counted is
// called once the batch is committed, and must not block.
func (rec *Recorder) Record(sender string, position uint64, r *spancount.Request, counted func()) uint64 {
	times := eventTimes(r)
	rec.publisher.tracker.Accept(times)
	if position <= rec.recovered[sender] {
		rec.publisher.tracker.Release(times)
		counted()
		return 0
	}

	b := rec.batches.Get().(*spancount.Batch)
	rec.mu.Lock()
	defer rec.mu.Unlock()
	rec.extractor.Extract(b, r)
	if b.Surge {
		rec.urgentUntil = rec.cfg.Now().Add(urgentPeriod)
	}

	next := rec.next
	if len(next.batches) == 0 {
		next.opened = rec.cfg.Now()
	}

	next.batches, next.times = append(next.batches, b), append(next.times, times)
	next.origins = append(next.origins, origin{r.Tenant, sender, position, counted})
	next.cost += b.Cost
	return next.number
}

// Revoke discards the batches of the matching senders whose round has not started. It waits for a round
// in progress.
func (rec *Recorder) Revoke(match func(sender string) bool) {
	rec.roundMu.Lock()
	defer rec.roundMu.Unlock()
	rec.mu.Lock()
	defer rec.mu.Unlock()

	next, n := rec.next, 0
	for i, o := range next.origins {
		if match(o.sender) {
			next.cost -= next.batches[i].Cost
			rec.publisher.tracker.Release(next.times[i])
			continue
		}

		next.batches[n], next.origins[n], next.times[n] = next.batches[i], o, next.times[i]
		n++
	}

	next.batches, next.origins, next.times = next.batches[:n], next.origins[:n], next.times[:n]
}

func eventTimes(r *spancount.Request) *progress.Batch {
	times := progress.NewBatch(r.Tenant, r.Received)
	senders := make([]*progress.Sender, len(r.Resources))
	for i, res := range r.Resources {
		senders[i] = times.Sender(res.ServiceID, res.Instance)
	}

	for _, i := range r.Spans {
		senders[r.View.Spans[i].Resource].Observe(r.View.Spans[i].End)
	}
	return times
}

// OfferExemplars offers the spans of a kept trace as exemplars.
func (rec *Recorder) OfferExemplars(t model.TraceKey, failed bool) {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	if rec.next.kept == nil {
		rec.next.kept = make(map[string][]id.Trace)
	}

	limit := maxExemplarTraces
	if failed {
		limit = max(limit, maxErrorExemplarTraces)
	}
	if len(rec.next.kept[t.Tenant]) < limit {
		rec.next.kept[t.Tenant] = append(rec.next.kept[t.Tenant], t.ID)
	}
}

// ServiceAt returns the ID of the service that responds to a client service at an endpoint, or "".
func (rec *Recorder) ServiceAt(tenant, client, endpoint string) string {
	return rec.counter.ServiceAt(tenant, client, endpoint)
}

// ReceivesTelemetry is as in spancount.Counter.
func (rec *Recorder) ReceivesTelemetry(tenant, service string) bool {
	return rec.counter.ReceivesTelemetry(tenant, service)
}

// PollTimeout is as in spancount.Counter.
func (rec *Recorder) PollTimeout(tenant, service, name string, kind tree.Kind, peer *spanclass.Peer) spanclass.PollTimeout {
	return rec.counter.PollTimeout(tenant, service, name, kind, peer)
}

// IsAsynchronous is as in spancount.Counter.
func (rec *Recorder) IsAsynchronous(tenant, service, name string, kind tree.Kind, at uint64) bool {
	return rec.counter.IsAsynchronous(tenant, service, name, kind, at)
}

// Awaits is as in spancount.Counter.
func (rec *Recorder) Awaits(tenant, service, request, call string, at uint64) bool {
	return rec.counter.Awaits(tenant, service, request, call, at)
}

// Uncounted returns the numbers of a tenant's spans that span metrics exclude, by reason.
func (rec *Recorder) Uncounted(tenant string) map[string]uint64 {
	rec.mu.Lock()
	defer rec.mu.Unlock()

	reasons := make(map[string]uint64)
	for reason, n := range rec.uncounted[tenant] {
		if n > 0 {
			reasons[reason] = uint64(n)
		}
	}
	return reasons
}

// JournalIndexBytes returns the approximate memory of the index of the journal.
func (rec *Recorder) JournalIndexBytes() int64 { return rec.journal.IndexBytes() }

// Stats returns the current statistics.
func (rec *Recorder) Stats() Stats {
	rec.mu.Lock()
	defer rec.mu.Unlock()

	stats := rec.stats
	stats.OutboxBytes = rec.store.outboxBytes.Load()
	return stats
}
