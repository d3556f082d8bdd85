package main

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math"
	"os"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/triflow/triflow/internal/instrument"
	"github.com/triflow/triflow/pkg/config/settings"
	"github.com/triflow/triflow/pkg/membudget"
)

const (
	// The Go memory limit leaves 10% of the process limit free, and at least minHeadroomBytes. The
	// runtime does not count the binary or mapped files, and overshoots during allocation bursts.
	minHeadroomBytes = 48 << 20
	// inFlightBytes is the growth of the live heap after a pause has begun, from batches and compactions that
	// are in progress. Without room for it, the collector would run continuously.
	inFlightBytes = 16 << 20
	// minMemoryBytes is enough for an idle process.
	minMemoryBytes = 128 << 20
)

// memoryLimit holds the limits of a process, in bytes.
type memoryLimit struct {
	process int64 // 0 if unknown
	runtime int64 // soft limit of the Go runtime
}

// limitMemory derives the runtime's soft memory limit from a process limit in bytes, and sets it. If
// limit is 0, it defers to GOMEMLIMIT if set, and otherwise uses detectMemory. undo restores the
// runtime's initial limit.
func limitMemory(limit int64, log *slog.Logger) (_ memoryLimit, undo func() error, err error) {
	if limit != 0 && limit < minMemoryBytes {
		return memoryLimit{}, nil, fmt.Errorf("--memory-limit must be 0 or at least %v, got %v", settings.Bytes(minMemoryBytes), settings.Bytes(limit))
	}

	initial, hasEnv := int64(math.MaxInt64), os.Getenv("GOMEMLIMIT") != ""
	if hasEnv {
		initial = debug.SetMemoryLimit(-1)
	}

	undo = func() error {
		debug.SetMemoryLimit(initial)
		return nil
	}

	source := "setting"
	if limit == 0 && !hasEnv {
		limit, source = detectMemory()
	}

	switch {
	case limit == 0 && initial == math.MaxInt64:
		return memoryLimit{runtime: initial}, undo, nil
	case limit == 0:
		return memoryLimit{process: initial, runtime: initial}, undo, nil
	}

	runtimeLimit := max(limit-max(limit/10, minHeadroomBytes), limit/2) // limit/2 covers very small cgroups
	debug.SetMemoryLimit(runtimeLimit)
	log.Info("memory limit set", "limit_bytes", limit, "source", source)
	return memoryLimit{process: limit, runtime: runtimeLimit}, undo, nil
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

// manageMemory tunes the garbage collector, unless GOGC is set or the input is finite, and updates the memory pressure until
// ctx is done.
func (p *process) manageMemory(ctx context.Context) error {
	// Tuning spends CPU to keep a server small, which a command that ends does not need.
	mayTune := os.Getenv("GOGC") == "" && p.inputEnd == nil
	if mayTune {
		defer debug.SetGCPercent(defaultGCPercent)
		defer debug.SetMemoryLimit(p.limit.runtime)
	}

	// A paused process allocates too little to start the collection that would end the pause.
	for heap := range collections(ctx, p.isCritical) {
		if mayTune {
			tuneGC(heap, cmp.Or(p.maxGCPercent, defaultGCPercent), p.limit.runtime)
		}

		wasTooSmall := p.memory.IsTooSmall()
		pressure := p.memory.ObserveHeap(heap.live, p.limit.runtime-inFlightBytes)

		if pressure != membudget.Normal && !wasTooSmall {
			p.log.Warn("the memory limit is too small; restart with a higher limit or send fewer series",
				"limit_bytes", p.limit.process, "live_heap_bytes", heap.live, "delays_telemetry", p.hasConsumer)
		}
	}
	return nil
}

func (p *process) isCritical() bool { return p.memory.Pressure() == membudget.Critical }

// isPaused reports whether memory pressure keeps the consumers of the process from accepting batches.
func (p *process) isPaused() bool { return p.hasConsumer && p.isCritical() }

// observeMemory registers the memory gauges.
func (p *process) observeMemory() error {
	set := instrument.NewSet(p.meter("memory"), "triflow.memory.")
	limit := set.Gauge("limit", "By", "Memory limit of the process, or 0 if it is unknown.")
	live := set.Gauge("live", "By", "Live heap at the last garbage collection.")
	used := set.Gauge("used", "By", "Estimated memory of a cache, buffer or index, by holder.")
	share := set.Gauge("share", "By", "Memory that a cache or buffer may use, by holder.")
	tooSmall := set.Gauge("limit.too_small", "", "1 if the live heap was near the limit in the last five minutes, otherwise 0.")

	_, err := set.Observe(func(_ context.Context, o metric.Observer) error {
		var isTooSmall int64
		if p.memory.IsTooSmall() {
			isTooSmall = 1
		}

		o.ObserveInt64(tooSmall, isTooSmall)
		o.ObserveInt64(limit, p.limit.process)
		o.ObserveInt64(live, readHeapStats().live)

		for _, u := range p.memory.Usage() {
			holder := metric.WithAttributes(attribute.String("holder", string(u.Holder)))
			o.ObserveInt64(used, u.UsedBytes, holder)
			if u.ShareBytes != math.MaxInt64 {
				o.ObserveInt64(share, u.ShareBytes, holder)
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("register memory metrics: %w", err)
	}
	return nil
}
