// Package harm measures what the users of a lab application saw, from the log of the load generator.
package harm

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"time"

	"gonum.org/v1/gonum/stat"
)

// These thresholds were chosen before any recording. They only check that an event did what its label says.
const (
	// An operation is slow if it exceeds slowFactor times its healthy 95th percentile, and minSlowMS.
	slowFactor = 2
	minSlowMS  = 250
	// A period is harmed if minHarmed operations of one name, and minHarmedRatio of them, failed or were slow.
	minHarmed      = 3
	minHarmedRatio = 0.2
)

// Result is one line of the log.
type Result struct {
	Operation  string  `json:"operation"`
	StartMS    int64   `json:"start_ms"`
	DurationMS float64 `json:"duration_ms"`
	// Error is empty if the operation succeeded.
	Error string `json:"error"`
}

// Log is a list of results.
type Log []Result

// Read reads a log to which the load generator may be appending. It fails if a complete line is invalid.
func Read(path string) (Log, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}

	var log Log

	for line := range bytes.Lines(text[:bytes.LastIndexByte(text, '\n')+1]) {
		var r Result
		if err := json.Unmarshal(line, &r); err != nil || r.Operation == "" {
			return nil, fmt.Errorf("%s: line %d is not a result, so load.js must not use the console: %.80q", path, len(log)+1, line)
		}

		log = append(log, r)
	}
	return log, nil
}

// Between returns the operations that started in [start, end).
func (l Log) Between(start, end time.Time) (part Log) {
	for _, r := range l {
		if r.StartMS >= start.UnixMilli() && r.StartMS < end.UnixMilli() {
			part = append(part, r)
		}
	}
	return part
}

// FinishedBefore returns the operations that ended before t.
func (l Log) FinishedBefore(t time.Time) (part Log) {
	for _, r := range l {
		if r.StartMS+int64(r.DurationMS) < t.UnixMilli() {
			part = append(part, r)
		}
	}
	return part
}

// Summary describes the operations of a period.
type Summary struct {
	Requests int `json:"requests"`
	Failed   int `json:"failed"`
	// Slow excludes the failed operations.
	Slow     int     `json:"slow"`
	MedianMS float64 `json:"median_ms"`
	P95MS    float64 `json:"p95_ms"`
	// Harmed has the sorted names of the operations that often failed or were slow.
	Harmed []string `json:"harmed_operations,omitempty"`
}

func (s Summary) String() string {
	return fmt.Sprintf("%d operations, %d failed, %d slow, median %.0f ms, p95 %.0f ms, harmed %v",
		s.Requests, s.Failed, s.Slow, s.MedianMS, s.P95MS, s.Harmed)
}

// Summarize compares the log with a healthy period. An operation that is absent there is never slow.
func (l Log) Summarize(healthy Log) Summary {
	s := Summary{Requests: len(l), MedianMS: l.quantile(0.5), P95MS: l.quantile(0.95)}
	usual := healthy.byOperation()
	current := l.byOperation()

	for _, name := range slices.Sorted(maps.Keys(current)) {
		slowMS := max(slowFactor*usual[name].quantile(0.95), minSlowMS)

		var failed, slow int

		for _, r := range current[name] {
			switch {
			case r.Error != "":
				failed++
			case len(usual[name]) > 0 && r.DurationMS > slowMS:
				slow++
			}
		}

		s.Failed += failed
		s.Slow += slow

		if float64(failed+slow) >= max(minHarmed, minHarmedRatio*float64(len(current[name]))) {
			s.Harmed = append(s.Harmed, name)
		}
	}
	return s
}

func (l Log) byOperation() map[string]Log {
	parts := map[string]Log{}
	for _, r := range l {
		parts[r.Operation] = append(parts[r.Operation], r)
	}
	return parts
}

func (l Log) quantile(p float64) float64 {
	if len(l) == 0 {
		return 0
	}

	var durations []float64
	for _, r := range l {
		durations = append(durations, r.DurationMS)
	}

	slices.Sort(durations)
	return stat.Quantile(p, stat.Empirical, durations, nil)
}
