package ingest

import (
	"context"
	"time"

	"github.com/triflow/triflow/pkg/delivery/increments"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

// Reasons in the ledger; see logsv1.GetLedgerResponse.
const (
	reasonDuplicate        = "duplicate"
	reasonUndecodable      = "undecodable"
	reasonFutureTimestamp  = "future_timestamp"
	reasonInvalidTimestamp = "invalid_timestamp"
	reasonOutboxFull       = "outbox_full"
)

const (
	// maxOutbox limits the undelivered outbox entries of a tenant. At the limit, records are stored
	// but not counted in the metric store, and its counts do not follow merges.
	maxOutbox = 100_000
	// maxUnsent limits the batches of a tenant that are tracked as pending. The older ones that are
	// tracked keep the watermark from advancing.
	maxUnsent = 10_000
	// commitTimeout limits one attempt to commit to shared storage.
	commitTimeout = 30 * time.Second
)

// commit mines and stores the jobs that are new. After an error, it may be retried.
func (t *Tenant) commit(ctx context.Context, jobs []job) error {
	// Shutdown does not cancel a commit, so that the queue can be drained.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), commitTimeout)
	defer cancel()
	if err := t.lock(ctx); err != nil {
		return err
	}
	defer t.unlock()

	if err := t.syncJobs(ctx, jobs); err != nil {
		return err
	}

	c, err := t.prepare(jobs)
	if err == nil && len(c.Positions) > 0 {
		start := t.now()
		err = t.store.Commit(ctx, c)
		t.metrics.commit.Record(ctx, t.now().Sub(start).Seconds())
		t.metrics.group.Record(ctx, int64(len(jobs)))
	}
	if err != nil {
		if restoreErr := t.restore(); restoreErr != nil {
			return restoreErr
		}
		return err
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	t.metrics.duplicates.Add(ctx, int64(len(jobs)-len(c.Batches)))
	t.metrics.records.Add(ctx, int64(c.Checkpoint.Ledger.Stored-t.checkpoint.Ledger.Stored))
	t.checkpoint = c.Checkpoint
	for _, j := range jobs {
		if len(t.unsent) < maxUnsent {
			t.unsent = append(t.unsent, j.progress)
		} else {
			t.progress.Release(j.progress)
		}
	}
	return nil
}

// prepare applies jobs to the state in memory and returns the changes to store.
func (t *Tenant) prepare(jobs []job) (c *logstore.Commit, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()

	c = &logstore.Commit{Time: t.now(), Positions: map[string]uint64{}, Checkpoint: t.checkpoint}
	c.Checkpoint.Ledger = t.checkpoint.Ledger.Clone()
	var admitted []job
	for _, j := range jobs {
		if t.admit(c, &j) {
			admitted = append(admitted, j)
		}
	}

	moves := t.catalog.mine(admitted, c, t.store.NextNumber())
	if t.counts == nil || t.counts.commits >= maxCounterCommits {
		t.counts = newCounter(t.name)
	}

	for _, j := range admitted {
		t.count(&j, &c.Checkpoint.Ledger)
		c.Batches = append(c.Batches, j.batch)
	}
	if t.shared != nil {
		c.Activity = t.catalog.activity(c.Templates)
	}
	if t.checkpoint.Sequence-t.sent >= maxOutbox {
		moves = nil
	}

	c.Outbox, err = t.counts.flush(moves, c.Checkpoint.Sequence)
	c.Outbox = increments.AppendSummaries(c.Outbox, &t.summaries.sums, c.Checkpoint.Sequence)
	c.Checkpoint.Sequence += uint64(len(c.Outbox))
	return c, err
}

// admit accounts for a job and reports whether to store it. A redelivery from the WAL is already in
// the ledger, unlike a request that the client repeated.
func (t *Tenant) admit(c *logstore.Commit, j *job) bool {
	if j.position <= t.positions[j.sender] {
		return false
	}

	t.positions[j.sender], c.Positions[j.sender] = j.position, j.position
	ledger, records := &c.Checkpoint.Ledger, uint64(len(j.lines))
	ledger.Received += records + j.undecodable
	if j.undecodable > 0 {
		ledger.Discarded[reasonUndecodable] += j.undecodable
	}
	if j.digest != 0 {
		if !t.digests.add(j.digest) {
			ledger.Discarded[reasonDuplicate] += records
			return false
		}

		c.Digests = append(c.Digests, j.digest)
	}
	t.recent.deduplicate(c, j)
	t.fingerprints.Store(int64(len(t.recent.hashes)))
	kept := uint64(len(j.lines))
	if kept < records {
		ledger.Discarded[reasonDuplicate] += records - kept
	}

	ledger.Stored += kept
	return kept > 0 || records == 0
}

// count adds the mined records of a job to the template rates and counts.
func (t *Tenant) count(j *job, ledger *logstore.Ledger) {
	for i, template := range j.batch.Templates {
		l := &j.lines[i]
		if l.unusable == "" {
			t.catalog.rate(template).add(windowEnd(l.Time), 1)
		}

		switch {
		case l.unusable != "":
			ledger.Uncounted[l.unusable]++
		case t.checkpoint.Sequence-t.sent >= maxOutbox:
			ledger.Uncounted[reasonOutboxFull]++
		default:
			t.counts.add(l, template)
			t.summaries.add(l, template)
		}
	}
}

// digestSet holds the last logstore.MaxDigests digests. The zero value is empty.
type digestSet struct {
	members map[uint64]struct{}
	order   []uint64 // oldest first
}

// add inserts a digest and reports whether it is new.
func (s *digestSet) add(digest uint64) bool {
	if _, ok := s.members[digest]; ok {
		return false
	}
	if s.members == nil {
		s.members = map[uint64]struct{}{}
	}
	if len(s.order) == logstore.MaxDigests {
		delete(s.members, s.order[0])
		s.order = s.order[1:]
	}

	s.members[digest], s.order = struct{}{}, append(s.order, digest)
	return true
}
