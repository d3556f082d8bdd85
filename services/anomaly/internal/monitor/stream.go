package monitor

import (
	"math"

	"github.com/triflow/triflow/pkg/anomaly/detect"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	"github.com/triflow/triflow/services/anomaly/internal/absence"
	"github.com/triflow/triflow/services/anomaly/internal/derive"
	"github.com/triflow/triflow/services/anomaly/internal/meter"
	"github.com/triflow/triflow/services/anomaly/internal/track"
)

const (
	// maxPeers is the number of other instances that are considered for a new baseline.
	maxPeers = 16
	// streamCheckpointPoints is large so that a series rarely holds more than one checkpoint.
	streamCheckpointPoints = 512
)

// stream is the State of a meter.Stream.
type stream struct {
	*meter.Stream
	group    *group
	presence *absence.Metric
	series   []streamSeries // parallel to Stream.Series
	buffers  *streamBuffers
}

// streamBuffers is shared by all streams, so that reading points does not allocate.
type streamBuffers struct {
	samples []meter.Sample
	points  []detect.Point
}

// streamSeries is a series of an OTLP metric. Its points are held by the meter.
type streamSeries struct {
	series
	stream *stream
	index  int
}

func (s *streamSeries) identify() (derive.Key, uint64) {
	return derive.Key{Name: s.stream.Series[s.index].Name, Service: s.stream.group.Service}, s.stream.ID
}

func (s *streamSeries) describe() (map[string]string, *anomalyv1.Entities, string) {
	return s.stream.Labels(), s.stream.Resource.Entities, s.stream.SeriesUnit(s.index)
}

// After implements track.Source.
func (s *streamSeries) After(at int64) []detect.Point {
	b, isRate := s.stream.buffers, s.stream.IsRate(s.index)
	b.samples, b.points = s.stream.Series[s.index].AppendSince(b.samples[:0], at+1), b.points[:0]
	for _, x := range b.samples {
		if isRate {
			x.Value = withoutJitter(x)
		}
		b.points = append(b.points, detect.Point{At: x.At, Value: x.Value, Weight: x.Weight})
	}
	return b.points
}

// withoutJitter returns a rate without the noise of the export timer and of rounding. The detector
// needs equal increases to have equal rates in order to recognize small counts.
func withoutJitter(rate meter.Sample) float64 {
	if seconds := rate.Weight / rate.Value; seconds > 0 && math.Abs(math.Round(seconds)-seconds) <= 0.02*seconds {
		return rate.Weight / math.Round(seconds)
	}
	const half = 1 << 27 // rounds to 24 fraction bits
	return math.Float64frombits((math.Float64bits(rate.Value) + half) &^ (2*half - 1))
}

// streamOf returns the state of a stream, creating it on first use.
func (m *Monitor) streamOf(tenant string, in *meter.Stream) *stream {
	if st, ok := in.State.(*stream); ok {
		return st
	}
	g := m.group(metricsOf(tenant, in.Resource.Entities.GetServiceId()))
	st := &stream{
		Stream: in, group: g, series: make([]streamSeries, len(in.Series)), buffers: &m.buffers,
		presence: g.presence.Acquire(entityKey(in.Resource.Entities), in.Name),
	}
	for i := range st.series {
		s := &st.series[i]
		*s = streamSeries{series: series{Track: track.New(m.streamConfig(in.Series[i].Kind), s), origin: s}, stream: st, index: i}
	}
	in.State, g.streams[in.PeerID] = st, append(g.streams[in.PeerID], st)
	return st
}

func (m *Monitor) streamConfig(kind detect.Kind) *track.Config {
	cfg := m.streamConfigs[kind]
	if cfg == nil {
		cfg = m.trackConfig(kind)
		cfg.MaxPoints = min(m.opts.Limits.Points, m.opts.Limits.Samples*3/4)
		cfg.CheckpointPoints = min(streamCheckpointPoints, m.opts.Limits.Samples-cfg.MaxPoints)
		m.streamConfigs[kind] = cfg
	}
	return cfg
}

// seed starts a series that has evaluated nothing from the same series of other instances.
func (s *streamSeries) seed() {
	points, all := s.After(0), s.stream.group.streams[s.stream.PeerID]
	if len(points) == 0 {
		return
	}
	peers := make([]*track.Track, 0, maxPeers)
	for i := 0; i < len(all); i += len(all)/maxPeers + 1 {
		if p := all[i]; p.series[0].HasBaseline() && p.Identity == s.stream.Identity {
			peers = append(peers, &p.series[s.index].Track)
		}
	}
	s.Seed(points[0], peers)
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
