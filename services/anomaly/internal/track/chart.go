package track

import "github.com/triflow/triflow/pkg/anomaly/detect"

// samplesBefore and samplesAfter are the samples around an anomaly that its chart includes.
const samplesBefore, samplesAfter = 60, 20

// Sample is an evaluated point.
type Sample struct {
	detect.Point
	detect.Result
}

// Chart returns the samples around one of the track's anomalies, oldest first. It computes them from
// a checkpoint, so those up to Final are missing.
func (t *Track) Chart(a Anomaly) (samples []Sample) {
	if a.End != 0 && a.End < t.Final() {
		return nil
	}

	from := &t.checkpoint
	for i := 1; i < len(t.pending) && t.pending[i].Last < a.Start; i++ {
		from = &t.pending[i-1]
	}

	s := t.load(from, nil)
	var before, after int
	s.observe = func(x Sample) {
		if x.At < a.Start {
			before++
		} else if a.End != 0 && x.At > a.End {
			after++
		}
		if after <= samplesAfter {
			samples = append(samples, x)
		}
	}
	t.evaluate(&s, func() bool { return after < samplesAfter })
	return samples[max(0, before-samplesBefore):]
}
