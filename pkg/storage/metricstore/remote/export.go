package remote

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/triflow/triflow/internal/ctxtime"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/storage/diskspace"
	"github.com/triflow/triflow/pkg/storage/metricstore/internal/pointdb"
	"github.com/triflow/triflow/pkg/tenant"
)

const (
	maxInterval = time.Minute
	// Times in milliseconds.
	window   = int64(eventtime.Step / time.Millisecond)
	maxRange = int64(5 * time.Minute / time.Millisecond)
	// margin is how far samples may be from the data that causes them: zeros precede the first point
	// of a series, and totals are repeated after the last one.
	margin = pointdb.IdleLimit + 2*window
)

// writeDelay is the age at which samples are sent. Data that arrives later is stored only locally.
const writeDelay = 2 * time.Minute

// Run exports periodically until ctx is canceled. Failures are logged, counted and retried.
func (s *Storage) Run(ctx context.Context) {
	for range ctxtime.Ticks(ctx, maxInterval) {
		if err := s.Export(ctx); err != nil && ctx.Err() == nil {
			s.countFailure(ctx, "write")
			s.opts.Log.Warn("remote write failed and will be retried", "error", err)
		}
	}
}

// Export sends the samples of all tenants up to the write delay before the frontier. A failing
// tenant does not stop the others, and the error describes one such tenant.
func (s *Storage) Export(ctx context.Context) error {
	if err := diskspace.CheckWritable(s.opts.Dir); err != nil {
		return err
	}
	if now := s.opts.Now(); now.Sub(s.expired) > 24*time.Hour {
		if err := s.state.expireTotals(now.Add(-s.opts.Retention).UnixMilli()); err != nil {
			return fmt.Errorf("expire totals: %w", err)
		}

		s.expired = now
	}

	limit := s.opts.Frontier().Add(-s.delay).UnixMilli() / window * window
	if limit <= 0 {
		return nil
	}
	// Tenants advance together, because Prometheus rejects samples that are an hour older than its
	// newest one. The first pass sends pending requests and finds the oldest position.
	for until := int64(0); ; {
		var failure error
		oldest := limit
		for _, name := range s.opts.Store.Tenants() {
			position, err := s.exportTenant(tenant.NewContext(ctx, name), until, limit)
			if err != nil {
				failure = fmt.Errorf("tenant %s: %w", name, err)
				continue
			}

			oldest = min(oldest, position)
		}
		if oldest >= limit || ctx.Err() != nil {
			return errors.Join(failure, ctx.Err())
		}

		until = min(oldest+maxRange, limit)
	}
}

// exportTenant sends at most one range, which ends at or before until, and returns the start of the
// next. It skips time without data up to limit.
func (s *Storage) exportTenant(ctx context.Context, until, limit int64) (int64, error) {
	s.exportMu.Lock()
	defer s.exportMu.Unlock()

	name := tenant.FromContext(ctx)
	c, err := s.state.checkpoint(name)
	if err != nil {
		return 0, err
	}
	if !s.checked[name] {
		if c, err = s.followOtherWriter(ctx, c); err != nil {
			return 0, fmt.Errorf("look up other writers: %w", err)
		}

		s.checked[name] = true
	}
	if err := s.sendPending(ctx); err != nil {
		return 0, err
	}

	start, err := s.nextStart(ctx, c)
	if err != nil {
		return 0, err
	}
	if s.setSent(name, min(start, limit)); start >= until {
		return start, nil
	}

	until = min(until, start+maxRange)
	// A shorter range may fit in the limits of the views.
	for err = s.prepare(ctx, start, until); err != nil; err = s.prepare(ctx, start, until) {
		if until-start <= window || ctx.Err() != nil {
			return 0, fmt.Errorf("read local series: %w", err)
		}

		until -= (until - start) / 2
	}
	if err := s.sendPending(ctx); err != nil {
		return 0, err
	}
	s.setSent(name, until)
	return until, nil
}

func (s *Storage) setSent(tenant string, until int64) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.sent[tenant] = until
}

// nextStart returns the time after which the next samples may be, which is far in the future if
// there are none.
func (s *Storage) nextStart(ctx context.Context, c checkpoint) (int64, error) {
	before, after := margin, c.until-margin
	if c.takeover {
		// Repeated totals and zeros would describe time in which the other writer was active.
		before, after = 2*window, c.until
	}

	next, err := s.opts.Store.NextWindow(ctx, after)
	return max(c.until, next-before), err
}

// followOtherWriter moves the checkpoint past the ranges that another instance has exported. The
// totals then restart at zero, because those in the backend are no longer the stored ones.
func (s *Storage) followOtherWriter(ctx context.Context, c checkpoint) (checkpoint, error) {
	start, end := c.until, s.opts.Now().Add(eventtime.MaxSkew).UnixMilli()
	if start == 0 {
		next, err := s.nextStart(ctx, c)
		if err != nil {
			return c, err
		}

		start = min(next, end-margin)
	}

	found, _, err := s.client.read(ctx, selector(ctx, nameMatcher(labels.MatchEqual, writerMetric)), min(start, end), end)
	if err != nil {
		return c, err
	}

	last := int64(math.MinInt64)
	for _, series := range found {
		for _, p := range series.Values {
			if int64(p.Value) != s.state.writerID {
				last = max(last, int64(p.Timestamp))
			}
		}
	}
	if last <= c.until {
		return c, nil
	}

	name := tenant.FromContext(ctx)
	s.opts.Log.Info("remote write continues after another instance", "tenant", name, "time", time.UnixMilli(last).UTC())
	batch := s.state.NewBatch()
	defer batch.Close()

	if err := deleteSamples(batch, name); err != nil {
		return c, err
	}

	s.opts.Store.MarkExported(ctx, last)
	c = checkpoint{until: last, takeover: true}
	return c, s.state.commit(batch, name, c)
}
