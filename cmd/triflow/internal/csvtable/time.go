package csvtable

import (
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	// maxUnixSeconds keeps timestamps representable as Unix nanoseconds.
	maxUnixSeconds = math.MaxInt64 / 1e9
	// minUnixSeconds, in 1985, is the earliest time in a smaller unit. It excludes dates such as 202603041000.
	minUnixSeconds = 5e8
)

// dateOrder is the order of the numbers in a date that does not show it.
type dateOrder struct {
	name    string
	layouts []string
}

var (
	// dateAndClock splits a timestamp before its time of day.
	dateAndClock = regexp.MustCompile(`^(.+?)(?:,? +|T)(\d{1,2}:\d\d.*)$`)

	// No locale writes the month first with points. Slashes are replaced by hyphens before parsing.
	dateOrders = []dateOrder{
		{name: "day, month, year", layouts: []string{"2-1-2006", "2-1-06", "2.1.2006", "02.01.06"}},
		{name: "month, day, year", layouts: []string{"1-2-2006", "1-2-06"}},
		{name: "year, month, day", layouts: []string{"06-01-02"}},
	}
	unambiguousDates = []string{
		"2006-1-2", "2006.1.2", "2 Jan 2006", "2 January 2006", "2-Jan-2006", "2-Jan-06", "Jan 2, 2006", "January 2, 2006", "Jan 2 2006",
	}

	// The zones are written as by RFC 3339, PostgreSQL, strftime and BigQuery.
	clocks = []string{
		"15:04:05", "15:04", "15:04:05Z07:00", "15:04:05Z07", "15:04:05Z0700", "15:04:05 UTC", "15:04:05 Z07:00", "15:04:05 Z0700",
		"3:04:05 PM", "3:04 PM", "3:04:05PM", "3:04PM",
	}
)

// Times parses the timestamps of a column, whose dates all have the same order. It is safe for concurrent use.
//
// A timestamp is Unix time, whose size shows its unit from seconds to nanoseconds, or a date with an
// optional time of day. Without a zone it is in UTC. It must be from 1678 to 2261.
type Times struct {
	column int
	// orders has the orders that the dates of the column allow.
	orders []dateOrder
}

// Times returns the parser for a column. A date that only one order can explain, such as 13/04/2026, determines that order.
func (t *Table) Times(column int) Times {
	orders := dateOrders

	for row, err := range t.Rows() {
		if err != nil || len(orders) == 1 {
			break // the caller gets an error from Rows
		}

		if allowed, _ := readings(row.Cells[column], orders); len(allowed) > 0 {
			orders = allowed
		}
	}

	return Times{column: column, orders: orders}
}

// IsTime reports whether a cell is a timestamp with any order of its date.
func IsTime(cell string) bool {
	allowed, _ := readings(cell, dateOrders)
	return len(allowed) > 0
}

// Parse returns the timestamp of a row in UTC. The error names the line.
func (p Times) Parse(row Row) (time.Time, error) {
	cell := row.Cells[p.column]
	allowed, times := readings(cell, p.orders)

	switch times = slices.CompactFunc(times, time.Time.Equal); {
	case len(times) == 1:
		return times[0], nil
	case len(times) > 1:
		return time.Time{}, row.Errorf("the date in %.40q may be %s or %s, and no other row shows its order; format the dates as YYYY-MM-DD",
			cell, times[0].Format("2 January 2006"), times[1].Format("2 January 2006"))
	case len(allowed) == 0 && IsTime(cell):
		return time.Time{}, row.Errorf("the date in %.40q must have the order %s like other rows; format the dates as YYYY-MM-DD", cell, p.orders[0].name)
	}

	return time.Time{}, row.Errorf("timestamp must be RFC 3339, YYYY-MM-DD hh:mm:ss or Unix time, from 1678 to 2261, got %.40q", cell)
}

// readings returns the orders with which a cell is a timestamp, and the times that it can mean.
func readings(cell string, orders []dateOrder) (allowed []dateOrder, times []time.Time) {
	if v, err := strconv.ParseFloat(cell, 64); err == nil {
		if t, ok := unixTime(v); ok {
			return orders, []time.Time{t}
		}

		return nil, nil
	}

	// Some locales put a no-break space before AM and PM.
	date, clock := strings.ToUpper(strings.Join(strings.Fields(cell), " ")), "00:00:00"
	if parts := dateAndClock.FindStringSubmatch(date); parts != nil {
		date, clock = parts[1], parts[2]
	}

	date = strings.ReplaceAll(date, "/", "-")

	if t, ok := parseDateAndClock(unambiguousDates, date, clock); ok {
		return orders, []time.Time{t}
	}

	for _, order := range orders {
		if t, ok := parseDateAndClock(order.layouts, date, clock); ok {
			allowed = append(allowed, order)
			times = append(times, t)
		}
	}

	return allowed, times
}

func parseDateAndClock(dateLayouts []string, date, clock string) (time.Time, bool) {
	day, isDate := parseAny(dateLayouts, date)
	if !isDate {
		return time.Time{}, false
	}

	c, isClock := parseAny(clocks, clock)
	_, offsetSeconds := c.Zone()
	t := time.Date(day.Year(), day.Month(), day.Day(), c.Hour(), c.Minute(), c.Second()-offsetSeconds, c.Nanosecond(), time.UTC)

	return t, isClock && math.Abs(float64(t.Unix())) < maxUnixSeconds
}

func parseAny(layouts []string, text string) (time.Time, bool) {
	for _, layout := range layouts {
		if t, err := time.ParseInLocation(layout, text, time.UTC); err == nil {
			return t, true
		}
	}

	return time.Time{}, false
}

func unixTime(v float64) (time.Time, bool) {
	for _, perSecond := range []float64{1, 1e3, 1e6, 1e9} {
		seconds := v / perSecond
		isPlausible := perSecond == 1 || seconds >= minUnixSeconds

		if isPlausible && math.Abs(seconds) < maxUnixSeconds {
			return time.UnixMicro(int64(math.Round(seconds * 1e6))).UTC(), true
		}
	}
	return time.Time{}, false
}
