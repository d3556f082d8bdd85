package score

import (
	"slices"
	"time"
)

// Events accumulates event recall and false alerts over series. The zero value is empty.
type Events struct {
	Total, Found    int // labeled events, and those during which an alert was raised
	FalseAlerts     int // alerts at normal points
	Normal, InAlarm int // normal points, and those at which an anomaly was open
	Days            float64
}

// Add scores one series whose points are step apart. The slices have equal length.
func (e *Events) Add(alerts, open, labels []bool, step time.Duration) {
	e.Days += float64(len(labels)) * step.Hours() / 24
	for _, w := range Windows(labels) {
		e.Total++
		if slices.Contains(alerts[w.Start:w.End+1], true) {
			e.Found++
		}
	}

	for i, label := range labels {
		if label {
			continue
		}
		e.Normal++
		if alerts[i] {
			e.FalseAlerts++
		}
		if open[i] {
			e.InAlarm++
		}
	}
}
