package membudget

import (
	"context"
	"time"

	"github.com/triflow/triflow/pkg/ctxtime"
)

// Pressure says how close the live heap is to the limit of the Go runtime.
type Pressure int32

// The levels of pressure.
const (
	// Normal does not delay telemetry.
	Normal Pressure = iota
	// High limits the rate at which telemetry is processed.
	High
	// Critical pauses the processing of telemetry, which could otherwise get the process killed.
	Critical
)

const (
	// The pressure follows from the live heap as a percentage of the runtime's limit. The rest of that
	// limit is needed for garbage, fragmentation and the runtime's metadata.
	highPercent, criticalPercent = 75, 85
	// secondsPerLimit sets the rate under High pressure: a signal takes this long to process as many
	// bytes as the memory limit. The spans of an idle timeout of 6 s then take 5% of the limit.
	secondsPerLimit = 128
	// maxDelay is the longest wait of a batch under High pressure. A longer one would split traces.
	maxDelay = time.Second
	// pausePollInterval is how often a paused caller checks the pressure.
	pausePollInterval = 100 * time.Millisecond
)

// ObserveHeap sets the pressure from the result of a garbage collection, and returns it. b must not be
// nil.
func (b *Budget) ObserveHeap(liveBytes, runtimeLimitBytes int64) Pressure {
	p := Normal
	switch {
	case b.limitBytes == 0:
	case liveBytes >= runtimeLimitBytes/100*criticalPercent:
		p = Critical
	case liveBytes >= runtimeLimitBytes/100*highPercent:
		p = High
	}

	b.pressure.Store(int32(p))
	return p
}

// Pressure returns the result of the last ObserveHeap.
func (b *Budget) Pressure() Pressure {
	if b == nil {
		return Normal
	}
	return Pressure(b.pressure.Load())
}

// Wait delays a batch of the given size as the pressure requires. It fails only if ctx is done first.
// The caller must hold nothing that other work needs in order to release memory.
func (b *Budget) Wait(ctx context.Context, sizeBytes int) error {
	for b.Pressure() == Critical {
		if err := ctxtime.Sleep(ctx, pausePollInterval); err != nil {
			return err
		}
	}

	if b.Pressure() == Normal {
		return nil
	}

	seconds := secondsPerLimit * float64(sizeBytes) / float64(b.limitBytes)
	return ctxtime.Sleep(ctx, min(time.Duration(seconds*float64(time.Second)), maxDelay))
}
