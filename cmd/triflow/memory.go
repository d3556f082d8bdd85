package main

import (
	"fmt"
	"log/slog"
	"os"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"github.com/triflow/triflow/pkg/config/settings"
)

const (
	// The Go memory limit leaves 10% of the process limit free, and at least minHeadroomBytes. The
	// runtime does not count the binary or mapped files, and overshoots during allocation bursts.
	minHeadroomBytes = 48 << 20
	// minMemoryBytes is enough for an idle process.
	minMemoryBytes = 128 << 20
)

// limitMemory derives the runtime's soft memory limit from a process limit in bytes. If limit is 0,
// it defers to GOMEMLIMIT if set, and otherwise uses detectMemory. undo restores the previous
// limit.
func limitMemory(limit int64, log *slog.Logger) (undo func() error, err error) {
	if limit != 0 && limit < minMemoryBytes {
		return nil, fmt.Errorf("--memory-limit must be 0 or at least %v, got %v", settings.Bytes(minMemoryBytes), settings.Bytes(limit))
	}

	source := "setting"
	if limit == 0 {
		if os.Getenv("GOMEMLIMIT") != "" {
			return func() error { return nil }, nil
		}

		limit, source = detectMemory()
	}
	if limit == 0 {
		return func() error { return nil }, nil
	}

	before := debug.SetMemoryLimit(max(limit-max(limit/10, minHeadroomBytes), limit/2)) // limit/2 covers very small cgroups
	log.Info("memory limit set", "limit_bytes", limit, "source", source)
	return func() error { debug.SetMemoryLimit(before); return nil }, nil
}

// detectMemory returns the smaller of the cgroup limit and physical memory, or 0 if both are
// unknown.
func detectMemory() (limit int64, source string) {
	machine, err := memlimit.FromSystem()
	if err != nil {
		machine = 0
	}

	cgroup, err := memlimit.FromCgroup()
	if err == nil && (machine == 0 || cgroup < machine) {
		return int64(cgroup), "cgroup"
	}
	return int64(machine), "machine"
}
