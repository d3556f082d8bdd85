package monitor

import (
	"slices"

	"github.com/triflow/triflow/pkg/storage/codec"
	"github.com/triflow/triflow/services/anomaly/internal/otlpseries"
	"github.com/triflow/triflow/services/anomaly/internal/track"
)

// minShrinkBytes is the decrease in the size of a packed stream from which it may move to a smaller
// allocation. Smaller changes are frequent and soon reversed.
const minShrinkBytes = 8

// unpack sets st.series, and reports whether the stream was packed. Call pack afterward, or
// keepPacked if it was and the series have not changed.
func (m *Monitor) unpack(st *stream) bool {
	if st.series != nil {
		return false
	}

	first, last := otlpseries.Measures(st.StreamRef)
	st.series = m.newSeries(int(last-first) + 1)
	r := codec.Reader{Buf: st.packed}
	for i := range st.series {
		s := &st.series[i]
		s.Series = otlpseries.Series{Stream: st.StreamRef, Measure: first + otlpseries.Measure(i)}
		s.series = series{Track: track.New(m.streamConfig(s.Series.Kind())), origin: s}
		s.monitor = m
		s.owner = st
		if len(r.Buf) > 0 {
			s.Unpack(r.Bytes())
		}
	}
	return true
}

// newSeries returns n series in an unspecified state.
func (m *Monitor) newSeries(n int) []streamSeries {
	for i, spare := range slices.Backward(m.spareSeries) {
		if len(spare) == n {
			m.spareSeries = slices.Delete(m.spareSeries, i, i+1)
			return spare
		}
	}
	return make([]streamSeries, n)
}

// keepPacked discards st.series.
func (m *Monitor) keepPacked(st *stream) {
	for i := range st.series {
		st.series[i].Recycle()
	}
	if len(m.spareSeries) == 2*maxPeers {
		m.spareSeries = slices.Delete(m.spareSeries, 0, 1)
	}

	m.spareSeries = append(m.spareSeries, st.series)
	st.series = nil
}

// pack replaces st.series with their packed form, unless they have anomalies. While the memory
// limit is too small, it moves their detectors out of memory, at the cost of a read and a write per point.
func (m *Monitor) pack(st *stream) {
	if m.opts.Memory.IsTooSmall() {
		m.packWith(st, (*track.Track).AppendEvicted)
		return
	}

	m.packWith(st, (*track.Track).AppendPacked)
}

// evict is like pack for a stream that has no new points. It moves the detectors out of memory.
func (m *Monitor) evict(st *stream) {
	m.unpack(st)

	for i := range st.series {
		m.finish(st.group, &st.series[i].series)
	}

	retention := m.retention(st)
	if m.packWith(st, (*track.Track).AppendEvicted) {
		st.evictedRetention = retention
	}
}

// packWith reports whether it packed the stream.
func (m *Monitor) packWith(st *stream, appendTrack func(*track.Track, []byte) []byte) bool {
	if st.series == nil {
		return false
	}

	st.evictedRetention = 0
	for i := range st.series {
		if !st.series[i].CanPack() {
			m.setPacked(st, nil)
			return false
		}
	}

	m.packedStream = m.packedStream[:0]
	for i := range st.series {
		m.packedTrack = appendTrack(&st.series[i].Track, m.packedTrack[:0])
		m.packedStream = codec.AppendBytes(m.packedStream, m.packedTrack)
	}

	m.setPacked(st, overwrite(st.packed, m.packedStream))
	m.keepPacked(st)
	return true
}

func (m *Monitor) setPacked(st *stream, packed []byte) {
	m.packedBytes += int64(cap(packed) - cap(st.packed))
	st.packed = packed
}

// overwrite returns a copy of data, in the memory of old if that has about the right size.
func overwrite(old, data []byte) []byte {
	n := len(data)
	isOversized := n+minShrinkBytes <= len(old) && cap(old) > n+n/8
	if n > cap(old) || isOversized {
		return slices.Clone(data)
	}
	return append(old[:0], data...)
}
