package monitor

import (
	"bytes"
	"context"
	"encoding/gob"
	"errors"
	"io"
	"maps"
	"slices"

	"github.com/triflow/triflow/pkg/anomaly/detect"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	"github.com/triflow/triflow/pkg/tenant"
	"github.com/triflow/triflow/services/anomaly/internal/absence"
	"github.com/triflow/triflow/services/anomaly/internal/derive"
	"github.com/triflow/triflow/services/anomaly/internal/joint"
	"github.com/triflow/triflow/services/anomaly/internal/track"
	"github.com/triflow/triflow/services/anomaly/internal/watermark"
)

// snapshotBatch is the number of records that are encoded without releasing the lock.
const snapshotBatch = 128

// A snapshot is a gob stream of Monitor.revision and the groups, each followed by its derived series
// and its streams.
type (
	savedGroup struct {
		Key              watermark.Key
		Evaluated        int64
		Presence         absence.Service
		Derived, Streams int
	}
	savedDerived struct {
		Key   derive.Key
		Track track.Snapshot
		// Older snapshots have the points that follow Track in one of these fields.
		Points []detect.Point
		Buffer legacyBuffer
	}
	savedStream struct {
		Ref                     []byte
		First, Last, LastFinite int64
		Joint                   *joint.Snapshot // only with the first stream of a resource
		Tracks                  []track.Snapshot
	}
)

// SaveBaselines replaces the snapshot of all baselines. It must not overlap with Evaluate.
func (m *Monitor) SaveBaselines() error {
	m.mu.Lock()
	groups, revision := slices.Collect(maps.Values(m.groups)), m.revision
	m.mu.Unlock()
	return m.opts.Anomalies.WriteSnapshot(func(file io.Writer) error {
		w := &snapshotWriter{m: m, file: file}
		w.encoder = gob.NewEncoder(&w.buffer)
		if err := w.write(1, func(int) any { return revision }); err != nil {
			return err
		}

		for _, g := range groups {
			if err := w.writeGroup(g); err != nil {
				return err
			}
		}
		return m.opts.Anomalies.Flush() // a restart does not store the anomalies of a snapshot again
	})
}

type snapshotWriter struct {
	m       *Monitor
	file    io.Writer
	buffer  bytes.Buffer
	encoder *gob.Encoder
}

// write encodes n records. It holds the lock while it calls record, but not during I/O.
func (w *snapshotWriter) write(n int, record func(i int) any) (err error) {
	for i := 0; i < n && err == nil; {
		w.m.mu.Lock()
		for end := min(n, i+snapshotBatch); i < end && err == nil; i++ {
			err = w.encoder.Encode(record(i))
		}
		w.m.mu.Unlock()
		if err == nil {
			_, err = w.buffer.WriteTo(w.file)
		}
	}
	return err
}

func (w *snapshotWriter) writeGroup(g *group) error {
	var derived []*derivedSeries
	var streams []*stream
	err := w.write(1, func(int) any {
		derived = slices.Collect(maps.Values(g.series))
		streams = slices.Collect(g.allStreams)
		return savedGroup{g.Key, g.Evaluated, g.presence, len(derived), len(streams)}
	})
	if err != nil {
		return err
	}
	var saved savedDerived
	err = w.write(len(derived), func(i int) any {
		saved.Key = derived[i].key
		w.m.stageCharts(g, &derived[i].series)
		derived[i].Save(&saved.Track)
		return &saved
	})
	if err != nil {
		return err
	}
	return w.writeStreams(streams)
}

func (w *snapshotWriter) writeStreams(streams []*stream) error {
	slices.SortFunc(streams, byCreation)
	var saved savedStream
	written := map[uint64]bool{}
	var jointErr error
	err := w.write(len(streams), func(i int) any {
		st := streams[i]
		if w.m.unpack(st) {
			defer w.m.keepPacked(st)
		}

		n := len(st.series)
		saved = savedStream{
			Ref: st.AppendEncoded(saved.Ref[:0]), First: st.First, Last: st.Last, LastFinite: st.lastFinite,
			Tracks: slices.Grow(saved.Tracks[:0], n)[:n],
		}
		if !written[st.resourceID] && jointErr == nil {
			written[st.resourceID] = true
			saved.Joint, jointErr = w.m.joint.Save(st.group.Tenant, st.resourceID)
		}

		for j := range st.series {
			s := &st.series[j]
			w.m.stageCharts(st.group, &s.series)
			s.Save(&saved.Tracks[j])
		}
		return &saved
	})
	return errors.Join(err, jointErr)
}

// LoadBaselines restores the last snapshot. It must precede all other calls. After an error, the
// Monitor is usable and learns the remaining baselines again.
func (m *Monitor) LoadBaselines() error {
	return m.opts.Anomalies.ReadSnapshot(func(file io.Reader) error {
		decoder := gob.NewDecoder(file)
		var revision uint64
		if err := decoder.Decode(&revision); err != nil {
			return err
		}

		for {
			var saved savedGroup
			if err := decoder.Decode(&saved); errors.Is(err, io.EOF) {
				m.revision = revision
				return nil
			} else if err != nil {
				return err
			}

			load := m.loadDerived
			if saved.Key.Signal == metrics {
				load = m.loadStreams
			}
			if err := load(decoder, saved); err != nil {
				return err
			}
		}
	})
}

func (m *Monitor) loadDerived(decoder *gob.Decoder, from savedGroup) error {
	// After a crash during a fast replay, a snapshot can end before the windows that are read again.
	// The time in between would look like an outage.
	g := m.groups[from.Key]
	usable := g != nil && from.Evaluated >= g.Evaluated-rebuildHistory
	for range from.Derived {
		var saved savedDerived
		if err := decoder.Decode(&saved); err != nil {
			return err
		}
		if !usable {
			continue
		}
		if s := m.derived(g, saved.Key); s != nil {
			if err := s.Restore(saved.Track); err != nil {
				return err
			}

			s.judged = int((s.Last() - s.First()) / step)
			for _, p := range append(saved.Points, saved.Buffer.points()...) {
				s.Add(p)
			}
		}
	}
	return nil
}

func (m *Monitor) loadStreams(decoder *gob.Decoder, from savedGroup) error {
	g, ctx := m.group(from.Key), tenant.NewContext(context.Background(), from.Key.Tenant)
	g.presence = from.Presence
	var entities []*joint.Snapshot
	for range from.Streams {
		var saved savedStream
		if err := decoder.Decode(&saved); err != nil {
			return err
		}
		if saved.Joint != nil {
			entities = append(entities, saved.Joint)
		}
		if ref := m.opts.Store.DecodeStreamRef(ctx, saved.Ref); ref != nil {
			if err := m.restoreStream(g.Tenant, ref, saved); err != nil {
				return err
			}
		}
	}
	return m.restoreJoint(g, entities)
}

func (m *Monitor) restoreStream(tenant string, ref *metricstore.StreamRef, saved savedStream) error {
	st, _ := m.streamOf(tenant, ref)
	if st == nil {
		return nil
	}

	m.unpack(st)
	defer m.pack(st)
	if len(st.series) != len(saved.Tracks) {
		return nil
	}

	st.First = saved.First
	st.Last = saved.Last
	st.lastFinite = saved.LastFinite
	for i, snapshot := range saved.Tracks {
		if err := st.series[i].Restore(snapshot); err != nil {
			return err
		}
	}
	return nil
}
