// Package eventtime defines the windows and time limits that all signals share. Telemetry is
// assigned to windows by its own timestamps, so the result does not depend on when it arrives.
package eventtime

import "time"

const (
	// Step is the length of a window. Windows are aligned to the Unix epoch, exclude their start
	// and include their end, like PromQL ranges.
	Step = 5 * time.Second
	// ExportDelay is the time by which the spans of one trace arrive apart: the default batch delay of
	// the SDKs, and those of a Collector and of assembly.
	ExportDelay = 15 * time.Second
	// MaxLateness is how far data may be behind newer data of its series and still be counted in
	// its own window.
	MaxLateness = 10 * time.Minute
	// MaxSkew is how far a timestamp may be ahead of the time at which ingestion received it.
	MaxSkew = 10 * time.Minute
)

// WindowEnd returns the end, in Unix milliseconds, of the window that contains a timestamp given in
// Unix nanoseconds.
func WindowEnd(unixNano uint64) int64 {
	windows := unixNano / uint64(Step)
	if unixNano%uint64(Step) != 0 {
		windows++
	}
	return int64(windows) * Step.Milliseconds()
}

// TransitTime is how far the spans of a sender may be behind the latest telemetry. An analysis omits that time.
const TransitTime = 10 * time.Second
