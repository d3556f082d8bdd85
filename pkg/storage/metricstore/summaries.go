package metricstore

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2"

	"github.com/triflow/triflow/pkg/storage/codec"
	"github.com/triflow/triflow/pkg/storage/diskspace"
	"github.com/triflow/triflow/pkg/storage/metricstore/internal/pointdb"
	"github.com/triflow/triflow/pkg/summary"
	"github.com/triflow/triflow/pkg/tenant"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
)

// summaryPartition describes the stored blocks of one partition, which is the unit of deletion.
type summaryPartition struct {
	number    int64
	lastWrite int64 // wall time in Unix ms
	sizeBytes int64
}

// numberedKey returns a key whose suffix consists of big-endian numbers.
func numberedKey(kind byte, tenant string, numbers ...int64) []byte {
	key := tenantKey(kind, tenant)
	for _, n := range numbers {
		key = binary.BigEndian.AppendUint64(key, uint64(n))
	}

	return key
}

func parseSummaryPartition(number int64, value []byte) summaryPartition {
	r := codec.Reader{Buf: value}
	return summaryPartition{number: number, lastWrite: r.Varint(), sizeBytes: r.Varint()}
}

// SummaryWriter returns the number by which ScanSummaries identifies the sender of a request.
func SummaryWriter(in *anomalyv1.AddIncrementsRequest) uint64 {
	return xxhash.Sum64String(in.GetSource())
}

// addSummaries stores the blocks of a request without decoding them.
func (x *transaction) addSummaries(in *anomalyv1.AddIncrementsRequest) {
	if in.GetDeleteSummaries() {
		for _, keys := range summaryRanges(x.tenant.name) {
			x.check(x.batch.DeleteRange(keys.Start, keys.End, nil))
		}
	}

	writer := int64(SummaryWriter(in))
	addedBytes := map[int64]int64{}

	for i, b := range in.GetSummaries() {
		if b.GetPartition() < 0 {
			continue
		}

		key := numberedKey(keySummary, x.tenant.name, b.GetPartition(), b.GetWindow(), writer, int64(in.GetSequence()), int64(i))
		x.check(x.batch.Set(key, b.GetData(), nil))
		addedBytes[b.GetPartition()] += int64(len(key) + len(b.GetData()))
	}

	for number, sizeBytes := range addedBytes {
		key := numberedKey(keySummaryPartition, x.tenant.name, number)

		switch value, closer, err := x.store.kv.Get(key); {
		case err == nil:
			sizeBytes += parseSummaryPartition(number, value).sizeBytes
			x.check(closer.Close())
		case !errors.Is(err, pebble.ErrNotFound):
			x.check(err)
		}

		x.check(x.batch.Set(key, binary.AppendVarint(binary.AppendVarint(nil, x.now), sizeBytes), nil))
	}
}

// ScanSummaries visits the blocks of the windows in ranges, and the keys of their partitions, in the order
// that summary.Merger needs. A block is valid only during the call. It stops at the first error of visit.
func (s *Store) ScanSummaries(ctx context.Context, ranges summary.Ranges, visit func(writer uint64, b summary.Block) error) error {
	if err := s.enter(); err != nil {
		return err
	}
	defer s.calls.Done()

	// One iterator sees no rows without their keys.
	it, err := s.kv.NewIter(nil)
	if err != nil {
		return err
	}

	scanner := summaryScanner{it: it, tenant: tenant.FromContext(ctx), visit: visit}

	return errors.Join(scanner.scanRanges(ctx, ranges), it.Close())
}

type summaryScanner struct {
	it     *pebble.Iterator
	tenant string
	visit  func(writer uint64, b summary.Block) error
}

func (s *summaryScanner) scanRanges(ctx context.Context, ranges summary.Ranges) error {
	current := int64(-1)

	for _, r := range ranges {
		for partition := summary.PartitionOf(r.Start + 1); partition <= summary.PartitionOf(r.End); partition++ {
			if partition != current {
				if err := s.scanWindows(ctx, partition, 0, 0); err != nil {
					return err
				}
			}

			current = partition
			if err := s.scanWindows(ctx, partition, r.Start+1, r.End); err != nil {
				return err
			}
		}
	}

	return nil
}

func (s *summaryScanner) scanWindows(ctx context.Context, partition, first, last int64) error {
	prefix := numberedKey(keySummary, s.tenant, partition)
	s.it.SetBounds(numberedKey(keySummary, s.tenant, partition, first), numberedKey(keySummary, s.tenant, partition, last+1))

	for s.it.First(); s.it.Valid() && ctx.Err() == nil; s.it.Next() {
		suffix := s.it.Key()[len(prefix):]
		b := summary.Block{Tenant: s.tenant, Partition: partition, Window: int64(binary.BigEndian.Uint64(suffix)), Data: s.it.Value()}
		b.Sequence = binary.BigEndian.Uint64(suffix[16:])

		if err := s.visit(binary.BigEndian.Uint64(suffix[8:]), b); err != nil {
			return err
		}
	}

	return errors.Join(s.it.Error(), ctx.Err())
}

// summaryPartitions returns the partitions of a tenant, least recently written first, and their size.
func (s *Store) summaryPartitions(t *tenantStore, now time.Time) (all []summaryPartition, contents diskspace.Contents, err error) {
	err = s.scanKeys(tenantKey(keySummaryPartition, t.name), func(suffix, value []byte) error {
		all = append(all, parseSummaryPartition(int64(binary.BigEndian.Uint64(suffix)), value))
		return nil
	})
	if err != nil || len(all) == 0 {
		return nil, contents, err
	}

	slices.SortStableFunc(all, func(a, b summaryPartition) int { return cmp.Compare(a.lastWrite, b.lastWrite) })
	contents.Oldest = time.UnixMilli(all[0].lastWrite)

	for _, p := range all {
		contents.Bytes += p.sizeBytes
		if p.isRecent(now) {
			contents.MinBytes += p.sizeBytes
		}
	}

	return all, contents, nil
}

// isRecent reports whether the partition is kept regardless of its size, as the baseline of a new incident.
func (p summaryPartition) isRecent(now time.Time) bool {
	const minRetention = 30 * time.Minute
	return p.lastWrite >= now.Add(-minRetention).UnixMilli()
}

// trimSummaries applies retention to the summaries of a tenant, and returns the deleted keys. The caller
// holds writeMu.
func (s *Store) trimSummaries(t *tenantStore, now time.Time, limit pointdb.Size) (deleted []pebble.KeyRange, err error) {
	partitions, contents, err := s.summaryPartitions(t, now)
	if err != nil {
		return nil, err
	}

	for _, p := range partitions {
		isExpired := p.lastWrite < now.Add(-s.opts.Retention).UnixMilli()
		exceedsBytes := contents.Bytes > limit.Bytes && !p.isRecent(now)
		if !isExpired && !exceedsBytes {
			break
		}

		keys := pebble.KeyRange{Start: numberedKey(keySummary, t.name, p.number), End: numberedKey(keySummary, t.name, p.number+1)}
		if err := s.kv.DeleteRange(keys.Start, keys.End, pebble.NoSync); err != nil {
			return deleted, err
		}
		if err := s.kv.Delete(numberedKey(keySummaryPartition, t.name, p.number), pebble.NoSync); err != nil {
			return deleted, err
		}

		contents.Bytes -= p.sizeBytes
		deleted = append(deleted, keys)
	}

	return deleted, nil
}
