package monitor

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"
	"unique"

	"github.com/triflow/triflow/pkg/anomaly/detect"
	"github.com/triflow/triflow/pkg/entity"
	"github.com/triflow/triflow/pkg/eventtime"
	"github.com/triflow/triflow/pkg/eventtime/progress"
	"github.com/triflow/triflow/pkg/eventtime/updates"
	"github.com/triflow/triflow/pkg/storage/metricstore"
	"github.com/triflow/triflow/pkg/tenant"
	evidencev1 "github.com/triflow/triflow/proto/gen/triflow/evidence/v1"
	"github.com/triflow/triflow/services/anomaly/internal/otlpseries"
)

// maxAhead is how far a point may be ahead of the wall clock and still be judged on arrival.
const maxAhead = int64(time.Minute)

// StageMetrics evaluates the points that a batch added to the metric store. Call it after each write,
// in the order of the writes. Evaluate and Save store the changed anomalies.
func (m *Monitor) StageMetrics(tenant string, written *metricstore.Written, received time.Time) {
	now := m.now()
	m.mu.Lock()
	if written.Undescribed > 0 {
		m.countUnevaluated(tenant, metrics, reasonNoMetadata, written.Undescribed)
	}

	m.admitted = m.admitted[:0]
	for i := range written.Points {
		p := &written.Points[i]
		if st := m.admitPoint(tenant, p, now); st != nil {
			m.admitted = append(m.admitted, admittedPoint{st, p})
		}
	}
	m.evaluateAdmitted(now)
	m.joint.Flush(now)
	m.revision = max(m.revision, written.Revision)
	m.mu.Unlock()
	m.reportProgress(tenant, written.Points, received)
}

type admittedPoint struct {
	stream *stream
	*metricstore.WrittenPoint
}

// evaluateAdmitted evaluates each stream once, oldest first, because new series start from their peers.
func (m *Monitor) evaluateAdmitted(now int64) {
	slices.SortStableFunc(m.admitted, func(a, b admittedPoint) int { return byCreation(a.stream, b.stream) })
	var samples []metricstore.Sample
	for i, p := range m.admitted {
		if p.HasSample {
			samples = append(samples, p.Sample)
		}

		st := p.stream
		if i+1 < len(m.admitted) && m.admitted[i+1].stream == st {
			continue
		}
		if m.unread[st] {
			m.readBack(st, now)
		} else if len(samples) > 0 {
			m.evaluateSamples(st, samples, now)
		}
		m.publishStream(st)
		m.pack(st)

		samples = samples[:0]
	}
}

// admitPoint returns the stream of a point, or nil if the point is ignored. It marks the stream as
// unread if the sample of the point is not based on the last judged point.
func (m *Monitor) admitPoint(tenant string, p *metricstore.WrittenPoint, now int64) *stream {
	st, reason := m.streamOf(tenant, p.Stream)
	switch {
	case st == nil:
	case !p.Finite:
		st.extend(p.Time, now)

		reason = reasonNotFinite
	case m.isLate(st, p.Time):
		reason = reasonLate
	}
	if reason != "" {
		m.countUnevaluated(tenant, metrics, reason, 1)
		return nil
	}
	if !p.Follows(st.lastFinite) || st.hasHeldPoint {
		m.unread[st] = true
	}
	st.adopt(p.Stream)
	st.extend(p.Time, now)
	st.lastFinite = max(st.lastFinite, p.Time)
	return st
}

// isLate reports whether st has been judged up to a time in Unix milliseconds.
func (m *Monitor) isLate(st *stream, at int64) bool {
	if at > st.lastFinite {
		return false
	}
	if m.unpack(st) {
		defer m.keepPacked(st)
	}
	return at*millisecond <= st.series[0].Last()
}

func (m *Monitor) reportProgress(tenant string, points []metricstore.WrittenPoint, received time.Time) {
	batch := progress.NewBatch(tenant, received)
	var resource unique.Handle[entity.Resolved]
	var sender *progress.Sender
	for i := range points {
		p := &points[i]
		if p.Stream.Resource != resource {
			resource = p.Stream.Resource
			sender = batch.Sender(resource.Value().ServiceID, resource.Value().Instance)
		}
		sender.Observe(uint64(p.Time * millisecond))
	}
	m.metricProgress.Accept(batch)
	m.metricProgress.Release(batch)
}

// readBack judges the stored points that follow the last judged point of an unread stream. After a
// failure, the stream stays unread and Evaluate reports the error. It leaves the stream unpacked.
func (m *Monitor) readBack(st *stream, now int64) {
	m.unpack(st)
	last := st.series[0].Last() / millisecond

	// The last judged point is the base of the next sample.
	points, err := m.readPoints(st, last-1, math.MaxInt64)
	if err != nil {
		m.readErr = err
		return
	}
	delete(m.unread, st)

	for _, p := range points {
		st.Last = max(st.Last, p.Time)
		if p.IsFinite() {
			st.lastFinite = max(st.lastFinite, p.Time)
		}
	}

	samples := slices.DeleteFunc(st.Samples(points), func(s metricstore.Sample) bool { return s.Time <= last })
	m.evaluateSamples(st, samples, now)
}

// readAllBack evaluates all unread streams in creation order, and returns the last error of a read.
func (m *Monitor) readAllBack(now int64) error {
	m.mu.Lock()
	defer m.mu.Unlock()

	unread := slices.SortedFunc(maps.Keys(m.unread), byCreation)
	for _, st := range unread {
		m.readBack(st, now)
		m.publishStream(st)
		m.pack(st)
	}
	m.joint.Flush(now)
	err := m.readErr
	m.readErr = nil
	return err
}

