package metricstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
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
	// minTableRetention is the age below which the Pebble tables keep points regardless of their size.
	// A restart rebuilds the detectors of span metrics from the last 70 minutes.
	minTableRetention = 2 * time.Hour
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
	limit, err := s.fairLimits(tenants, now)
	if err != nil {
		return err
	}

	var deleted []pebble.KeyRange

	for _, t := range tenants {
		keys, trimErr := s.trimTables(t, now, limit.Size)
		deleted = append(deleted, keys...)

		if trimErr == nil {
			trimErr = s.trim(t, now, limit)
		}

		err = errors.Join(err, trimErr)
		if ctx.Err() == nil && diskspace.CheckWritable(s.opts.Dir) == nil {
			err = errors.Join(err, t.samples.compact(ctx))
		}
	}

	if limit.isDiskLow {
		err = errors.Join(err, s.reclaim(ctx, deleted))
	}
	return err
}

// reclaim frees the space of deleted keys at once. Pebble may otherwise keep it for long, and the disk
// budget would ask for further deletions.
func (s *Store) reclaim(ctx context.Context, deleted []pebble.KeyRange) error {
	// On a full disk, a compaction waits for the space that the next maintenance may free.
	ctx, cancel := context.WithTimeout(ctx, maintenanceInterval)
	defer cancel()

	for _, keys := range deleted {
		if err := s.kv.Compact(ctx, keys.Start, keys.End, false); err != nil {
			return fmt.Errorf("compact deleted points: %w", err)
		}
	}
	return nil
}

// sizeLimits applies to each TSDB and table.
type sizeLimits struct {
	pointdb.Size
	// isDiskLow is set if the disk budget is the reason for Bytes.
	isDiskLow bool
}

// fairLimits reports the contents of the store to the disk budget, and returns the limit for each TSDB
// and table. They count separately, so that a tenant's OTLP metrics displace neither its span metrics
// nor another tenant's data.
func (s *Store) fairLimits(tenants []*tenantStore, now time.Time) (sizeLimits, error) {
	var (
		parts  []diskspace.Contents
		series []fairshare.Claim
	)

	for _, t := range tenants {
		parts = append(parts, t.samples.contents(now))

		for _, table := range []*pointdb.Table{t.points, t.derived} {
			contents, err := table.Contents(now.Add(-minTableRetention).UnixMilli())
			if err != nil {
				return sizeLimits{}, err
			}

			parts = append(parts, contents)
			series = append(series, fairshare.Claim{Used: table.Len()})
		}

		_, summaries, err := s.summaryPartitions(t, now)
		if err != nil {
			return sizeLimits{}, err
		}

		parts = append(parts, summaries)
	}

	// A part whose recent data exceeds its share displaces the old data of others only on a low disk.
	var sizeClaims, diskClaims []fairshare.Claim
	for _, part := range parts {
		sizeClaims = append(sizeClaims, fairshare.Claim{Used: part.Bytes})
		diskClaims = append(diskClaims, fairshare.Claim{Used: part.Bytes, Min: part.MinBytes})
	}

	sizeLevel := fairshare.Level(s.opts.MaxBytes, sizeClaims)
	diskLevel := fairshare.Level(s.opts.Disk.Report(diskspace.Sum(parts)), diskClaims)
	seriesLevel := fairshare.Level(indexFactor*int64(s.limits.capacity), series)

	return sizeLimits{
		Size:      pointdb.Size{Bytes: min(sizeLevel, diskLevel), Series: seriesLevel},
		isDiskLow: diskLevel < sizeLevel,
	}, nil
}

// trimTables applies retention to the Pebble tables of a tenant, and returns the deleted keys.
func (s *Store) trimTables(t *tenantStore, now time.Time, limit pointdb.Size) ([]pebble.KeyRange, error) {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()

	cutoff := now.Add(-s.opts.Retention).UnixMilli()
	recent := now.Add(-minTableRetention).UnixMilli()

	points, errPoints := t.points.Trim(cutoff, recent, limit)
	derived, errDerived := t.derived.Trim(cutoff, recent, limit)
	summaries, errSummaries := s.trimSummaries(t, now, limit)

	return slices.Concat(points, derived, summaries), errors.Join(errPoints, errDerived, errSummaries)
}

// trim expires the idle streams of a tenant and applies retention to its TSDB. It follows trimTables.
func (s *Store) trim(t *tenantStore, now time.Time, limit sizeLimits) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()

	s.expireActive(t, now.Add(-min(activePeriod, s.opts.Retention)).UnixMilli())

	if t.lastWrite < now.Add(-s.opts.Retention).UnixMilli() {
		return s.removeTenant(t)
	}

	t.samples.setMaxBytes(limit.Bytes)
	if limit.isDiskLow {
		if err := t.samples.deleteExpiredBlocks(); err != nil {
			return err
		}
	}

	if diskspace.CheckWritable(s.opts.Dir) != nil {
		return t.samples.trimIdle(now)
	}
	return errors.Join(t.samples.trimIdle(now), t.derived.Checkpoint(now.UnixMilli()))
}

// expireActive releases the capacity of the series that were last written before a wall time in Unix
// milliseconds. The caller holds writeMu.
func (s *Store) expireActive(t *tenantStore, before int64) {
	t.streams.DeleteFunc(func(st *stream) bool {
		if st.lastWrite >= before {
			return false
		}
		s.limits.release(st.owner.Value(), int(st.cost))
		return true
	})

	for id, a := range t.activeDerived {
		if a.lastWrite < before {
			s.limits.release(a.owner.Value(), 1)
			delete(t.activeDerived, id)
		}
	}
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
