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

const (
	// lateHold is how long data that arrives behind the complete watermark holds it back, because more
	// is likely to follow.
	lateHold = int64(12 * time.Second)
	// progressWait is how long a new group waits for a report of its senders. Afterward it follows the
	// watermark of its tenant, which would make the data of a lagging sender late.
	progressWait = int64(5 * time.Second)
)

// groupState is the part of a group that is checkpointed.
type groupState struct {
	watermark.Key
	Windows   activeWindows
	Evaluated int64               // last window whose results are published
	Latest    int64               // last evaluated window with data
	Lag       int64               // of the lead watermark behind the wall clock
	Unaligned watermark.Intervals // in which rates are not evaluated
}

// group holds the series that share watermarks.
type group struct {
	groupState
	series    map[derive.Key]*derivedSeries
	selectors [][]*labels.Matcher  // of the inputs of series; used only by Evaluate
	streams   map[uint64][]*stream // by PeerID, oldest first
	anomalous map[*series]struct{} // series of either type whose tracks have anomalies
	presence  absence.Service
	absences  map[string]absence.Absence // open absences as stored, by anomaly ID
	lastPoint int64                      // time of the metric point that was last added to Windows

	marks watermark.Marks // Lead is a window end and never decreases
	// closed is the last window that is due for evaluation. It never decreases, and data up to it is late.
	closed int64
	// storedBefore is set while the group is rebuilt after a restart or merge. Anomalies that ended
	// before it are not written again, because a rebuilt baseline has less history.
	storedBefore int64
	lateWindow   int64 // earliest window that received late data in the current lateHold

	// Wall clock times of the creation, and of the last late data, data and evaluation.
	createdAt, lateAt, updatedAt, evaluatedAt int64
}

// storedEarlier reports whether a had ended before the restart or merge from which g is being rebuilt.
func (g *group) storedEarlier(a *track.Anomaly) bool {
	return a.End != 0 && a.EndDetect < g.storedBefore
}

// updateAnomalous must be called after anomalies were added to s or removed from it.
func (g *group) updateAnomalous(s *series) {
	if len(s.Anomalies()) > 0 {
		g.anomalous[s] = struct{}{}
	} else {
		delete(g.anomalous, s)
	}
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
			groupState: groupState{Key: key}, createdAt: m.now(), updatedAt: m.now(),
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

	g.marks = marks
	for _, i := range marks.Unaligned {
		if g.Signal != metrics && !g.Unaligned.Covers(i.From, i.To) {
			g.Unaligned = g.Unaligned.With(i)
		}
	}
}

// closeWindows advances g.closed to the complete watermark. A call is attributed to its server only
// when the server's span arrives, so it also waits for the servers that lag.
func (m *Monitor) closeWindows(g *group) {
	until := g.marks.Complete
	if until < g.closed+step {
		return
	}

	for key := range g.series {
		if key.Name != derive.EdgeRate {
			continue
		}
		if server := m.serverMarks(g, key); g.marks.Complete-server.Slowest <= maxLateness {
			until = min(until, server.Slowest)
		}
	}

	g.closed = max(g.closed, until-until%step)
}

// serverMarks returns the watermarks of the server of an edge. They are zero if it sends no spans.
func (m *Monitor) serverMarks(g *group, edge derive.Key) watermark.Marks {
	return m.current.Services[watermark.Key{Tenant: g.Tenant, Signal: g.Signal, Service: edge.Service}]
}

// addLate records data for a window behind the complete watermark.
func (g *group) addLate(window, now int64) {
	if window < g.lateWindow || now-g.lateAt > lateHold/2 {
		g.lateWindow, g.lateAt = window, now
	}
}
