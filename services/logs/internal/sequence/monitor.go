package sequence

import (
	"context"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/logmining/successor"
	"github.com/triflow/triflow/services/logs/internal/logstore"
)

const (
	// settleTime is the processing time for which a sequence waits for reordered batches.
	settleTime = 4 * time.Second
	// idleTimeout ends the anomalies of a service that has stopped logging, and streamTTL drops
	// its baseline.
	idleTimeout, streamTTL = 15 * time.Minute, 7 * 24 * time.Hour
	severityWarn           = 13
)

// Store persists the state of a Monitor.
type Store interface {
	LoadSequenceState() ([]byte, error)
	SaveSequenceState(state []byte) error
}

// Deps holds the dependencies of a Monitor.
type Deps struct {
	Catalog  Catalog
	Store    Store
	Entities *entity.Cache
	Now      func() time.Time
	// Limited counts how often a memory limit is reached.
	Limited metric.Int64Counter
}

type streamKey struct {
	Service string
	Scope   Scope
}

// stream is the state of one service and scope. Its exported fields are checkpointed.
type stream struct {
	Detector *successor.Detector
	Arrival  int64 // processing time of the last record, in Unix nanoseconds
	buffer   successor.Buffer
}

type instanceKey struct{ service, instance string }

// Monitor detects missing successors in the logs of one tenant. It is safe for concurrent use,
// except that calls to Report must be serialized. It calls Catalog and Store under its lock.
type Monitor struct {
	deps Deps

	mu      sync.Mutex // guards the fields below
	streams map[streamKey]*stream
	clocks  map[instanceKey]*successor.Clock
	dirty   bool // the checkpoint is out of date
	synced  bool // the last report was delivered
	// Times of the last checkpoint, report of all active anomalies and change of sampling.
	saved, refreshed, resampled time.Time
}

// Observe adds committed batches.
func (m *Monitor) Observe(ctx context.Context, batches []logstore.Batch) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.deps.Now()
	for i := range batches {
		m.observe(ctx, &batches[i], now.UnixNano())
		m.limitBuffers(ctx, now)
	}
}

func (m *Monitor) observe(ctx context.Context, b *logstore.Batch, now int64) {
	var service string
	var clock *successor.Clock
	latest := b.Received.Add(eventtime.MaxSkew).UnixNano()
	for i := range b.Logs.Records {
		r := &b.Logs.Records[i]
		if i == 0 || r.Resource != b.Logs.Records[i-1].Resource {
			resource := m.deps.Entities.Resolve(&b.Logs.Groups, r.Resource)
			service, clock = resource.ServiceID, m.clock(ctx, instanceKey{resource.ServiceID, resource.Instance})
		}
		at := logstore.Timestamp(r, b.Received)
		if clock == nil || at > latest {
			continue
		}
		clock.Observe(at, now)
		for _, scope := range [...]Scope{Trace, Session} {
			if key := scope.key(b.Logs, r); len(key) > 0 {
				m.add(ctx, streamKey{service, scope}, key, successor.Record{
					Template: toTemplate(b.Templates[i]), Warning: logstore.SeverityRank(b.Logs, r) >= severityWarn,
					Time: at, Arrival: now, Clock: clock,
				})
			}
		}
	}
}

// clock returns nil if there are too many instances.
func (m *Monitor) clock(ctx context.Context, key instanceKey) *successor.Clock {
	c := m.clocks[key]
	if c == nil && !m.exceeds(ctx, "instances", len(m.clocks)+1, maxInstances) {
		c = new(successor.Clock)
		m.clocks[key] = c
	}
	return c
}

func (m *Monitor) add(ctx context.Context, key streamKey, id []byte, r successor.Record) {
	s := m.streams[key]
	if s == nil {
		if m.exceeds(ctx, "services", len(m.streams)+1, maxStreams) {
			return
		}
		s = &stream{Detector: successor.NewDetector()}
		m.streams[key] = s
	}
	s.Arrival = r.Arrival
	if late := s.buffer.Add(id, r); late {
		s.Detector.AddLate(string(id), r.Template)
	}
}

// evaluate tests the complete sequences whose records all arrived by settled.
func (m *Monitor) evaluate(ctx context.Context, settled time.Time, ts *templates) {
	for _, s := range m.streams {
		complete := s.buffer.Complete(settled.UnixNano(), ts.current)
		s.buffer.Forget(maxCompleted / len(m.streams))
		if len(complete) == 0 {
			continue
		}
		s.Detector.Merge(ts.current)
		pairs := 0
		for _, sequence := range complete {
			s.Detector.Add(sequence)
			if pairs += len(sequence.Steps) * len(sequence.Steps); pairs > maxPairs {
				m.limitBaselines(ctx)
				pairs = 0
			}
		}
		m.dirty = true
	}
	m.limitBaselines(ctx)
}

// Reset forgets all records. It does not retract reported anomalies.
func (m *Monitor) Reset() {
	m.mu.Lock()
	defer m.mu.Unlock()
	clear(m.streams)
	clear(m.clocks)
}
