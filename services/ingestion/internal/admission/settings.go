package admission

import (
	"errors"
	"fmt"
	"time"
)

// Settings configures a Controller.
type Settings struct {
	// Bytes is the memory limit for all in-flight requests.
	Bytes int64
	// Reserve is the fraction of Bytes, in (0, 1), set aside for tenants within their share. It
	// should fit the largest request.
	Reserve float64
	// Threshold is the utilization, in (0, 1), at which load shedding starts.
	Threshold float64
	// Tenants is the maximum number of tracked tenants without explicit limits.
	Tenants int
	// Burst is how long unused tokens accumulate. A bucket holds at least one token.
	Burst time.Duration
	// Limits are the initial tenant limits.
	Limits Limits
	// Random returns numbers in [0, 1). It must be safe for concurrent use.
	Random func() float64
}

// Validate returns an error that lists every invalid field.
func (s Settings) Validate() error {
	var errs []error
	check := func(ok bool, format string, args ...any) {
		if !ok {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	check(s.Bytes > 0, "bytes must be at least 1, got %d", s.Bytes)
	check(s.Reserve > 0 && s.Reserve < 1, "reserve must be in (0, 1), got %v", s.Reserve)
	check(s.Threshold > 0 && s.Threshold < 1, "threshold must be in (0, 1), got %v", s.Threshold)
	check(s.Tenants > 0, "tenants must be at least 1, got %d", s.Tenants)
	check(s.Burst > 0, "burst must be positive, got %s", s.Burst)
	check(s.Random != nil, "random is required")
	return errors.Join(append(errs, s.Limits.Validate())...)
}
