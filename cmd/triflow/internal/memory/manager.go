package memory

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math"
	"os"
	"runtime/debug"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/triflow/triflow/internal/instrument"
	"github.com/triflow/triflow/pkg/membudget"
	gatewayv1 "github.com/triflow/triflow/proto/gen/triflow/gateway/v1"
)

// inFlightBytes is the growth of the live heap after a pause has begun, from batches and compactions that
// are in progress. Without room for it, the collector would run continuously.
const inFlightBytes = 16 << 20

// Manager manages the memory of a process. Its fields must not change after Run has been called. Its methods are
// then safe for concurrent use.
type Manager struct {
	// Budget divides the limit among caches, buffers and queries.
	Budget *membudget.Budget
	// MaxGCPercent limits the growth of the heap between collections. 0 uses the runtime's default.
	MaxGCPercent int
	// HasConsumer is true if the process consumes a signal, which critical pressure pauses.
	HasConsumer bool
	// IsShortLived is true if the process ends with its input.
	IsShortLived bool

	log   *slog.Logger
	limit memoryLimit
	undo  func() error
}

// NewManager sets the memory limit of the runtime from the limit of the process in bytes, which is detected if it is
// 0. newBudget is called with that limit. The caller must call Close.
func NewManager(limitBytes int64, newBudget func(limitBytes int64) *membudget.Budget, log *slog.Logger) (*Manager, error) {
	limit, undo, err := limitMemory(limitBytes, log)
	if err != nil {
		return nil, err
	}

	return &Manager{Budget: newBudget(limit.process), log: log, limit: limit, undo: undo}, nil
}

// Close restores the initial limit of the runtime.
func (m *Manager) Close() error { return m.undo() }

// Run tunes the garbage collector, unless GOGC is set or the process is short-lived, and updates the memory pressure
// until ctx is done.
func (m *Manager) Run(ctx context.Context) error {
	// Tuning spends CPU to keep a server small, which a command that ends does not need.
	mayTune := os.Getenv("GOGC") == "" && !m.IsShortLived
	if mayTune {
		defer debug.SetGCPercent(defaultGCPercent)
		defer debug.SetMemoryLimit(m.limit.runtime)
	}

	previous := readHeapStats()

	// A paused process allocates too little to start the collection that would end the pause.
	for heap := range collections(ctx, m.isCritical) {
		if mayTune {
			tuneGC(heap, previous, cmp.Or(m.MaxGCPercent, defaultGCPercent), m.limit.runtime)
		}

		previous = heap
		wasTooSmall := m.Budget.IsTooSmall()
		pressure := m.Budget.ObserveHeap(heap.live, m.limit.runtime-inFlightBytes)

		if pressure != membudget.Normal && !wasTooSmall {
			m.log.Warn("the memory limit is too small; restart with a higher limit or send fewer series",
				"limit_bytes", m.limit.process, "live_heap_bytes", heap.live, "delays_telemetry", m.HasConsumer)
		}
	}
	return nil
}

func (m *Manager) isCritical() bool { return m.Budget.Pressure() == membudget.Critical }

// isPaused reports whether memory pressure keeps the consumers of the process from accepting batches.
func (m *Manager) isPaused() bool { return m.HasConsumer && m.isCritical() }

// Observe registers the memory gauges.
func (m *Manager) Observe(meter metric.Meter) error {
	set := instrument.NewSet(meter, "triflow.memory.")
	limit := set.Gauge("limit", "By", "Memory limit of the process, or 0 if it is unknown.")
	live := set.Gauge("live", "By", "Live heap at the last garbage collection.")
	used := set.Gauge("used", "By", "Estimated memory of a cache, buffer or index, by holder.")
	share := set.Gauge("share", "By", "Memory that a cache or buffer may use, by holder.")
	tooSmall := set.Gauge("limit.too_small", "", "1 if the live heap was near the limit in the last five minutes, otherwise 0.")

	_, err := set.Observe(func(_ context.Context, o metric.Observer) error {
		var isTooSmall int64
		if m.Budget.IsTooSmall() {
			isTooSmall = 1
		}

		o.ObserveInt64(tooSmall, isTooSmall)
		o.ObserveInt64(limit, m.limit.process)
		o.ObserveInt64(live, readHeapStats().live)

		for _, u := range m.Budget.Usage() {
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

// Describe returns the memory of the process, for MemoryService.
func (m *Manager) Describe(service string) *gatewayv1.ProcessMemory {
	heap := readHeapStats()
	memory := &gatewayv1.ProcessMemory{
		Service: service, LimitBytes: m.limit.process, RuntimeBytes: heap.total, LiveBytes: heap.live,
		LimitTooSmall: m.Budget.IsTooSmall(), Paused: m.isPaused(),
	}

	for _, u := range m.Budget.Usage() {
		holder := &gatewayv1.MemoryHolder{Name: string(u.Holder), UsedBytes: u.UsedBytes}
		if u.ShareBytes != math.MaxInt64 {
			holder.ShareBytes = u.ShareBytes
		}

		memory.Holders = append(memory.Holders, holder)
	}
	return memory
}
