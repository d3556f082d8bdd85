// Package phrase writes numbers, routes and errors as people read them, so that every surface shows them alike.
package phrase

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"golang.org/x/text/language"
	"golang.org/x/text/message"
)

// Count returns a rounded number with separators, such as "1,103".
func Count(n float64) string {
	return message.NewPrinter(language.English).Sprintf("%.0f", math.Round(n))
}

// Part returns a phrase such as "53 of 138".
func Part(part, total float64) string { return Count(part) + " of " + Count(total) }

// Number returns a number with three significant digits, or all digits of a larger integer.
func Number(n float64) string {
	if math.Abs(n) >= 100 && math.Abs(n) < 1e12 {
		return Count(n)
	}

	return strconv.FormatFloat(n, 'g', 3, 64)
}

// Percent returns a share from 0 to 1 in percent. It never rounds to 0% or 100%.
func Percent(share float64) string {
	switch percent := 100 * share; {
	case percent > 0 && percent < 0.1:
		return "<0.1%"
	case percent > 0 && percent < 0.95:
		return fmt.Sprintf("%.1f%%", percent)
	case percent < 100:
		return fmt.Sprintf("%.0f%%", min(percent, 99))
	}

	return "100%"
}

// Rate returns the rate of a count in some seconds, such as "3.5/min".
func Rate(count, seconds float64) string {
	if count == 0 || seconds == 0 {
		return "0/min"
	}

	rate := 60 * count / seconds
	if rate < 9.95 {
		return strconv.FormatFloat(rate, 'g', 2, 64) + "/min"
	}

	return Count(rate) + "/min"
}

// Seconds returns a measured time, such as "4.3 ms" or "23 s".
func Seconds(s float64) string {
	switch {
	case s < 0.00995:
		return fmt.Sprintf("%.1f ms", s*1000)
	case s < 0.9995:
		return fmt.Sprintf("%.0f ms", s*1000)
	case s < 9.95:
		return fmt.Sprintf("%.1f s", s)
	}

	return fmt.Sprintf("%.0f s", s)
}

// Bytes returns a size with a binary prefix, such as "1.5 MiB".
func Bytes(n float64) string {
	unit := "B"

	for _, larger := range []string{"KiB", "MiB", "GiB", "TiB"} {
		if math.Abs(n) >= 1024 {
			n /= 1024
			unit = larger
		}
	}

	return Number(n) + " " + unit
}

// Plural returns a count with its noun, which must have a regular plural.
func Plural(n float64, noun string) string {
	if math.Round(n) == 1 {
		return "1 " + noun
	}

	return Count(n) + " " + noun + "s"
}

// Capitalize is for our own words, which are in ASCII. s must not be empty.
func Capitalize(s string) string { return strings.ToUpper(s[:1]) + s[1:] }

// Join joins the parts that are not empty.
func Join(separator string, parts ...string) string {
	var kept []string

	for _, part := range parts {
		if part != "" {
			kept = append(kept, part)
		}
	}

	return strings.Join(kept, separator)
}

// List joins some names, as in "a, b and c".
func List(names []string) string {
	if len(names) < 2 {
		return strings.Join(names, "")
	}

	return strings.Join(names[:len(names)-1], ", ") + " and " + names[len(names)-1]
}
