// Package settings reads configuration defaults from struct tags.
package settings

import "github.com/alecthomas/kong"

// Defaults returns a T with each field set to its default tag. It panics if a tag is invalid.
func Defaults[T any]() T {
	var c T
	if err := kong.ApplyDefaults(&c); err != nil {
		panic(err)
	}
	return c
}
