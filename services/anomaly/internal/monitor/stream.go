package monitor

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/triflow/triflow/internal/seqmap"
	"github.com/triflow/triflow/pkg/anomaly/detect"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	"github.com/triflow/triflow/pkg/tenant"
	"github.com/triflow/triflow/services/anomaly/internal/absence"
	"github.com/triflow/triflow/services/anomaly/internal/derive"
	"github.com/triflow/triflow/services/anomaly/internal/joint"
	"github.com/triflow/triflow/services/anomaly/internal/otlpseries"
	"github.com/triflow/triflow/services/anomaly/internal/track"
	"github.com/triflow/triflow/services/anomaly/internal/watermark"
)

const (
	// maxPeers is the number of other instances that are considered for a new baseline.
	maxPeers = 16
	// maxNameBytes leaves room for a suffix within the 256 bytes of a series name.
	maxNameBytes = 256 - len(".rate")
)

// stream is the state of detection for an OTLP stream. Only the metric store holds its points.
type stream struct {
	ActiveStream
	group    *group // nil once the stream has expired
	presence *absence.Metric
	// series is nil while the stream is packed; see Monitor.unpack. A new stream is packed and empty.
	series             []streamSeries
	packed             []byte
	resourceID, peerID uint64
	lastFinite         int64 // time of the newest finite point, in Unix milliseconds
	updatedAt          int64 // wall clock time of the last point
	// hasHeldPoint is set while the newest point waits for the next; see holdFuturePoint.
	hasHeldPoint bool
	// evictedRetention is the result of Monitor.retention while the stream is evicted, and otherwise 0.
	evictedRetention time.Duration
}

func byCreation(a, b *stream) int { return cmp.Compare(a.Order, b.Order) }

// extend records a point at a time in Unix milliseconds.
func (st *stream) extend(at, now int64) {
	st.First = min(st.First, at)
	st.Last = max(st.Last, at)
	st.updatedAt = now
}

// readPoints returns the stored points in (after, until], which are in Unix milliseconds.
func (m *Monitor) readPoints(st *stream, after, until int64) ([]metricstore.Point, error) {
	ctx, cancel := context.WithTimeout(tenant.NewContext(context.Background(), st.group.Tenant), readTimeout)
	defer cancel()

	points, err := m.opts.Store.ReadPoints(ctx, st.StreamRef, max(after, st.First-1), until)
	if err != nil {
		return nil, fmt.Errorf("read metric %q of tenant %q: %w", st.Name, st.group.Tenant, err)
	}
	return points, nil
}

// streamSeries is a series of an OTLP metric.
type streamSeries struct {
	series
	otlpseries.Series
	monitor *Monitor
	owner   *stream
}

// judge adds points that follow the last one. It modifies them.
func (s *streamSeries) judge(points []detect.Point) {
	if len(points) == 0 {
		return
	}

	s.removeJitter(points)
	if s.Last() == 0 {
		s.seed(points[0])
	}

	for _, p := range points {
		s.Add(p)
	}
}

// history implements origin.
func (s *streamSeries) history(after, until int64) []detect.Point {
	stored, err := s.monitor.readPoints(s.owner, after/millisecond, until/millisecond-1)
	if err != nil {
		return nil
	}

	points := s.AppendPoints(nil, s.owner.Samples(stored))
	s.removeJitter(points)
	return points
}

// removeJitter removes the noise of the export timer and of rounding from rates. The detector needs
// equal increases to have equal rates in order to recognize small counts.
func (s *streamSeries) removeJitter(points []detect.Point) {
	if s.Measure != otlpseries.Rate {
		return
	}
	const half = 1 << 27 // rounds to 24 fraction bits
	for i, p := range points {
		if seconds := p.Weight / p.Value; seconds > 0 && math.Abs(math.Round(seconds)-seconds) <= 0.02*seconds {
			points[i].Value = p.Weight / math.Round(seconds)
		} else {
			points[i].Value = math.Float64frombits((math.Float64bits(p.Value) + half) &^ (2*half - 1))
		}
	}
}

func (s *streamSeries) identify() (derive.Key, uint64) {
	return derive.Key{Name: s.Name(), Service: s.owner.group.Service}, s.Stream.ID
}

// Describe implements origin.
func (s *streamSeries) Describe() joint.Description { return jointSeries{s.Series}.Describe() }

// jointSeries implements joint.Series. Unlike a streamSeries, it stays valid while its stream is packed.
type jointSeries struct{ otlpseries.Series }

// ID implements joint.Series.
func (s jointSeries) ID() uint64 { return s.Stream.ID + uint64(s.Measure) }

