package metricstore

import (
	"context"
	"errors"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/triflow/triflow/internal/ctxtime"
	"github.com/triflow/triflow/internal/fairshare"
	"github.com/triflow/triflow/pkg/storage/diskspace"
	"github.com/triflow/triflow/pkg/storage/metricstore/internal/pointdb"
)

const (
	maintenanceInterval = 30 * time.Second
	// indexFactor is the number of series that the in-memory indexes of the Pebble tables may hold,
	// as a multiple of the capacity for active series.
	indexFactor = 2
)

func (s *Store) maintenanceLoop(ctx context.Context) {
	for range ctxtime.Ticks(ctx, maintenanceInterval) {
		if err := s.maintain(ctx); err != nil && ctx.Err() == nil {
			s.opts.Log.Warn("metric store maintenance failed and will be retried", "error", err)
		}
	}
}

// maintain expires idle streams, applies retention and compacts the TSDBs.
func (s *Store) maintain(ctx context.Context) error {
	s.maintainMu.Lock()
	defer s.maintainMu.Unlock()

	now, tenants := s.opts.Now(), s.allTenants()
	limit, err := s.fairSize(tenants)
	if err != nil {
		return err
	}

	for _, t := range tenants {
		err = errors.Join(err, s.trim(t, now, limit))
		if ctx.Err() == nil && diskspace.CheckWritable(s.opts.Dir) == nil {
			err = errors.Join(err, t.samples.compact(ctx))
		}
	}
	return err
}

// fairSize returns the limit for each TSDB and table. They count separately, so that a tenant's
// OTLP metrics displace neither its span metrics nor another tenant's data.
func (s *Store) fairSize(tenants []*tenantStore) (pointdb.Size, error) {
	var bytes, series []int64
	for _, t := range tenants {
		bytes = append(bytes, t.samples.sizeBytes())
		for _, table := range []*pointdb.Table{t.points, t.derived} {
			size, err := table.Size()
			if err != nil {
				return pointdb.Size{}, err
			}

			bytes, series = append(bytes, size.Bytes), append(series, size.Series)
		}
	}
	return pointdb.Size{
		Bytes:  fairshare.Level(s.opts.MaxBytes, bytes),
		Series: fairshare.Level(indexFactor*int64(s.limits.capacity), series),
	}, nil
}

func (s *Store) trim(t *tenantStore, now time.Time, limit pointdb.Size) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()

	idle := now.Add(-min(activePeriod, s.opts.Retention)).UnixMilli()
	t.streams.DeleteFunc(func(st *stream) bool {
		if st.lastWrite >= idle {
			return false
		}
		s.limits.release(st.owner.Value(), len(st.series))
		return true
	})

	cutoff := now.Add(-s.opts.Retention).UnixMilli()
	if err := errors.Join(t.points.Trim(cutoff, limit), t.derived.Trim(cutoff, limit)); err != nil {
		return err
	}
	if t.lastWrite < cutoff {
		return s.removeTenant(t)
	}
	t.samples.maxBytes.Store(limit.Bytes)
	if diskspace.CheckWritable(s.opts.Dir) != nil {
		return t.samples.trimIdle(now)
	}
	return errors.Join(t.samples.trimIdle(now), t.derived.Checkpoint(now.UnixMilli()))
}

// removeTenant deletes a tenant whose tables are empty. Its ledger and positions remain.
func (s *Store) removeTenant(t *tenantStore) error {
	if err := t.samples.remove(); err != nil {
		return err
	}
	s.mu.Lock()
	delete(s.tenants, t.name)
	s.mu.Unlock()
	return errors.Join(
		s.kv.DeleteRange(exemplarKey(t.name, 0), exemplarKey(t.name, maxExemplars), pebble.NoSync),
		s.deleteKeys(tenantKey(keyDescriptor, t.name)), s.deleteKeys(tenantKey(keyUpdates, t.name)),
		s.kv.Delete(tenantKey(keyTenant, t.name), pebble.NoSync),
	)
}
