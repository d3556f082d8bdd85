// Package params parses query parameters of the Jaeger and Tempo APIs and collects validation
// errors.
package params

import (
	"fmt"
	"math"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/triflow/triflow/pkg/rpc"
)

// Values holds the parameters of one request. Empty parameters are treated as absent.
type Values struct {
	url.Values
	violations rpc.Violations
}

// Err returns all errors recorded so far, or nil.
func (v *Values) Err() error { return v.violations.Err() }

// Reject records a validation error for a parameter.
func (v *Values) Reject(name, format string, args ...any) {
	v.violations.Add(name, fmt.Sprintf(format, args...))
}

// parse returns a parameter as converted by read, or fallback if it is absent or read rejects it.
func parse[T any](v *Values, name string, fallback T, want string, read func(text string) (value T, ok bool)) T {
	text := v.Get(name)
	if text == "" {
		return fallback
	}

	value, ok := read(text)
	if !ok {
		v.Reject(name, "%q, want %s", text, want)
		return fallback
	}
	return value
}

// Unix parses a Unix timestamp in the given unit.
func (v *Values) Unix(name string, unit time.Duration, fallback time.Time) time.Time {
	if v.Get(name) == "" {
		return fallback
	}
	return time.Unix(0, int64(v.Units(name, unit, 0)))
}

// Units parses a duration expressed as an integer number of units.
func (v *Values) Units(name string, unit, fallback time.Duration) time.Duration {
	return parse(v, name, fallback, "a non-negative integer in units of "+unit.String(), func(text string) (time.Duration, bool) {
		n, err := strconv.ParseInt(text, 10, 64)
		return time.Duration(n) * unit, err == nil && n >= 0 && n <= math.MaxInt64/int64(unit)
	})
}

// Time parses an RFC 3339 timestamp. It returns the zero time if the parameter is absent.
func (v *Values) Time(name string) time.Time {
	return parse(v, name, time.Time{}, "a time such as 2026-01-02T15:04:05Z", func(text string) (time.Time, bool) {
		t, err := time.Parse(time.RFC3339Nano, strings.ReplaceAll(text, " ", "+")) // an unescaped plus decodes to a space
		return t, err == nil
	})
}

// Duration parses a duration such as 1.5s. It returns 0 if the parameter is absent.
func (v *Values) Duration(name string) time.Duration {
	return parse(v, name, 0, "a duration such as 1.5s or 20ms", func(text string) (time.Duration, bool) {
		d, err := time.ParseDuration(text)
		return d, err == nil && d >= 0
	})
}

// Number parses a positive integer.
func (v *Values) Number(name string, fallback int) int {
	return parse(v, name, fallback, "a positive integer", func(text string) (int, bool) {
		n, err := strconv.ParseInt(text, 10, 32)
		return int(n), err == nil && n >= 1
	})
}

// Bool parses a boolean. It returns false if the parameter is absent.
func (v *Values) Bool(name string) bool {
	return parse(v, name, false, "true or false", func(text string) (bool, bool) {
		b, err := strconv.ParseBool(text)
		return b, err == nil
	})
}
