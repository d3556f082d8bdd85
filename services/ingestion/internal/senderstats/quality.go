package senderstats

import (
	"cmp"
	"maps"
	"slices"
	"time"

	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
	"github.com/triflow/triflow/services/ingestion/internal/sequence"
)

// counters holds the cumulative counts of a sender.
type counters struct {
	batches, items, accepted uint64
	bytes                    uint64 // accepted bytes
	invalid, implausible     uint64 // items
	futureItems              uint64 // items with future timestamps
	sequenced                uint64 // batches with sequence numbers
	repeated, contradicted   uint64 // subsets of sequenced
	sequence.Findings
}

func (c *counters) add(u *counters) {
	c.batches += u.batches
	c.items += u.items
	c.accepted += u.accepted
	c.bytes += u.bytes
	c.invalid += u.invalid
	c.implausible += u.implausible
	c.futureItems += u.futureItems
	c.sequenced += u.sequenced
	c.repeated += u.repeated
	c.contradicted += u.contradicted
	c.Findings.Add(u.Findings)
}

// quality computes the known dimensions. delivery is the mean delivery delay.
func (c *counters) quality(lags *histogram, delivery ewma) *ingestionv1.Quality {
	q := &ingestionv1.Quality{}
	if share, known := c.Completeness(); known {
		q.Completeness = &share
	}

	q.Accuracy = complement(c.invalid+c.implausible, c.items)
	q.Consistency = complement(c.repeated+c.contradicted, c.sequenced)
	if median, known := lags.quantile(0.5); known && delivery.known {
		seconds := median.Seconds() + delivery.seconds
		q.TimelinessSeconds = &seconds
	}
	return q
}

// complement returns 1 − part/all, or nil if all is 0.
func complement(part, all uint64) *float64 {
	if all == 0 {
		return nil
	}

	share := 1 - float64(min(part, all))/float64(all)
	return &share
}

// ewma is an exponentially weighted moving average with α = 1/8.
type ewma struct {
	known   bool
	seconds float64
}

func (e *ewma) add(d time.Duration) {
	if s := d.Seconds(); e.known {
		e.seconds += (s - e.seconds) / 8
	} else {
		e.known, e.seconds = true, s
	}
}

// ServiceStats aggregates all senders of one service and signal.
type ServiceStats struct {
	Signal  handoffv1.Signal
	Tenant  string
	Service string // ID
	// The counters cover the senders still tracked. FutureItems counts items with future
	// timestamps, and Bytes the size of accepted resources.
	Batches, Items, Accepted, FutureItems, Bytes uint64
	// Lag is nil without recent items.
	Lag     *ingestionv1.Lag
	Quality *ingestionv1.Quality
}

type serviceKey struct {
	signal          handoffv1.Signal
	tenant, service string
}

// rowsPerLock limits how long aggregation blocks Record.
const rowsPerLock = 256

type sum struct {
	counters
	lags histogram
}

// ServiceStats returns the statistics of the senders that match the filters of q, sorted by signal
// and service. It takes a few microseconds per sender.
func (tr *Tracker) ServiceStats(now time.Time, q Query) []ServiceStats {
	tr.mu.Lock()
	rows := tr.services.rows()
	delivery := maps.Clone(tr.delivery)
	tr.mu.Unlock()

	var matching []*row
	for _, r := range rows {
		if q.matches(r) {
			matching = append(matching, r)
		}
	}

	sums := map[serviceKey]*sum{}
	for chunk := range slices.Chunk(matching, rowsPerLock) {
		tr.accumulate(sums, chunk, now)
	}

	keys := slices.SortedFunc(maps.Keys(sums), compareServiceKeys)
	all := make([]ServiceStats, len(keys))
	for i, k := range keys {
		s := sums[k]
		all[i] = ServiceStats{
			Signal: k.signal, Tenant: k.tenant, Service: k.service,
			Batches: s.batches, Items: s.items, Accepted: s.accepted, FutureItems: s.futureItems, Bytes: s.bytes,
			Lag: s.lags.proto(), Quality: s.quality(&s.lags, delivery[k.signal]),
		}
	}
	return all
}

// compareServiceKeys orders keys by signal, then by service and then by tenant.
func compareServiceKeys(a, b serviceKey) int {
	if c := cmp.Compare(a.signal, b.signal); c != 0 {
		return c
	}
	if c := cmp.Compare(a.service, b.service); c != 0 {
		return c
	}
	return cmp.Compare(a.tenant, b.tenant)
}

func (tr *Tracker) accumulate(sums map[serviceKey]*sum, rows []*row, now time.Time) {
	tr.mu.Lock()
	defer tr.mu.Unlock()

	for _, r := range rows {
		k := serviceKey{r.signal, r.tenant, r.service}
		s := sums[k]
		if s == nil {
			s = &sum{}
			sums[k] = s
		}
		s.add(&r.counters)
		r.lags.mergeInto(&s.lags, now)
	}
}
