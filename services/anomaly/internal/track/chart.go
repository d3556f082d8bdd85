package track

import "github.com/triflow/triflow/pkg/anomaly/detect"

const (
	// samplesBefore and samplesAfter are the samples around an anomaly that its chart includes.
	samplesBefore, samplesAfter = 60, 20
	// warmUpPoints is the number of points that precede a chart and from which its first band is learned.
	warmUpPoints = 60
	// maxPendingSamples is the number of samples from which a chart should be stored.
	maxPendingSamples = 64
)

// Sample is a judged point.
type Sample struct {
	detect.Point
	detect.Result
}

// History returns the stored points of a series in (after, until), oldest first.
type History func(after, until int64) []detect.Point

// chart collects the samples of an anomaly from the point that opened it.
type chart struct {
	pending    []Sample // since the last TakeChart
	after      int      // number of samples after the end
	lacksStart bool     // the samples before the opening point have not been taken
}

func (a *Anomaly) addSample(s Sample) {
	if a.isChartComplete() {
		return
	}
	if a.End != 0 && s.At > a.End {
		a.chart.after++
	}

	a.chart.pending = append(a.chart.pending, s)
}

func (a *Anomaly) isChartComplete() bool { return a.chart.after >= samplesAfter }

// PendingSamples returns the samples that TakeChart has not returned.
func (a *Anomaly) PendingSamples() []Sample { return a.chart.pending }

// IsChartDue reports whether the chart is new, is complete or has many pending samples.
func (a *Anomaly) IsChartDue() bool {
	return a.chart.lacksStart || a.isChartComplete() || len(a.chart.pending) >= maxPendingSamples
}

// TakeChart returns the samples that extend the chart of one of the track's anomalies. The first call
// reads the points before the anomaly from history.
func (t *Track) TakeChart(a *Anomaly, history History) []Sample {
	samples := a.chart.pending
	if a.chart.lacksStart {
		opening := samples[0]
		after := a.Start - (samplesBefore+warmUpPoints)*t.Interval()
		samples = append(t.chartStart(a, history(max(0, after), opening.At), opening.Result), samples...)
	}

	a.chart.pending = nil
	a.chart.lacksStart = false
	return samples
}

// chartStart returns the samples for the points before the one that opened a. Keeping their bands
// would triple the memory of every healthy series, so a new detector estimates them. The points
// within the anomaly get the band of the opening point.
func (t *Track) chartStart(a *Anomaly, points []detect.Point, opening detect.Result) (samples []Sample) {
	detector := t.cfg.newDetector()
	before := 0
	for _, p := range points {
		result := opening
		if p.At < a.Start {
			result = detector.Add(p)
			before++
		}

		samples = append(samples, Sample{p, result})
	}
	return samples[max(0, before-samplesBefore):]
}
