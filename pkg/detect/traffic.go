package detect

import (
	"slices"
	"time"
)

const (
	week = 7 * Day
	// trafficHours covers the same hour of the previous week and its neighbors.
	trafficHours = 7*24 + 2
	// minHourWindows is the half of an hour from which its rate is known.
	minHourWindows = 360
	// minSimilarDays is the number of working days that give an expectation within the first week.
	minSimilarDays = 3
)

// traffic has the number of entries of a service in each hour of the last week. The zero value is empty.
type traffic struct {
	// Hours is indexed by hour.Number modulo trafficHours.
	Hours []hour

	// cached is the result of expected for the half hour that ends at cachedUntil.
	cached      float64
	cachedUntil int64
}

// hour counts the requests in the healthy windows of an hour.
type hour struct {
	// Number counts from the Unix epoch.
	Number            int64
	Requests, Windows float64
}

func hourOf(at int64) int64 { return max(0, (at-1)/time.Hour.Milliseconds()) }

// add records the requests of some windows.
func (t *traffic) add(end int64, windows, requests float64) {
	if len(t.Hours) != trafficHours {
		t.Hours = make([]hour, trafficHours)
	}

	number := hourOf(end)

	h := &t.Hours[number%trafficHours]
	if h.Number != number {
		*h = hour{Number: number}
	}

	h.Requests += requests
	h.Windows += windows
}

// expected returns a low estimate of the requests in a window, or 0 if there is none. It is the second lowest rate at
// that time on the earlier working days or weekend days in UTC, and at most the rate of the previous week.
func (t *traffic) expected(at int64) float64 {
	if len(t.Hours) != trafficHours {
		return 0
	}

	if halfHour := time.Hour.Milliseconds() / 2; at > t.cachedUntil {
		t.cachedUntil = (at + halfHour - 1) / halfHour * halfHour
		t.cached = t.estimate(at)
	}

	return t.cached
}

func (t *traffic) estimate(at int64) float64 {
	var similar []float64

	for lag := Day; lag <= week; lag += Day {
		earlier := at - lag.Milliseconds()

		if rate, ok := t.rateAround(earlier); ok && isWeekend(earlier) == isWeekend(at) {
			similar = append(similar, rate)
		}
	}

	slices.Sort(similar)

	if lastWeek, ok := t.rateAround(at - week.Milliseconds()); ok {
		return min(lastWeek, similar[min(1, len(similar)-1)])
	}
	if len(similar) >= minSimilarDays {
		return similar[1]
	}

	return 0
}

// rateAround returns the lower rate of the two hours that are nearest to a time.
func (t *traffic) rateAround(at int64) (perWindow float64, ok bool) {
	halfHour := time.Hour.Milliseconds() / 2

	before, hasBefore := t.rateOf(hourOf(at - halfHour))
	after, hasAfter := t.rateOf(hourOf(at + halfHour))

	return min(before, after), hasBefore && hasAfter
}

func (t *traffic) rateOf(number int64) (perWindow float64, ok bool) {
	h := t.Hours[number%trafficHours]
	if h.Number != number || h.Windows < minHourWindows {
		return 0, false
	}

	return h.Requests / h.Windows, true
}

func isWeekend(at int64) bool {
	weekday := time.UnixMilli(at - 1).UTC().Weekday()
	return weekday == time.Saturday || weekday == time.Sunday
}