// evaluateSamples judges samples that follow the last judged sample. It leaves the stream unpacked.
func (m *Monitor) evaluateSamples(st *stream, samples []metricstore.Sample, now int64) {
	g := st.group
	g.updatedAt = now
	m.unpack(st)
	samples = st.holdFuturePoint(samples, now)

	for i := range st.series {
		s := &st.series[i]
		m.points = s.AppendPoints(m.points[:0], samples)
		if i == 0 {
			st.observe(m.points, now)
		}
		if s.Measure != otlpseries.P90 { // redundant with the mean
			m.joint.Add(g.Tenant, st.resourceID, jointSeries{s.Series}, m.points, now)
		}
		s.judge(m.points)
	}
}

// holdFuturePoint removes the last sample if it alone is ahead of the wall clock, because one wrong
// timestamp would make the following points late. The next point decides whether the clock is ahead.
func (st *stream) holdFuturePoint(samples []metricstore.Sample, now int64) []metricstore.Sample {
	n := len(samples)
	if n == 0 {
		return samples
	}

	previous := st.series[0].Last()
	if n > 1 {
		previous = samples[n-2].Time * millisecond
	}

	st.hasHeldPoint = samples[n-1].Time*millisecond > now+maxAhead && previous <= now
	if st.hasHeldPoint {
		return samples[:n-1]
	}
	return samples
}

// observe records the times of points for the detection of absences.
func (st *stream) observe(points []detect.Point, now int64) {
	g := st.group
	for _, p := range points {
		st.presence.Observe(p.At, now)
		if p.At != g.lastPoint {
			g.lastPoint = p.At
			g.Windows.Add(eventtime.WindowEnd(uint64(p.At)) * millisecond)
		}
	}
}

// publishStream does nothing for a packed stream, which has no anomalies.
func (m *Monitor) publishStream(st *stream) {
	for i := range st.series {
		m.publish(st.group, &st.series[i].series)
	}
}

// CatchUp evaluates the OTLP metrics that were stored after the snapshot of the baselines. It must
// follow LoadBaselines.
func (m *Monitor) CatchUp(ctx context.Context) error {
	now := m.now()
	m.publishRestoredStreams()
	logs, latest := m.opts.Store.Updates()
	after := max(int64(m.revision), int64(latest)-rebuildHistory/int64(time.Microsecond))
	for name, sources := range logs {
		for _, r := range updatedRanges(sources[evidencev1.Source_SOURCE_METRICS], after) {
			refs, err := m.opts.Store.ListStreams(tenant.NewContext(ctx, name), r.Start, r.End)
			if err != nil {
				return fmt.Errorf("list streams of tenant %q: %w", name, err)
			}
			m.markUpdated(name, refs, r.Start, now)
		}
	}

	m.revision = latest
	err := m.readAllBack(now)
	m.mu.Lock()
	defer m.mu.Unlock()

	for _, g := range m.groups {
		if g.Signal == metrics {
			m.applyTimeouts(g)
		}
	}
	return err
}

// publishRestoredStreams stages the open anomalies of the restored streams, so that they continue.
func (m *Monitor) publishRestoredStreams() {
	m.mu.Lock()
	defer m.mu.Unlock()

	for _, g := range m.groups {
		if g.Signal != metrics {
			continue
		}

		// OTLP metrics are judged ahead of the checkpoint, so a crash may have preceded any write.
		g.storedBefore = 0
		for st := range g.allStreams {
			m.publishStream(st)
		}
	}
}

// updatedRanges returns the event times that were written after a revision, as disjoint ranges in
// time order. It limits each entry to rebuildHistory, because old entries of a log are merged.
func updatedRanges(log updates.Log, after int64) []updates.Range {
	windows := updates.Windows{}
	for _, e := range log {
		if int64(e.Revision) <= after {
			continue
		}

		for end := e.End; end > max(e.Start, e.End-rebuildHistory/millisecond); end -= step / millisecond {
			windows[end] = true
		}
	}
	return windows.Ranges()
}

// markUpdated marks streams that may have new points after a time in Unix milliseconds as unread.
func (m *Monitor) markUpdated(tenant string, refs []*metricstore.StreamRef, after, now int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	slices.SortFunc(refs, func(a, b *metricstore.StreamRef) int { return cmp.Compare(a.ID, b.ID) })

	for _, ref := range refs {
		if st, _ := m.streamOf(tenant, ref); st != nil {
			m.unread[st] = true
			st.extend(after+1, now)
		}
	}
}

// applyTimeouts ends the anomalies of the OTLP metrics of g whose points have stopped.
func (m *Monitor) applyTimeouts(g *group) {
	for s := range g.anomalous {
		s.Advance(g.closed)
		m.publish(g, s)
	}
}

// ActiveStream is an OTLP stream whose series are evaluated.
type ActiveStream struct {
	*metricstore.StreamRef
	// Order is the creation sequence number. It starts at 1.
	Order uint64
	// First and Last bound the points since the stream became active, in Unix milliseconds.
	First, Last int64
}

// Streams returns the active streams of a tenant in creation order.
func (m *Monitor) Streams(tenant string) (active []ActiveStream) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if streams := m.streams[tenant]; streams != nil {
		for st := range streams.Values {
			active = append(active, st.ActiveStream)
		}
	}
	return active
}
