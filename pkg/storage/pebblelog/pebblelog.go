// Package pebblelog silences Pebble's logging. Its background messages are not actionable, and
// relevant errors are returned to callers.
package pebblelog

import "fmt"

// Silent is a pebble.Logger that discards everything except fatal errors.
type Silent struct{}

// Infof does nothing.
func (Silent) Infof(string, ...any) {}

// Errorf does nothing.
func (Silent) Errorf(string, ...any) {}

// Fatalf panics, because Pebble requires that it not return.
func (Silent) Fatalf(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }
