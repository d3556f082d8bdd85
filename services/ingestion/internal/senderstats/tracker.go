package senderstats

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/otlp"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	"github.com/triflow/triflow/services/ingestion/internal/fault"
	"github.com/triflow/triflow/services/ingestion/internal/sequence"
)

// Limits bounds the memory of a Tracker. All values must be at least 1.
type Limits struct {
	// Rows is the maximum number of senders. Each takes about 2.5 KiB.
	Rows int
	// Unidentified is the maximum number of senders of unparsed requests.
	Unidentified int
	// Streams is the maximum number of sequence-numbered streams.
	Streams int
	// Sequence configures gap detection in those streams.
	Sequence sequence.Limits
}

// DefaultLimits returns limits that allow about 13 MiB of rows.
func DefaultLimits() Limits {
	return Limits{Rows: 5000, Unidentified: 500, Streams: 10_000, Sequence: sequence.DefaultLimits()}
}

// Batch describes a parsed export request.
type Batch struct {
	Tenant string
	// Address is the client's host. Credential is a fingerprint that is safe to display.
	Address, Credential string
	// Request must have been scanned. It is not retained.
	Request *otlp.Request
	// Rejected is the reason if the entire request was rejected. Lag and sequence numbers are then
	// ignored, because the client may retry.
	Rejected string
	// Item renders a rejected item as OTLP/JSON. It is optional and only called during Record.
	Item func(otlp.Rejection) string
}

// Tracker collects statistics per sender. Create one with NewTracker.
type Tracker struct {
	mu           sync.Mutex // guards the fields below
	services     lru
	unidentified lru
	streams      *sequence.Set[streamKey, *row]
	delivery     map[handoffv1.Signal]ewma
	snapshots    snapshots
	batches      uint64
	key          []byte      // scratch space for lookups
	resources    otlp.Groups // scratch space for Record
	entities     entity.Cache
}

// streamKey identifies a stream. It omits the address, which may change.
type streamKey struct {
	tenant, service string
	stream          [streamIDLen]byte
}

// streamIDLen is the number of hex digits in a stream ID.
const streamIDLen = 16

// NewTracker returns an empty Tracker.
func NewTracker(limits Limits) *Tracker {
	return &Tracker{
		services: newLRU(limits.Rows), unidentified: newLRU(limits.Unidentified),
		streams: sequence.NewSet[streamKey, *row](limits.Sequence, limits.Streams), delivery: map[handoffv1.Signal]ewma{},
	}
}

// Record adds a batch and returns the faults it reveals: invalid items, future timestamps, and
// sequence gaps, duplicates and reordering.
func (t *Tracker) Record(now time.Time, batch Batch) []fault.Finding {
	var found []fault.Finding
	sources := batch.Request.Sources()
	rejections := explain(&batch)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.batches++
	batch.Request.Resources(&t.resources)

	for i := range sources {
		s := &sources[i]
		if s.Items == 0 {
			continue
		}

		r := t.row(now, &batch, s, t.entities.Resolve(&t.resources, int32(i)).Service)
		r.countBatch(t.batches)
		r.items += uint64(s.Items)
		r.invalid += uint64(s.Rejected)
		r.implausible += uint64(s.InvalidTimes)
		for _, f := range rejections[i] {
			found = append(found, r.recordRejection(now, f))
		}
		if batch.Rejected != "" {
			r.countRejected(batch.Rejected, s.Items-s.Rejected)
			continue
		}

		r.accepted += uint64(s.Items - s.Rejected)
		r.bytes += uint64(s.Bytes)
		if n := r.recordLag(now, s); n > 0 {
			found = append(found, r.finding(fault.Clock, n, fmt.Sprintf("%d items have timestamps up to %v in the future", n, time.Duration(s.Latest-uint64(now.UnixNano())))))
		}

		for _, mark := range s.Sequences {
			found = t.checkSequence(found, now, r, mark)
		}
	}

	t.resources.Bytes = nil
	return found
}

// row finds or creates the row of a source and marks it as most recent.
func (t *Tracker) row(now time.Time, batch *Batch, s *otlp.Source, service entity.Service) *row {
	t.key = appendKey(t.key[:0], batch, s, service)
	if r := t.services.find(now, t.key); r != nil {
		return r
	}
	return t.services.put(newRow(string(t.key), now, batch, s, service))
}

// checkSequence appends the findings for one sequence marker. Malformed stream IDs are ignored.
func (t *Tracker) checkSequence(found []fault.Finding, now time.Time, r *row, mark otlp.Sequence) []fault.Finding {
	if len(mark.Stream) != streamIDLen {
		return found
	}

	k := streamKey{tenant: r.tenant, service: r.streamName, stream: [streamIDLen]byte(mark.Stream)}
	f := t.streams.Observe(now, k, r, mark.First, mark.Count)
	r.sequenced++
	if f.IsDuplicate() {
		r.repeated++
	}
	r.Findings.Add(f)
	return r.findings(found, k, f)
}

// Expire returns the gaps that have timed out. Call it at least every few seconds.
func (t *Tracker) Expire(now time.Time) []fault.Finding {
	t.mu.Lock()
	defer t.mu.Unlock()
	var found []fault.Finding
	for _, expired := range t.streams.Expire(now) {
		expired.Owner.Findings.Add(expired.Findings)
		found = expired.Owner.findings(found, expired.Key, expired.Findings)
	}
	return found
}

// RecordContradiction counts a batch for which instances signed different contents. Unknown streams
// are ignored.
func (t *Tracker) RecordContradiction(tenant, service, stream string) {
	if len(stream) != streamIDLen {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if r, tracked := t.streams.Owner(streamKey{tenant, service, [streamIDLen]byte([]byte(stream))}); tracked {
		r.contradicted++
	}
}

// RecordDelivery records the delay from arrival to acknowledgment by the consuming service.
func (t *Tracker) RecordDelivery(signal handoffv1.Signal, delay time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()

	m := t.delivery[signal]
	m.add(delay)
	t.delivery[signal] = m
}

// Evicted returns the number of a tenant's rows evicted so far.
func (t *Tracker) Evicted(tenant string) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.services.tenants[tenant].evicted + t.unidentified.tenants[tenant].evicted
}

// DeleteSamples discards the samples of a tenant's rejected items of one signal.
func (t *Tracker) DeleteSamples(tenant string, signal handoffv1.Signal) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.entities.Clear()
	// Snapshots can hold rows that were evicted since.
	for _, r := range append(slices.Concat(t.snapshots.lists[:]...), t.recentRows()...) {
		if r.tenant == tenant && r.signal == signal {
			r.sample = nil
		}
	}
}

// Streams returns the cumulative findings of all streams.
func (t *Tracker) Streams() sequence.Totals {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.streams.Totals()
}
