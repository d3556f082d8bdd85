// Package settings reads configuration defaults from struct tags, parses durations and sizes, and
// validates ranges.
package settings

import (
	"fmt"
	"time"

	"github.com/alecthomas/kong"
)

// Defaults returns a T with each field set to its default tag. It panics if a tag is invalid.
func Defaults[T any]() T {
	var c T
	if err := kong.ApplyDefaults(&c, Units()); err != nil {
		panic(err)
	}
	return c
}

type number interface {
	~int | ~int64 | ~uint64 | ~float64
}

// CheckRange returns an error that names the setting unless low <= v <= high. It rejects NaN.
func CheckRange[T number](name string, v, low, high T) error {
	if v >= low && v <= high {
		return nil
	}
	return fmt.Errorf("%s must be between %s and %s, got %s", name, format(low), format(high), format(v))
}

// CheckMin returns an error that names the setting unless v >= low. It rejects NaN.
func CheckMin[T number](name string, v, low T) error {
	if v >= low {
		return nil
	}
	return fmt.Errorf("%s must be at least %s, got %s", name, format(low), format(v))
}

func format(v any) string {
	if d, ok := v.(time.Duration); ok {
		return FormatDuration(d)
	}
	return fmt.Sprint(v)
}
