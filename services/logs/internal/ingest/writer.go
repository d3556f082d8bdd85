package ingest

import (
	"context"
	"time"

	"github.com/triflow/triflow/services/logs/internal/drain"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

// write runs the writer loop. It returns nil when ctx is canceled.
func (s *Ingester) write(ctx context.Context, reports chan<- []sample) error {
	steps, deletions := time.NewTicker(s.cfg.Step), time.NewTicker(retentionInterval)
	defer steps.Stop()
	defer deletions.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case j := <-s.jobs:
			if err := s.apply(ctx, s.collectGroup(j)); err != nil {
				return err
			}
		case <-steps.C:
			s.step(ctx, reports)
		case <-deletions.C:
			if err := s.retain(ctx); err != nil {
				return err
			}
		}
	}
}

// drain commits the batches still queued at shutdown.
func (s *Ingester) drain(ctx context.Context) error {
	for {
		select {
		case j := <-s.jobs:
			if err := s.apply(ctx, s.collectGroup(j)); err != nil {
				return err
			}
		default:
			return nil
		}
	}
}

// collectGroup adds already queued jobs to first so that they share one fsync.
func (s *Ingester) collectGroup(first job) []job {
	jobs := []job{first}
	for len(jobs) < maxGroup {
		select {
		case j := <-s.jobs:
			jobs = append(jobs, j)
		default:
			return jobs
		}
	}
	return jobs
}

// apply mines and commits the new batches, then acknowledges all jobs, including duplicates.
func (s *Ingester) apply(ctx context.Context, jobs []job) error {
	c := &logstore.Commit{Time: s.deps.Now(), Positions: map[string]uint64{}}
	records := 0
	s.mu.Lock()
	for _, j := range jobs {
		if j.position <= s.positions[j.sender] {
			s.metrics.duplicates.Add(ctx, 1)
			continue
		}
		j.batch.Templates = make([]drain.ID, len(j.lines))
		for i := range j.lines {
			j.batch.Templates[i] = s.catalog.mine(&j.lines[i])
		}
		c.Batches = append(c.Batches, j.batch)
		records += len(j.lines)
		s.positions[j.sender] = j.position
		c.Positions[j.sender] = j.position
	}
	c.Templates, c.Removed = s.catalog.changed()
	s.mu.Unlock()

	if len(c.Positions) > 0 {
		start := s.deps.Now()
		if err := s.store.Commit(c); err != nil {
			return err
		}
		s.metrics.commit.Record(ctx, s.deps.Now().Sub(start).Seconds())
		s.metrics.group.Record(ctx, int64(len(jobs)))
		s.metrics.records.Add(ctx, int64(records))
	}
	for _, j := range jobs {
		j.done()
	}
	return nil
}

func (s *Ingester) retain(ctx context.Context) error {
	n, err := s.store.Retain(s.deps.Now().Add(-s.cfg.Retention), s.cfg.MaxBytes)
	s.metrics.deleted.Add(ctx, int64(n))
	return err
}
