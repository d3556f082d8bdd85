package spanmetrics

import (
	"errors"
	"math"
	"time"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/eventtime/progress"
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/storage/diskspace"
	"github.com/triflow/triflow/services/assembly/internal/spancount"
)

var errClosed = errors.New("span metrics store is closed")

// round is a set of batches that are counted and committed together.
type round struct {
	number uint64
	cost   int
	opened time.Time // when the first batch was recorded
	// These lists are parallel.
	batches []*spancount.Batch
	origins []origin
	times   []*progress.Batch

	kept    map[string][]id.Trace // by tenant
	changes spancount.Changes
}

type origin struct {
	tenant, sender string
	position       uint64
	counted        func()
}

// Commit counts and commits all recorded batches, and expires old traces from the journal. After an
// error, the next call continues where it stopped.
func (rec *Recorder) Commit() error { return rec.Sync(math.MaxUint64) }

// CommitDue is like Commit, but lets a busy round collect a whole window. Each series is then written
// about once per window, and fewer traces are counted before their last spans arrive. It does not
// wait after a surge of failed or slow requests, which may be the start of an incident.
func (rec *Recorder) CommitDue() error {
	const busyCostPerSecond = 500
	rec.mu.Lock()
	now := rec.cfg.Now()
	age := now.Sub(rec.next.opened)
	isUrgent := now.Before(rec.urgentUntil)
	busy := float64(rec.next.cost) > busyCostPerSecond*max(age.Seconds(), 1)
	rec.mu.Unlock()

	isCollecting := busy && age >= 0 && age < eventtime.Step-time.Second
	if isCollecting && !isUrgent {
		return nil
	}
	return rec.Commit()
}

// Sync is like Commit, but does nothing if the round with the given number is already committed.
func (rec *Recorder) Sync(number uint64) error {
	if number <= rec.committed.Load() {
		return nil
	}
	rec.roundMu.Lock()
	defer rec.roundMu.Unlock()
	if rec.closed {
		return errClosed
	}
	if err := rec.finish(); err != nil || number <= rec.committed.Load() {
		return err
	}
	if err := rec.rotate(); err != nil {
		return err
	}

	r, err := rec.takeRound()
	if r == nil {
		return err
	}
	rec.count(r)
	rec.unfinished = r
	return rec.finish()
}

// rotate expires the oldest traces and unused series. It also runs on a full disk, because it frees space.
func (rec *Recorder) rotate() error {
	rotated, err := rec.journal.Rotate(rec.cfg.Now())
	if !rotated {
		return err
	}

	rec.counter.Expire()
	rec.mu.Lock()
	rec.extractor.Expire()
	rec.mu.Unlock()
	return errors.Join(err, rec.persist(&spancount.Changes{}))
}

// takeRound returns nil if there is nothing to count or no disk space.
func (rec *Recorder) takeRound() (*round, error) {
	err := diskspace.CheckWritable(rec.cfg.Dir)
	rec.mu.Lock()
	defer rec.mu.Unlock()

	rec.stats.JournalStart = rec.journal.Oldest()
	r := rec.next
	if len(r.batches) == 0 && len(r.kept) == 0 {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	rec.next = &round{number: r.number + 1}
	return r, nil
}

// count computes the changes of r and updates the checkpoint in memory.
func (rec *Recorder) count(r *round) {
	cp, discard := &rec.checkpoint, rec.outboxFull() && rec.publisher.failing.Load()
	if !discard {
		rec.counter.Count(r.batches)

		for tenant, traces := range r.kept {
			for _, t := range traces {
				rec.counter.OfferExemplars(tenant, t)
			}
		}
	}

	r.changes = rec.counter.Flush(cp.Sequence)
	for i, o := range r.origins {
		if discard {
			r.changes.Uncounted.Add(o.tenant, ReasonOutboxFull, int64(r.batches[i].Len()))
		}

		cp.Positions[o.sender] = max(cp.Positions[o.sender], o.position)
		r.batches[i].Reset()
		rec.batches.Put(r.batches[i])
	}

	cp.Sequence += uint64(len(r.changes.Entries))
	cp.Uncounted.Merge(r.changes.Uncounted)
}

// finish commits the unfinished round, if any.
func (rec *Recorder) finish() error {
	r := rec.unfinished
	if r == nil {
		return nil
	}
	if err := rec.persist(&r.changes); err != nil {
		return err
	}

	rec.unfinished = nil

	for _, o := range r.origins {
		o.counted()
	}
	rec.publisher.track(rec.checkpoint.Sequence, r.times)

	select {
	case rec.commits <- struct{}{}:
	default:
	}

	rec.mu.Lock()
	defer rec.mu.Unlock()
	rec.uncounted.Merge(r.changes.Uncounted)
	rec.stats.Overflow += r.changes.Overflow
	rec.committed.Store(r.number)
	return nil
}

func (rec *Recorder) persist(changes *spancount.Changes) (err error) {
	if rec.checkpoint.Journal, err = rec.journal.Sync(); err != nil {
		return err
	}
	if err := rec.store.commit(&rec.checkpoint, changes); err != nil {
		return err
	}
	if err := rec.journal.Prune(); err != nil {
		rec.cfg.Log.Warn("failed to delete expired journal files", "error", err)
	}
	return nil
}

// Commits returns a channel that receives a value if a round has been committed since the last one was
// received. Publish should then be called.
func (rec *Recorder) Commits() <-chan struct{} { return rec.commits }
