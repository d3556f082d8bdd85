package monitor

import (
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/triflow/triflow/internal/fairshare"
	"github.com/triflow/triflow/pkg/anomaly/detect"
	"github.com/triflow/triflow/services/anomaly/internal/absence"
	"github.com/triflow/triflow/services/anomaly/internal/derive"
	"github.com/triflow/triflow/services/anomaly/internal/track"
	"github.com/triflow/triflow/services/anomaly/internal/watermark"
)

// lateHold is how long data that arrives behind the complete watermark holds it back, because more
// is likely to follow.
const lateHold = int64(12 * time.Second)

// groupState is the part of a group that is checkpointed.
type groupState struct {
	watermark.Key
	Windows   activeWindows
	Evaluated int64               // last window whose results are published
	Complete  int64               // complete watermark at that time
	Latest    int64               // last evaluated window with data
	Ahead     int64               // last window that any replica has completed; never decreases
	Lag       int64               // of the lead watermark behind the wall clock
	Unaligned watermark.Intervals // in which rates are not evaluated
}

// group holds the series that share watermarks.
type group struct {
	groupState
	series    map[derive.Key]*derivedSeries
	selectors [][]*labels.Matcher  // of the inputs of series; used only by Evaluate
	streams   map[uint64][]*stream // by PeerID, oldest first
	anomalous map[*series]struct{} // series of either type with revisable anomalies
	presence  absence.Service
	absences  map[string]absence.Absence // revisable absences as stored, by anomaly ID
	lastPoint int64                      // time of the metric point that was last added to Windows

	marks           watermark.Marks // Lead is a window end and never decreases
	tenantWatermark int64
	// storedBefore is set while the group is rebuilt after a restart or merge. Anomalies that ended
	// before it are not written again, because a rebuilt baseline has less history.
	storedBefore int64
	lateWindow   int64 // earliest window that received late data in the current lateHold

	// Wall clock times of the last late data, data and evaluation.
	lateAt, updatedAt, evaluatedAt int64
}

// storedEarlier reports whether a was final before the restart from which g is being rebuilt.
func (g *group) storedEarlier(a track.Anomaly) bool {
	return a.End != 0 && a.EndDetect < g.storedBefore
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

		g = &group{
			groupState: groupState{Key: key}, updatedAt: m.now(),
			series: map[derive.Key]*derivedSeries{}, streams: map[uint64][]*stream{}, anomalous: map[*series]struct{}{},
		}
		m.groups[key] = g
	}
	return g
}

func share(key watermark.Key, name string) fairshare.Key {
	return fairshare.Key{Tenant: key.Tenant, Service: key.Service, Metric: name}
}

func (m *Monitor) trackConfig(kind detect.Kind) *track.Config {
	return &track.Config{
		Workspace: m.workspace, Kind: kind, Options: m.opts.Detector, ResolveTimeout: m.opts.ResolveTimeout, TTL: m.opts.SeriesTTL,
		OutageEnd: m.watermarks.OutageEnd,
	}
}

// setMarks applies new watermarks, unless they are unknown.
func (g *group) setMarks(marks watermark.Marks, now int64) {
	if marks.Lead > 0 {
		g.Lag = now - marks.Lead
	} else if g.marks.Lead > 0 && now-g.updatedAt > int64(time.Hour) {
		// All senders of the tenant have expired, but timeouts must continue.
		marks = watermark.Marks{Lead: now - g.Lag, Complete: now - g.Lag}
	}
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
func (g *group) evaluateUntil(s *derivedSeries) int64 {
	if g.Signal != traces || s.Kind() == detect.Rate || s.Kind() == detect.Fanout {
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
