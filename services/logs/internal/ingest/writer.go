package ingest

import (
	"context"
	"time"

	"github.com/triflow/triflow/services/logs/internal/drain"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

// write runs the writer loop. It returns nil when ctx is canceled.
func (in *Ingester) write(ctx context.Context, reports chan<- []sample) error {
	steps, deletions := time.NewTicker(in.cfg.Step), time.NewTicker(retentionInterval)
	defer steps.Stop()
	defer deletions.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case j := <-in.jobs:
			if err := in.apply(ctx, in.collectGroup(j)); err != nil {
				return err
			}
		case <-steps.C:
			in.step(ctx, reports)
		case <-deletions.C:
			if err := in.retain(ctx); err != nil {
				return err
			}
		}
	}
}

// drain commits the batches still queued at shutdown.
func (in *Ingester) drain(ctx context.Context) error {
	for {
		select {
		case j := <-in.jobs:
			if err := in.apply(ctx, in.collectGroup(j)); err != nil {
				return err
			}
		default:
			return nil
		}
	}
}

// collectGroup adds already queued jobs to first so that they share one fsync.
func (in *Ingester) collectGroup(first job) []job {
	jobs := []job{first}
	for len(jobs) < maxGroup {
		select {
		case j := <-in.jobs:
			jobs = append(jobs, j)
		default:
			return jobs
		}
	}
	return jobs
}

// apply mines and commits the new batches, then acknowledges all jobs, including duplicates.
func (in *Ingester) apply(ctx context.Context, jobs []job) error {
	c := &logstore.Commit{Time: in.deps.Now(), Positions: map[string]uint64{}}
	records := 0
	in.mu.Lock()
	for _, j := range jobs {
		if j.position <= in.positions[j.sender] {
			in.metrics.duplicates.Add(ctx, 1)
			continue
		}
		j.batch.Templates = make([]drain.ID, len(j.lines))
		for i := range j.lines {
			j.batch.Templates[i] = in.catalog.mine(&j.lines[i])
		}
		c.Batches = append(c.Batches, j.batch)
		records += len(j.lines)
		in.positions[j.sender] = j.position
		c.Positions[j.sender] = j.position
	}
	c.Templates, c.Removed = in.catalog.changed()
	in.mu.Unlock()

	if len(c.Positions) > 0 {
		start := in.deps.Now()
		if err := in.store.Commit(c); err != nil {
			return err
		}
		in.metrics.commit.Record(ctx, in.deps.Now().Sub(start).Seconds())
		in.metrics.group.Record(ctx, int64(len(jobs)))
		in.metrics.records.Add(ctx, int64(records))
	}
	for _, j := range jobs {
		j.done()
	}
	return nil
}

func (in *Ingester) retain(ctx context.Context) error {
	n, err := in.store.Retain(in.deps.Now().Add(-in.cfg.Retention), in.cfg.MaxBytes)
	in.metrics.deleted.Add(ctx, int64(n))
	return err
}
