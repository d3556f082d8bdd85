package metricstore

import (
	"context"
	"errors"
	"unique"

	"github.com/cockroachdb/pebble/v2"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"

	"github.com/triflow/triflow/internal/fairshare"
	"github.com/triflow/triflow/pkg/storage/diskspace"
	"github.com/triflow/triflow/pkg/storage/metricstore/internal/pointdb"
	"github.com/triflow/triflow/pkg/storage/metricstore/internal/translate"
	"github.com/triflow/triflow/pkg/tenant"
)

// stream is an active OTLP stream or derived series.
type stream struct {
	owner      unique.Handle[owner]
	series     []streamSeries
	cost       int               // capacity that the stream uses; see seriesCost
	lastWrite  int64             // wall time in Unix ms
	target     *translate.Target // nil for most streams
	conversion *conversion       // nil until a point is reported in Written
	progress
}

type streamSeries struct {
	labels labels.Labels
	ref    storage.SeriesRef
}

// delivery identifies a request that may be delivered more than once.
type delivery struct {
	kind     byte // keyPosition or keySequence
	sender   string
	position uint64
}

// transaction commits the rows of a request together with its position and the ledger.
type transaction struct {
	store     *Store
	tenant    *tenantStore // nil if the tenant exceeds maxTenants
	batch     *pebble.Batch
	rows      *pointdb.Txn   // nil if there are none
	otherRows []*pointdb.Txn // of other tables, committed with rows
	ledger    Ledger
	updates   UpdateLogs // nil if unchanged
	revision  uint64     // of updates
	now       int64      // wall time in Unix ms
	err       error      // the first failure, which prevents the commit
}

// update runs apply in a transaction, unless d has already been applied. It does not sync.
func (s *Store) update(ctx context.Context, d delivery, apply func(*transaction)) (err error) {
	if err := s.enter(); err != nil {
		return err
	}
	defer s.calls.Done()
	if err := diskspace.CheckWritable(s.opts.Dir); err != nil {
		return err
	}
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	if err := ctx.Err(); err != nil {
		return err
	}

	name := tenant.FromContext(ctx)
	x := &transaction{store: s, batch: s.kv.NewIndexedBatch(), now: s.writeTime(ctx).UnixMilli()}
	defer x.batch.Close()
	if !x.advance(name, d) {
		return x.err
	}
	if x.ledger, err = s.readLedger(name); err != nil {
		return err
	}
	if x.tenant, err = s.tenantForWrite(name); err != nil {
		return err
	}
	if x.tenant != nil {
		if err := x.tenant.derived.Checkpoint(x.now); err != nil {
			return err
		}
	}
	apply(x)
	if err = x.commit(name); err == nil {
		x.publishUpdates()
	} else if x.tenant != nil {
		x.tenant.resetStreams()
	}
	return err
}

func (x *transaction) commit(tenant string) error {
	if x.tenant != nil {
		x.tenant.lastWrite = x.now
		x.check(x.tenant.save(x.batch))
	}
	if err := errors.Join(x.err, setJSON(x.batch, tenantKey(keyLedger, tenant), x.ledger)); err != nil {
		return err
	}
	if x.rows != nil {
		return x.rows.Commit(x.now, x.otherRows...)
	}
	return x.batch.Commit(pebble.NoSync)
}

// check records err and reports whether it is nil.
func (x *transaction) check(err error) bool {
	if x.err == nil {
		x.err = err
	}
	return err == nil
}

// advance records the position of d and reports whether it is new.
func (x *transaction) advance(tenant string, d delivery) bool {
	if d.sender == "" {
		return true
	}

	var last uint64
	key := append(tenantKey(d.kind, tenant), d.sender...)
	found, err := x.store.getJSON(key, &last)
	if !x.check(err) {
		return false
	}

	if found && d.position <= last {
		return false
	}
	return x.check(setJSON(x.batch, key, d.position))
}

// activeStream returns a stream and renews it, or nil if it is not active.
func (x *transaction) activeStream(id uint64) *stream {
	st := x.tenant.streams.Get(id)
	if st != nil {
		st.lastWrite = x.now
	}
	return st
}

// admit activates a stream of n series, whose labels the caller sets. It returns nil if the series
// limit has no room for its cost.
func (x *transaction) admit(id uint64, c class, service, metric string, n, cost int) *stream {
	o := owner{fairshare.Key{Tenant: x.tenant.name, Service: service, Metric: metric}, c}
	if !x.store.limits.acquire(o, cost) {
		return nil
	}

	st := &stream{owner: unique.Make(o), series: make([]streamSeries, n), cost: cost, lastWrite: x.now}
	x.tenant.streams.Add(id, st)
	return st
}

// hasRoomFor reports whether admitMetric would admit n series with short labels.
func (x *transaction) hasRoomFor(service, metric string, n int) bool {
	key := fairshare.Key{Tenant: x.tenant.name, Service: service, Metric: metric}
	if x.store.limits.hasRoom(owner{key, classMetrics}, n) {
		return true
	}
	return isEssential(metric) && x.store.limits.hasRoom(owner{key, classReserve}, n)
}

// admitMetric is like admit for an OTLP stream with the given series. An essential one can also use the reserve.
func (x *transaction) admitMetric(id uint64, service, metric string, series []labels.Labels) *stream {
	cost := x.store.seriesCost(series)

	st := x.admit(id, classMetrics, service, metric, len(series), cost)
	if st == nil && isEssential(metric) {
		st = x.admit(id, classReserve, service, metric, len(series), cost)
	}
	if st == nil {
		return nil
	}

	for i, ls := range series {
		st.series[i].labels = ls
	}
	return st
}
