package metricstore

import (
	"context"
	"errors"
	"slices"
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

// activity is the state of a derived series or an OTLP stream that counts toward the limits.
type activity struct {
	owner     unique.Handle[owner]
	lastWrite int64 // wall time in Unix ms
}

// stream is an active OTLP stream. Most have one series, and then need no other allocation.
type stream struct {
	activity
	progress
	series []streamSeries
	single [1]streamSeries   // backs series if it has one element
	target *translate.Target // nil for most streams
	cost   int32             // capacity that the stream uses; see seriesCost

	// conversion is set when a point is first reported in Written.
	hasConversion bool
	conversion    conversion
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

// admit reserves capacity. It returns false if the series limit has no room for the cost.
func (x *transaction) admit(c class, service, metric string, cost int) (activity, bool) {
	o := owner{fairshare.Key{Tenant: x.tenant.name, Service: service, Metric: metric}, c}
	if !x.store.limits.acquire(o, cost) {
		return activity{}, false
	}

	return activity{owner: unique.Make(o), lastWrite: x.now}, true
}

// renewDerived renews a derived series, and reports whether it is active.
func (x *transaction) renewDerived(id uint64) bool {
	a, isActive := x.tenant.activeDerived[id]
	if isActive {
		a.lastWrite = x.now
		x.tenant.activeDerived[id] = a
	}

	return isActive
}

// activateDerived activates a derived series, and reports whether the series limit had room for it.
func (x *transaction) activateDerived(id uint64, c class, service, metric string) bool {
	a, isAdmitted := x.admit(c, service, metric, 1)
	if isAdmitted {
		x.tenant.activeDerived[id] = a
	}

	return isAdmitted
}

// hasRoomFor reports whether admitMetric would admit n series with short labels.
func (x *transaction) hasRoomFor(service, metric string, n int) bool {
	key := fairshare.Key{Tenant: x.tenant.name, Service: service, Metric: metric}
	if x.store.limits.hasRoom(owner{key, classMetrics}, n) {
		return true
	}
	return isEssential(metric) && x.store.limits.hasRoom(owner{key, classReserve}, n)
}

// admitMetric activates an OTLP stream with the given series. It returns nil if the series limit has no room for
// it. An essential stream can also use the reserve.
func (x *transaction) admitMetric(id uint64, service, metric string, series []labels.Labels) *stream {
	cost := x.store.seriesCost(series)

	a, isAdmitted := x.admit(classMetrics, service, metric, cost)
	if !isAdmitted && isEssential(metric) {
		a, isAdmitted = x.admit(classReserve, service, metric, cost)
	}
	if !isAdmitted {
		return nil
	}

	st := &stream{activity: a, cost: int32(cost)}
	st.series = slices.Grow(st.single[:0], len(series))

	for _, ls := range series {
		st.series = append(st.series, streamSeries{labels: ls})
	}

	x.tenant.streams.Add(id, st)

	return st
}
