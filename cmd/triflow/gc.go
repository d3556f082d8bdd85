package main

import (
	"context"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/triflow/triflow/pkg/ctxtime"
)

const (
	gcTuneInterval = 250 * time.Millisecond
	// The heap may grow by at least minGCPercent and minGCGrowthBytes between collections, unless
	// that exceeds the runtime's default.
	minGCPercent, defaultGCPercent = 10, 100
	minGCGrowthBytes               = 24 << 20
)

// tuneGC adjusts the garbage collection target, up to maxPercent, until ctx is done, unless GOGC is set.
//
// By default the heap doubles between collections. Under load, most of it is encoded telemetry, which
// has no pointers and costs almost nothing to mark, so that would waste memory without saving CPU.
func tuneGC(ctx context.Context, maxPercent int) {
	if os.Getenv("GOGC") != "" {
		return
	}

	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/total:bytes"}}
	current := defaultGCPercent
	for range ctxtime.TicksFromNow(ctx, gcTuneInterval) {
		metrics.Read(samples)
		if percent := min(gcPercent(samples[0].Value.Uint64(), samples[1].Value.Uint64()), maxPercent); percent != current {
			current = percent
			debug.SetGCPercent(percent)
		}
	}
	debug.SetGCPercent(defaultGCPercent)
}

// gcPercent returns the GOGC value that lets the heap grow by the bytes that a collection must scan.
// The work per allocated byte is then that of the default setting on a heap full of pointers.
func gcPercent(liveBytes, scannedBytes uint64) int {
	growth := max(scannedBytes, minGCGrowthBytes)
	return int(min(max(100*growth/max(liveBytes, 1), minGCPercent), defaultGCPercent))
}
