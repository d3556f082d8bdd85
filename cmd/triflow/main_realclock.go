//go:build !virtualclock

package main

import "os"

// hasVirtualClock is true only in the build for replays. See main_virtualclock.go.
const hasVirtualClock = false

func main() {
	os.Exit(run(os.Args[1:], os.Stdout, os.Stderr))
}
