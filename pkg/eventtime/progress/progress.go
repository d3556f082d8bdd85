// Package progress tracks how far each sender has advanced in event time and which batches are
// still being processed. The anomaly service derives watermarks from the resulting reports.
//
// A consumer records the timestamps of each batch in a Batch, passes it to Tracker.Accept, and
// calls Tracker.Release once everything derived from it is stored.
package progress

import (
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/eventtime"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
)

const (
	// Beyond maxInstances senders of a tenant, the new instances of a service are tracked as one.
	// Beyond maxSenders, new services are not tracked and follow the watermark of their tenant.
	maxInstances, maxSenders = 5000, 10_000
	// idleTimeout is how long a sender without new data is reported.
	idleTimeout = 10 * time.Minute
)

type senderKey struct{ serviceID, instance string }

// Batch collects the event times of one export request. It is not safe for concurrent use and must
// not be modified after Accept.
type Batch struct {
	tenant   string
	received int64
	senders  map[senderKey]*Sender
}

// NewBatch returns an empty batch that ingestion received at the given time.
func NewBatch(tenant string, received time.Time) *Batch {
	return &Batch{tenant: tenant, received: received.UnixNano(), senders: map[senderKey]*Sender{}}
}

// Sender returns the recorder for one service instance. Call it once per resource.
func (b *Batch) Sender(serviceID, instance string) *Sender {
	key := senderKey{serviceID, instance}
	s := b.senders[key]
	if s == nil {
		s = &Sender{received: b.received}
		b.senders[key] = s
	}
	return s
}

// Sender records the event times of one service instance within a batch.
type Sender struct {
	received int64
	windows  recentWindows
}

// Observe records an event time in Unix nanoseconds. It ignores zero and times more than
// eventtime.MaxSkew ahead of the receive time.
func (s *Sender) Observe(unixNano uint64) {
	if unixNano == 0 || unixNano > uint64(s.received+int64(eventtime.MaxSkew)) {
		return
	}
	s.windows.add(event{int64(unixNano), s.received})
}

type senderState struct {
	windows  recentWindows
	received int64 // of the last batch
	changed  bool  // since the last report
	// reported is the sender's part of the last report. Most senders of a large system are unchanged in the next one.
	reported *anomalyv1.SenderProgress
}

// Tracker holds the progress of one consumer. The zero value is ready to use and safe for
// concurrent use.
type Tracker struct {
	mu       sync.Mutex // guards the fields below
	tenants  map[string]map[senderKey]*senderState
	pending  map[*Batch]struct{}
	received int64
}

// Accept records a batch, which is pending until Release.
func (t *Tracker) Accept(b *Batch) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.pending == nil {
		t.tenants, t.pending = map[string]map[senderKey]*senderState{}, map[*Batch]struct{}{}
	}

	t.pending[b] = struct{}{}
	t.received = max(t.received, b.received)
	for key, s := range b.senders {
		if len(s.windows) == 0 {
			continue
		}

		state := t.state(b.tenant, key)
		if state == nil {
			continue
		}

		state.received = max(state.received, b.received)
		state.changed = true
		for _, e := range s.windows {
			state.windows.add(e)
		}
	}
}

func (t *Tracker) state(tenant string, key senderKey) *senderState {
	senders := t.tenants[tenant]
	if senders == nil {
		senders = map[senderKey]*senderState{}
		t.tenants[tenant] = senders
	}
	if senders[key] == nil && len(senders) >= maxInstances {
		key.instance = ""
	}
	if senders[key] == nil && len(senders) < maxSenders {
		senders[key] = &senderState{}
	}
	return senders[key]
}

// Release records that all increments of the batches are stored. It is idempotent.
func (t *Tracker) Release(batches ...*Batch) {
	t.mu.Lock()
	defer t.mu.Unlock()

	for _, b := range batches {
		delete(t.pending, b)
	}
}

// Forget removes the senders of a tenant. A later batch adds its senders again.
func (t *Tracker) Forget(tenant string) {
	t.mu.Lock()
	defer t.mu.Unlock()

	delete(t.tenants, tenant)
}

// Report returns the current progress and removes idle senders. The caller must not modify the senders of the result.
func (t *Tracker) Report(source string, signal handoffv1.Signal) *anomalyv1.ReportProgressRequest {
	return t.report(source, signal, func(*senderState) bool { return true })
}

// ReportChanges is like Report, but omits the senders without data since the last report. It is for
// a receiver that gets every report and does not restart separately.
func (t *Tracker) ReportChanges(source string, signal handoffv1.Signal) *anomalyv1.ReportProgressRequest {
	return t.report(source, signal, func(s *senderState) bool { return s.changed })
}

func (t *Tracker) report(source string, signal handoffv1.Signal, include func(*senderState) bool) *anomalyv1.ReportProgressRequest {
	t.mu.Lock()
	defer t.mu.Unlock()
	var oldest int64
	for b := range t.pending {
		if oldest == 0 || b.received < oldest {
			oldest = b.received
		}
	}

	out := &anomalyv1.ReportProgressRequest{
		Source: source, Signal: signal, PendingReceiveTime: timestamp(oldest), LastReceiveTime: timestamp(t.received),
	}

	for tenant, senders := range t.tenants {
		for key, s := range senders {
			if s.changed {
				latest, confirmed := s.windows.latest()
				s.reported = &anomalyv1.SenderProgress{
					Tenant: tenant, ServiceId: key.serviceID, Instance: key.instance, Tentative: !confirmed,
					LatestTime: timestamp(latest.at), ReceiveTime: timestamp(latest.received),
				}
			}
			if include(s) {
				out.Senders = append(out.Senders, s.reported)
			}

			s.changed = false
			if t.received-s.received > int64(idleTimeout) {
				delete(senders, key)
			}
		}

		if len(senders) == 0 {
			delete(t.tenants, tenant)
		}
	}

	return out
}

func timestamp(unixNano int64) *timestamppb.Timestamp {
	if unixNano == 0 {
		return nil
	}
	return timestamppb.New(time.Unix(0, unixNano))
}
