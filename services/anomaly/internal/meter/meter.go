package meter

import (
	"iter"
	"time"

	"github.com/triflow/triflow/pkg/eventtime/progress"
	"github.com/triflow/triflow/pkg/fairshare"
	"github.com/triflow/triflow/pkg/otlp/metricdata"
	"github.com/triflow/triflow/pkg/seqmap"
)

// Reason says why a point yields no sample.
type Reason string

// Reasons. Points that are NotFinite are recorded in their stream, and the others are ignored.
const (
	Duplicate    Reason = "duplicate"
	Invalid      Reason = "invalid" // no name, no value or an unusable timestamp
	Late         Reason = "late"
	NameTooLong  Reason = "name_too_long"
	NotFinite    Reason = "not_finite"
	ReservedName Reason = "reserved_name"
	SeriesLimit  Reason = "series_limit"
)

// Limits bounds a Meter.
type Limits struct {
	// Series is the number of streams, which is shared fairly.
	Series  int
	Points  int // per stream; at least 1
	Samples int // per series
}

// Meter tracks metric streams. It is not safe for concurrent use.
type Meter struct {
	limits  Limits
	pool    *fairshare.Pool
	streams map[string]*seqmap.Map[Stream] // by tenant and ID
	order   uint64
	changed []*Stream // reused by Read
}

// New returns an empty Meter.
func New(limits Limits) *Meter {
	return &Meter{
		limits: limits, pool: fairshare.New(limits.Series),
		streams: map[string]*seqmap.Map[Stream]{},
	}
}

// Result is the outcome of reading a request.
type Result struct {
	Accepted int
	Skipped  map[Reason]int
	// Limited holds the IDs of the services for which a stream exceeded the limit.
	Limited map[string]bool
	// Progress holds the times of the valid points.
	Progress *progress.Batch
}

// Read adds the points of req. In request order, it calls changed once for each stream with new
// points, with the time in Unix nanoseconds from which its samples changed. Samples over the limit
// are removed afterward.
func (m *Meter) Read(tenant string, req *metricdata.Request, received time.Time, changed func(s *Stream, from int64)) Result {
	r := reader{meter: m, tenant: tenant, received: received.UnixNano(), streams: m.streamsOf(tenant), changed: m.changed}
	r.Result = Result{Skipped: map[Reason]int{}, Limited: map[string]bool{}, Progress: progress.NewBatch(tenant, received)}
	for i := range req.Resources {
		r.readResource(&req.Resources[i])
	}
	for _, s := range r.changed {
		changed(s, s.changedFrom)
		s.changedFrom = 0
		for i := range s.Series {
			s.Series[i].trim(m.limits.Samples)
		}
	}
	clear(r.changed)
	m.changed = r.changed[:0]
	return r.Result
}

// Streams yields the streams of a tenant in creation order.
func (m *Meter) Streams(tenant string) iter.Seq[*Stream] { return m.streamsOf(tenant).Values }

func (m *Meter) streamsOf(tenant string) *seqmap.Map[Stream] {
	if streams := m.streams[tenant]; streams != nil {
		return streams
	}
	return new(seqmap.Map[Stream])
}

// NumSeries returns the number of streams of all tenants.
func (m *Meter) NumSeries() int { return m.pool.Used() }

// Expire removes the streams for which expired returns true.
func (m *Meter) Expire(expired func(*Stream) bool) {
	for tenant, streams := range m.streams {
		streams.DeleteFunc(func(s *Stream) bool {
			if !expired(s) {
				return false
			}
			m.pool.Release(owner(tenant, s), 1)
			return true
		})
		if streams.Len() == 0 {
			delete(m.streams, tenant)
		}
	}
}

// admit adds a new stream unless its owner has used its share of the limit.
func (m *Meter) admit(tenant string, s *Stream) bool {
	if !m.pool.Acquire(owner(tenant, s), 1) {
		return false
	}
	if m.streams[tenant] == nil {
		m.streams[tenant] = new(seqmap.Map[Stream])
	}
	s.implied.active = s.isGaugeLike() && m.limits.Samples > m.limits.Points
	m.order++
	s.Order = m.order
	m.streams[tenant].Add(s.ID, s)
	return true
}

func owner(tenant string, s *Stream) fairshare.Key {
	return fairshare.Key{Tenant: tenant, Service: s.Resource.Entities.GetServiceId(), Metric: s.Name}
}
