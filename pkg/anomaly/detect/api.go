package detect

import (
	"encoding/json"
	"math"
)

// Options configures a detector.
type Options struct {
	// FalseAlarmsPerDay is the tolerated number of anomalies per day in a healthy series. Zero
	// selects the default.
	FalseAlarmsPerDay float64
}

// DefaultOptions returns the options that the service and the CLI use by default.
func DefaultOptions() Options { return Options{FalseAlarmsPerDay: 0.1} }

func settings() tuning {
	return tuning{Threshold: 6, Window: 240, MinBaseline: 8, Guard: 2, Alpha: 0.1, CloseAfter: 3, AcceptAfter: 360}
}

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
	Score                  float64 // combined score, at least 0
	Expected, Lower, Upper float64 // forecast and normal band, in the unit of the value
}

// Add evaluates a point and then learns from it.
func (s *Series) Add(p Point) Result {
	s.verdict = verdict{}
	status, change, a := s.add(p)
	if change != None {
		s.latest = a
	}
	v := s.verdict
	return Result{status, change, s.open != nil, v.evaluated, math.Abs(v.score), v.expected, v.expected - 3*v.scale, v.expected + 3*v.scale}
}

// Anomaly returns the open anomaly, or else the last one that closed.
func (s *Series) Anomaly() Anomaly { return s.latest }

// CopyFrom makes s an independent copy of src.
func (s *Series) CopyFrom(src *Series) { *s = *src.Clone() }

// Seed starts an empty series from the baseline of a peer of the same kind.
func (s *Series) Seed(peer *Series) { s.base = peer.Clone().base }

// AppendBinary appends the baseline to b.
func (s *Series) AppendBinary(b []byte) ([]byte, error) {
	var rows [][3]float64
	for _, x := range s.base.fifo {
		rows = append(rows, [3]float64{x.y, x.events, x.trials})
	}
	data, err := json.Marshal(rows)
	return append(b, data...), err
}

// MarshalBinary returns the encoded baseline.
func (s *Series) MarshalBinary() ([]byte, error) { return s.AppendBinary(nil) }

// UnmarshalBinary restores the baseline of a series returned by New.
func (s *Series) UnmarshalBinary(data []byte) error {
	var rows [][3]float64
	err := json.Unmarshal(data, &rows)
	for _, x := range rows {
		s.base.add(sample{x[0], x[1], x[2]}, s.options.Alpha)
	}
	return err
}
