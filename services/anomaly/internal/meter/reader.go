package meter

import (
	"cmp"
	"slices"

	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/eventtime/progress"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/otlp/metricdata"
	"github.com/triflow/triflow/pkg/seqmap"
	"github.com/triflow/triflow/services/anomaly/internal/histogram"
)

// reader holds the state for processing one request.
type reader struct {
	Result
	meter    *Meter
	tenant   string
	received int64
	streams  *seqmap.Map[Stream] // of the tenant
	changed  []*Stream

	source *metricdata.Resource
	scope  *metricdata.Scope
	metric *metricdata.Metric
	// Converted from the above on first use.
	resource *Resource
	sender   *progress.Sender
	identity Identity
}

func (r *reader) readResource(in *metricdata.Resource) {
	r.source, r.resource, r.sender = in, nil, nil
	for i := range in.Scopes {
		r.scope = &in.Scopes[i]
		for j := range r.scope.Metrics {
			r.readMetric(&r.scope.Metrics[j])
		}
	}
}

// readMetric adds the points of one metric in time order.
func (r *reader) readMetric(m *metricdata.Metric) {
	r.metric, r.identity = m, Identity{}
	points, nameReason := m.Points, checkName(m)
	for i := 1; i < len(points); i++ {
		if points[i].Time < points[i-1].Time {
			points = slices.Clone(points)
			slices.SortStableFunc(points, func(a, b metricdata.Point) int { return cmp.Compare(a.Time, b.Time) })
			break
		}
	}
	for i := range points {
		if !r.isValid(&points[i]) {
			r.Skipped[Invalid]++
		} else if nameReason != "" {
			r.Skipped[nameReason]++
		} else if reason := r.readPoint(&points[i]); reason != "" {
			r.Skipped[reason]++
		}
	}
}

func (r *reader) isValid(p *metricdata.Point) bool {
	at := int64(p.Time)
	return at > 0 && at <= r.received+int64(eventtime.MaxSkew) && (p.Number.IsSet || p.Distribution != nil || p.NoRecordedValue)
}

func (r *reader) readPoint(in *metricdata.Point) Reason {
	peerID := otlp.MixHash(r.metric.Hash, in.Hash)
	id := otlp.MixHash(otlp.MixHash(r.source.Hash, r.scope.Hash), peerID)
	s := r.streams.Get(id)
	if r.resource == nil {
		r.resolveResource(s)
	}
	r.sender.Observe(in.Time)
	if s == nil {
		if s = r.newStream(id, peerID, in.Attributes); s == nil {
			return SeriesLimit
		}
	}
	p := newPoint(in)
	if reason := s.insert(&p); reason != "" {
		return reason
	}
	r.Accepted++
	if s.changedFrom == 0 {
		s.changedFrom, r.changed = p.At, append(r.changed, s)
	}
	s.received, s.changedFrom = r.received, min(p.At, s.changedFrom)
	if p.NonFinite {
		return NotFinite
	}
	return ""
}

// resolveResource converts the current resource, or takes it from known, which is one of its streams
// or nil.
func (r *reader) resolveResource(known *Stream) {
	if known != nil && known.Resource.firstScope == r.source.FirstScope() {
		r.resource = known.Resource
	} else {
		r.resource = newResource(r.source)
	}
	r.sender = r.Progress.Sender(r.resource.Entities.GetServiceId(), r.resource.Entities.GetInstance())
}

// newStream adds a stream of the current metric. It returns nil if that exceeds the limit.
func (r *reader) newStream(id, peerID uint64, attributes otlp.Attributes) *Stream {
	if r.identity.Name == "" {
		r.identity = newIdentity(r.scope, r.metric)
	}
	s := &Stream{Identity: r.identity, ID: id, PeerID: peerID, Resource: r.resource, Series: r.identity.series(), capacity: r.meter.limits.Points}
	if !r.meter.admit(r.tenant, s) {
		r.Limited[r.resource.Entities.GetServiceId()] = true
		return nil
	}
	s.attributes, r.streams = packAttributes(attributes), r.meter.streams[r.tenant]
	return s
}

// newPoint converts a point, discarding a start that is after its time.
func newPoint(in *metricdata.Point) Point {
	p := Point{At: int64(in.Time), Gap: in.NoRecordedValue}
	if in.Start <= in.Time {
		p.Start = int64(in.Start)
	}
	switch {
	case p.Gap:
	case in.Distribution != nil:
		p.Distribution, p.NonFinite = newDistribution(in.Distribution), !finite(in.Distribution.Sum)
	default:
		p.Number, p.NonFinite = numberFromBits(in.Number.Bits, in.Number.IsInt), !finite(in.Number.Float())
	}
	return p
}

func newDistribution(in *metricdata.Distribution) *histogram.Distribution {
	d := histogram.Distribution{
		Count: in.Count, Sum: in.Sum, HasSum: in.HasSum,
		Explicit: histogram.Explicit{Bounds: in.Bounds, Counts: in.Counts},
		Exponential: histogram.Exponential{
			Scale: int(in.Scale), Zero: in.ZeroCount, ZeroThreshold: in.ZeroThreshold,
			Positive: histogram.Side{Offset: int(in.Positive.Offset), Counts: in.Positive.Counts},
			Negative: histogram.Side{Offset: int(in.Negative.Offset), Counts: in.Negative.Counts},
		},
	}.Normalize()
	return &d
}