// Describe implements joint.Series.
func (s jointSeries) Describe() joint.Description {
	return joint.Description{
		Labels: otlpseries.Labels(s.Stream), ResourceLabels: otlpseries.ResourceLabels(s.Stream),
		Entities: otlpseries.Entities(s.Stream), Unit: s.Unit(),
	}
}

// adopt replaces the description of a restored stream with that of the store's writer, so that their
// labels are in memory only once.
func (st *stream) adopt(ref *metricstore.StreamRef) {
	if ref == st.StreamRef {
		return
	}

	isSameMetric := ref.Name == st.Name && ref.Unit == st.Unit && ref.Type == st.Type
	if isSameMetric && ref.Delta == st.Delta {
		st.StreamRef = ref
	}
}

// streamOf returns the state of a stream, creating it on first use, or the reason for ignoring it.
func (m *Monitor) streamOf(tenant string, ref *metricstore.StreamRef) (*stream, reason) {
	if streams := m.streams[tenant]; streams != nil {
		if st := streams.Get(ref.ID); st != nil {
			return st, ""
		}
	}

	resource := ref.Resource.Value()
	key := watermark.Key{Tenant: tenant, Signal: metrics, Service: resource.ServiceID}
	switch {
	case len(ref.Name) > maxNameBytes:
		return nil, reasonNameTooLong
	case hasReservedName(otlpseries.Of(ref)):
		return nil, reasonReservedName // clients must not spoof derived series
	case !m.seriesPools[metrics].Acquire(share(key, ref.Name), 1):
		m.markLimited(key)
		return nil, reasonSeriesLimit
	}

	g := m.group(key)
	m.streamsCreated++
	st := &stream{
		ActiveStream: ActiveStream{StreamRef: ref, Order: m.streamsCreated, First: math.MaxInt64},
		group:        g, presence: g.presence.Acquire(entityKey(otlpseries.Entities(ref)), ref.Name),
		resourceID: resourceID(ref), peerID: peerID(ref),
	}
	if m.streams[tenant] == nil {
		m.streams[tenant] = new(seqmap.Map[stream])
	}
	m.streams[tenant].Add(ref.ID, st)
	g.streams[st.peerID] = append(g.streams[st.peerID], st)
	return st, ""
}

// hasReservedName reports whether any series has a name that is reserved for derived series.
func hasReservedName(all []otlpseries.Series) bool {
	for _, s := range all {
		if derive.IsReserved(s.Name()) {
			return true
		}
	}
	return false
}

// resourceID identifies the entity of multivariate detection. It includes the service, which can
// depend on the scope.
func resourceID(ref *metricstore.StreamRef) uint64 {
	id, _ := ref.ResourceID()
	return otlp.MixHash(id, xxhash.Sum64String(ref.Resource.Value().ServiceID))
}

// peerID is equal for the streams that differ only in their resource and scope.
func peerID(ref *metricstore.StreamRef) uint64 {
	id := xxhash.Sum64String(fmt.Sprint(ref.Family, " ", ref.Delta))
	for key, value := range ref.PointAttributes() {
		id += otlp.MixHash(xxhash.Sum64String(key), xxhash.Sum64String(value))
	}
	return id
}

func (m *Monitor) streamConfig(kind detect.Kind) *track.Config {
	cfg := m.streamConfigs[kind]
	if cfg == nil {
		cfg = m.trackConfig(kind)
		m.streamConfigs[kind] = cfg
	}
	return cfg
}

// seed starts a series that has evaluated nothing from the same series of other instances.
func (s *streamSeries) seed(first detect.Point) {
	m, own := s.monitor, s.owner
	all := own.group.streams[own.peerID]
	index := int(s.Measure - own.series[0].Measure)
	peers := make([]*track.Track, 0, maxPeers)
	unpacked := make([]*stream, 0, maxPeers)
	for i := 0; i < len(all); i += len(all)/maxPeers + 1 {
		peer := all[i]
		if m.unpack(peer) {
			unpacked = append(unpacked, peer)
		}
		if index < len(peer.series) && peer.series[0].HasBaseline() {
			peers = append(peers, &peer.series[index].Track)
		}
	}
	s.Seed(first, peers)

	for _, peer := range unpacked {
		m.keepPacked(peer)
	}
}

// allStreams yields the streams of g in unspecified order.
func (g *group) allStreams(yield func(*stream) bool) {
	for _, peers := range g.streams {
		for _, st := range peers {
			if !yield(st) {
				return
			}
		}
	}
}
