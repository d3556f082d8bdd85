package logstore

import "time"

const (
	// earliest is 2000-01-01. Common unit and epoch mistakes (s, ms, µs, 100 ns ticks since 1601 or
	// year 1, ns since 2001) all produce earlier times.
	earliest = 946684800e9
	// maxAhead limits how far a timestamp may be ahead of the receive time.
	maxAhead = 24 * time.Hour
)

// Times holds a record's timestamps in Unix nanoseconds. Zero means unset.
//
// A timestamp in the wrong unit or from a bad clock would put a record outside every query range
// and distort retention, so implausible timestamps are skipped. The record itself is not modified.
type Times struct {
	Event, Observed uint64
}

// ResolvedTime is the result of Resolve.
type ResolvedTime struct {
	At time.Time // UTC
	// BadEvent and BadObserved report that the timestamp was set but implausible.
	BadEvent, BadObserved bool
}

// Resolve returns the first plausible one of event time, observed time and receive time.
func (t Times) Resolve(received time.Time) ResolvedTime {
	event, observed := plausible(t.Event, received), plausible(t.Observed, received)
	f := ResolvedTime{At: received.UTC(), BadEvent: t.Event != 0 && !event, BadObserved: t.Observed != 0 && !observed}
	switch {
	case event:
		f.At = time.Unix(0, int64(t.Event)).UTC()
	case observed:
		f.At = time.Unix(0, int64(t.Observed)).UTC()
	}
	return f
}

func plausible(nanos uint64, received time.Time) bool {
	return nanos >= earliest && nanos <= uint64(received.Add(maxAhead).UnixNano())
}
