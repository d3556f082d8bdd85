// Package settings reads configuration defaults from struct tags and validates ranges.
package settings

import (
	"fmt"

	"github.com/alecthomas/kong"
)

// Defaults returns a T with each field set to its default tag. It panics if a tag is invalid.
func Defaults[T any]() T {
	var c T
	if err := kong.ApplyDefaults(&c); err != nil {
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
	return fmt.Errorf("%s must be between %v and %v, got %v", name, low, high, v)
}

// CheckMin returns an error that names the setting unless v >= low. It rejects NaN.
func CheckMin[T number](name string, v, low T) error {
	if v >= low {
		return nil
	}
	return fmt.Errorf("%s must be at least %v, got %v", name, low, v)
}
