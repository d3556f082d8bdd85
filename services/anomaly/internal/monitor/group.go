package monitor

import (
	"maps"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/anomaly/detect"
	"github.com/triflow/triflow/pkg/fairshare"
	anomalyv1 "github.com/triflow/triflow/proto/gen/triflow/anomaly/v1"
	"github.com/triflow/triflow/services/anomaly/internal/activity"
	"github.com/triflow/triflow/services/anomaly/internal/derive"
	"github.com/triflow/triflow/services/anomaly/internal/meter"
	"github.com/triflow/triflow/services/anomaly/internal/track"
	"github.com/triflow/triflow/services/anomaly/internal/watermark"
)

// lateHold is how long data that arrives behind the complete watermark holds it back, because more
// is likely to follow.
const lateHold = int64(12 * time.Second)

// groupState is the part of a group that is checkpointed.
type groupState struct {
	watermark.Key
	Windows   activity.Windows
	Evaluated int64               // last window whose results are published
	Complete  int64               // complete watermark at that time
	Latest    int64               // last evaluated window with data
	Ahead     int64               // last window that any replica has completed; never decreases
	Unaligned watermark.Intervals // in which rates are not evaluated
}

// group holds the series that share watermarks.
type group struct {
	groupState
	series map[seriesKey]*series
	marks  watermark.Marks // Lead is a window end and never decreases
	// storedBefore is set while the group is rebuilt after a restart. Anomalies that ended before it
	// are not written again, because a rebuilt baseline has less history.
	storedBefore int64
	lateWindow   int64 // earliest window that received late data in the current lateHold

	// Wall clock times of the last late data, data and evaluation.
	lateAt, updatedAt, evaluatedAt int64
}

// seriesKey identifies a derived series, or the evaluated series of a stream.
type seriesKey struct {
	derive.Key
	stream uint64
}

// series is a monitored series.
type series struct {
	*track.Track
	key       seriesKey
	kind      detect.Kind
	labels    map[string]string
	entities  *anomalyv1.Entities
	published map[int64]track.Anomaly // revisable anomalies as stored, by start
	updatedAt int64                   // wall clock time of the last point
}

func (s *series) hasOpenAnomaly() bool {
	for _, a := range s.published {
		if a.End == 0 {
			return true
		}
	}
	return false
}

// group returns the group for key, or nil if it is new and exceeds the limit. The groups of metrics
// are bounded by their streams and never nil.
func (m *Monitor) group(key watermark.Key) *group {
	g := m.groups[key]
	if g == nil {
		if key.Signal != metrics && !m.groupPools[key.Signal].Acquire(share(key, ""), 1) {
			m.markLimited(key)
			return nil
		}
		g = &group{groupState: groupState{Key: key}, series: map[seriesKey]*series{}, updatedAt: m.now()}
		m.groups[key] = g
	}
	return g
}

func share(key watermark.Key, name string) fairshare.Key {
	return fairshare.Key{Tenant: key.Tenant, Service: key.Service, Metric: name}
}

func (m *Monitor) trackConfig(kind detect.Kind) track.Config {
	return track.Config{Kind: kind, Options: m.opts.Detector, ResolveTimeout: m.opts.ResolveTimeout, TTL: m.opts.SeriesTTL}
}

// setMarks applies new watermarks, unless they are unknown.
func (g *group) setMarks(marks watermark.Marks, now int64) {
	if marks.Lead <= 0 {
		return
	}
	marks.Lead = max(g.marks.Lead, marks.Lead-marks.Lead%step)
	if now-g.lateAt < lateHold {
		marks.Complete = min(marks.Complete, g.lateWindow-step)
	}
	g.marks, g.Ahead = marks, max(g.Ahead, marks.Lead, marks.Ahead-marks.Ahead%step)
	for _, i := range marks.Unaligned {
		if g.Signal == metrics || g.Unaligned.Covers(i.From, i.To) {
			continue
		}
		g.Unaligned = g.Unaligned.With(i)
		for _, s := range g.series {
			s.Invalidate()
		}
	}
}

// evaluateUntil returns the last window of s to evaluate. Unlike rates, the ratios and latencies of
// spans are meaningful in windows that only a replica whose clock is ahead has reached.
func (g *group) evaluateUntil(s *series) int64 {
	if g.Signal != traces || s.kind == detect.Rate || s.kind == detect.Fanout {
		return g.marks.Lead
	}
	return g.Ahead
}

// addLate records data for a window behind the complete watermark.
func (g *group) addLate(window, now int64) {
	if window < g.lateWindow || now-g.lateAt > lateHold/2 {
		g.lateWindow, g.lateAt = window, now
	}
}

// expire frees what has received no data for SeriesTTL. It does not affect the results of live data,
// because a track discards its baseline after the same gap in event time.
func (m *Monitor) expire(now int64) {
	before := now - int64(m.opts.SeriesTTL)
	// A restart needs the windows of a baseline and of the longest anomaly.
	history := int64(track.BackfillPoints+360)*step + 2*maxLateness
	m.meter.Expire(func(s *meter.Stream) bool { return s.Received() < before })
	maps.DeleteFunc(m.limited, func(_ watermark.Key, at int64) bool { return now-at > recentPeriod })
	for key, g := range m.groups {
		for _, s := range g.series {
			if s.updatedAt < before && !s.hasOpenAnomaly() {
				delete(g.series, s.key)
				if key.Signal != metrics {
					m.seriesPools[key.Signal].Release(share(key, s.key.Name), 1)
				}
			}
		}
		oldest := min(g.Complete, m.tenants[key.Tenant]) - history
		g.Windows.Trim(oldest)
		g.Unaligned = slices.DeleteFunc(g.Unaligned, func(i watermark.Interval) bool { return i.To < oldest-maxLateness })
		if len(g.series) == 0 && g.updatedAt < before-maxLateness {
			delete(m.groups, key)
			if key.Signal != metrics {
				m.groupPools[key.Signal].Release(share(key, ""), 1)
			}
		}
	}
}
