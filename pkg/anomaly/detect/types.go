package detect

// Threshold is the minimum score of a point that opens an anomaly.
const Threshold = 6

// Options configures a detector.
type Options struct {
	// FalseAlarmsPerDay is the tolerated number of anomalies per day in a healthy series. Zero
	// selects the default. Minimum limits keep the actual rate lower for regular noise.
	FalseAlarmsPerDay float64
	// Silence also reports a Rate that stays zero for much longer than its usual gaps.
	Silence bool
}

// DefaultOptions returns the options that the service and the CLI use by default.
func DefaultOptions() Options { return Options{FalseAlarmsPerDay: 0.1} }

// Pattern is the shape of an anomaly.
type Pattern uint8

// Anomaly patterns.
const (
	Spike Pattern = iota
	LevelShift
	Drift
	Variance
	Flatline
)

// String returns the name of the pattern in snake case.
func (p Pattern) String() string {
	return [...]string{"spike", "level_shift", "drift", "variance", "flatline"}[p]
}

// Result is the evaluation of one point.
type Result struct {
	Status                 Status
	Change                 Change
	Open                   bool    // an anomaly is open after this point
	Scored                 bool    // the fields below are set
	Score                  float64 // combined score, at least 0; see Threshold
	Expected, Lower, Upper float64 // forecast and normal band, in the unit of the value
}

// Point is one value at the end of its interval.
type Point struct {
	At     int64 // Unix ns
	Value  float64
	Weight float64 // number of observations, or 0 if unknown
	// Exposure is the seconds that a rate covers times its sampling probability, or 0 if unknown.
	Exposure float64
	// Cumulative makes an Untyped series start as a counter. Decreases can still refute that.
	Cumulative bool
}

// Status reports whether a point was accepted.
type Status int

// Results of Add.
const (
	Accepted  Status = iota
	Late             // at or before the last point
	NotFinite        // the value or weight is NaN or infinite, or the weight is negative
)

// Change is the effect of a point on its series' anomaly.
type Change int

// Anomaly transitions.
const (
	None Change = iota
	Opened
	Extended
	Closed
)

// Anomaly is an interval in which a series deviates from its baseline. Times are in Unix
// nanoseconds.
type Anomaly struct {
	Pattern    Pattern
	Up         bool
	Score      float64 // peak absolute score
	Value      float64 // value at the peak
	Expected   float64 // forecast at the peak
	Scale      float64 // baseline spread, in the unit of the value
	Confidence float64 // highest confidence so far
	Start      int64
	Last       int64
	End        int64 // 0 while the anomaly is open
}
