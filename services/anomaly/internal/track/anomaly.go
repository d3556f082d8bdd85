package track

import (
	"slices"

	"github.com/triflow/triflow/pkg/anomaly/detect"
)

// After exactPeaks entries, only a score that is peakGrowth times the last one adds a peak.
const exactPeaks, peakGrowth = 32, 1.25

// Anomaly is a detector's anomaly and the times at which its fields became known.
type Anomaly struct {
	detect.Anomaly
	// Peaks holds the state on opening and after changes of score or confidence. The Last field of an
	// entry is the time of that change.
	Peaks     []detect.Anomaly
	EndDetect int64 // when End was decided

	isTaken bool // see TakeChange
	chart   chart
}

// Detect returns the time of the point that opened the anomaly.
func (a *Anomaly) Detect() int64 { return a.Peaks[0].Last }

// TakeChange reports whether the anomaly has changed since the previous call.
func (a *Anomaly) TakeChange() bool {
	changed := !a.isTaken
	a.isTaken = true
	return changed
}

// Anomalies returns the open anomaly and the ended anomalies that have not been removed, oldest first.
func (t *Track) Anomalies() []*Anomaly { return t.state.Anomalies }

// HasOpenAnomaly reports whether the last anomaly has not ended.
func (t *Track) HasOpenAnomaly() bool {
	all := t.state.Anomalies
	return len(all) > 0 && all[len(all)-1].End == 0
}

// EndAnomaly ends the open anomaly, if there is one, at the last point.
func (t *Track) EndAnomaly() {
	if t.HasOpenAnomaly() {
		t.record(t.detector.Resolve(t.detector.LastAt()))
	}
}

// RemoveFinished removes the ended anomalies whose charts need no further points.
func (t *Track) RemoveFinished() {
	t.state.Anomalies = slices.DeleteFunc(t.state.Anomalies, (*Anomaly).isChartComplete)
}

// RemoveEnded removes all ended anomalies.
func (t *Track) RemoveEnded() {
	t.state.Anomalies = slices.DeleteFunc(t.state.Anomalies, func(a *Anomaly) bool { return a.End != 0 })
}

func (t *Track) record(change detect.Change, a detect.Anomaly) {
	s := &t.state
	switch change {
	case detect.None:
		return
	case detect.Opened:
		s.Anomalies = append(s.Anomalies, &Anomaly{chart: chart{lacksStart: true}})
	}

	open := s.Anomalies[len(s.Anomalies)-1]
	if open.isNewPeak(a) {
		open.Peaks = append(open.Peaks, a)
	}

	open.Anomaly = a
	open.isTaken = false
	if change == detect.Closed {
		open.EndDetect = s.At
	}
}

// isNewPeak reports whether next must be added to a.Peaks. Beyond exactPeaks entries, the score must
// have grown by the factor peakGrowth.
func (a *Anomaly) isNewPeak(next detect.Anomaly) bool {
	n := len(a.Peaks)
	if n == 0 {
		return true
	}
	if next.Score == a.Score && next.Confidence == a.Confidence {
		return false
	}
	return n < exactPeaks || next.Score >= peakGrowth*a.Peaks[n-1].Score
}
