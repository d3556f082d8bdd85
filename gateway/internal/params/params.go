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

// Unix parses a Unix timestamp in the given unit.
func (v *Values) Unix(name string, unit time.Duration, fallback time.Time) time.Time {
	if v.Get(name) == "" {
		return fallback
	}
	return time.Unix(0, int64(v.Units(name, unit, 0)))
}

// Units parses a duration expressed as an integer number of units.
func (v *Values) Units(name string, unit, fallback time.Duration) time.Duration {
	text := v.Get(name)
	if text == "" {
		return fallback
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < 0 || n > math.MaxInt64/int64(unit) {
		v.Reject(name, "%q, want a non-negative integer in units of %v", text, unit)
		return fallback
	}
	return time.Duration(n) * unit
}

// Time parses an RFC 3339 timestamp. It returns the zero time if the parameter is absent.
func (v *Values) Time(name string) time.Time {
	text := v.Get(name)
	if text == "" {
		return time.Time{}
	}
	t, err := time.Parse(time.RFC3339Nano, strings.ReplaceAll(text, " ", "+")) // an unescaped plus decodes to a space
	if err != nil {
		v.Reject(name, "%q, want a time such as 2026-01-02T15:04:05Z", text)
	}
	return t
}

// Duration parses a duration such as 1.5s. It returns 0 if the parameter is absent.
func (v *Values) Duration(name string) time.Duration {
	text := v.Get(name)
	if text == "" {
		return 0
	}
	d, err := time.ParseDuration(text)
	if err != nil || d < 0 {
		v.Reject(name, "%q, want a duration such as 1.5s or 20ms", text)
		return 0
	}
	return d
}

// Number parses a positive integer.
func (v *Values) Number(name string, fallback int) int {
	text := v.Get(name)
	if text == "" {
		return fallback
	}
	n, err := strconv.ParseInt(text, 10, 32)
	if err != nil || n < 1 {
		v.Reject(name, "%q, want a positive integer", text)
		return fallback
	}
	return int(n)
}

// Bool parses a boolean. It returns false if the parameter is absent.
func (v *Values) Bool(name string) bool {
	text := v.Get(name)
	b, err := strconv.ParseBool(text)
	if text != "" && err != nil {
		v.Reject(name, "%q, want true or false", text)
	}
	return b
}
