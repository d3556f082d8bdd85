package memory

import (
	"context"
	"iter"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

const (
	// The heap may grow by at least minGCPercent between collections, and by at most the runtime's default.
	minGCPercent, defaultGCPercent = 10, 100
	// It may also grow by the allocations of minGCInterval, up to busyGrowthBytes. A quiet process then
	// stays small, and a busy one does not collect a small heap several times a second.
	minGCInterval   = 5 * time.Second
	busyGrowthBytes = 48 << 20
	// scanGrowthPercent is the growth between collections as a percentage of the bytes that one must
	// scan. The CPU time of the collector is inversely proportional to it.
	scanGrowthPercent = 70
	// retainedPercent is the free memory that the runtime may keep, as a percentage of the heap goal.
	retainedPercent = 5
	// minGarbagePercent is the room for garbage in a heap that has outgrown the runtime's limit. The runtime
	// keeps its heap goal 3% below that limit.
	minGarbagePercent = 5
)

// heapStats describes the heap. Sizes are in bytes.
type heapStats struct {
	// live and scanned are results of the last collection.
	live, scanned int64
	// cycles is the number of completed collections.
	cycles int64
	// overhead is the runtime's metadata, the stacks and the unused parts of spans.
	overhead int64
	// total is all memory that the runtime has not returned to the operating system.
	total int64
	// allocated is the sum of all allocations until the time at.
	allocated int64
	at        time.Time
}

// allocatedIn returns the bytes that are allocated in d, at the rate since an earlier state.
func (h heapStats) allocatedIn(d time.Duration, earlier heapStats) int64 {
	elapsed := max(h.at.Sub(earlier.at), time.Millisecond)
	return int64(float64(h.allocated-earlier.allocated) * d.Seconds() / elapsed.Seconds())
}

func readHeapStats() heapStats {
	samples := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"},
		{Name: "/gc/scan/total:bytes"},
		{Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/released:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/gc/cycles/total:gc-cycles"},
		{Name: "/gc/heap/allocs:bytes"},
	}
	metrics.Read(samples)

	value := func(i int) int64 { return int64(samples[i].Value.Uint64()) }
	total := value(2) - value(3)

	return heapStats{
		live: value(0), scanned: value(1), cycles: value(6), total: total, overhead: total - value(4) - value(5),
		allocated: value(7), at: time.Now(),
	}
}

// collections yields the state of the heap now and after each garbage collection, until ctx is done.
// While isUrgent returns true, it starts a collection if a second passes without one.
func collections(ctx context.Context, isUrgent func() bool) iter.Seq[heapStats] {
	return func(yield func(heapStats) bool) {
		for last := int64(-1); ; {
			collected := make(chan struct{})
			runtime.AddCleanup(new(*byte), func(c chan struct{}) { close(c) }, collected)

			heap := readHeapStats()
			if heap.cycles != last && !yield(heap) {
				return
			}

			last = heap.cycles

			// An object that is allocated during a collection survives it, so a timer is needed too.
			select {
			case <-collected:
			case <-ctx.Done():
				return
			case <-time.After(time.Second):
				if isUrgent() {
					runtime.GC()
				}
			}
		}
	}
}

// tuneGC sets the target of the next collection, up to maxPercent and the runtime's limit. previous is
// the state after the collection before.
//
// By default the heap doubles between collections. Under load, most of it is encoded telemetry, which
// has no pointers and costs almost nothing to mark, so that would waste memory without saving CPU.
//
// The runtime returns free pages slowly, and meanwhile faults in others. A memory limit just above the
// target makes it return them as it allocates.
func tuneGC(heap, previous heapStats, maxPercent int, runtimeLimitBytes int64) {
	percent := min(gcPercent(heap.live, heap.scanned, heap.allocatedIn(minGCInterval, previous)), maxPercent)
	debug.SetGCPercent(percent)
	debug.SetMemoryLimit(softLimit(heap, percent, runtimeLimitBytes))
}

// softLimit returns the memory limit of the runtime until the next collection. It exceeds runtimeLimitBytes only if
// no collection could reach that, because the collector would then run continuously and free nothing.
func softLimit(heap heapStats, percent int, runtimeLimitBytes int64) int64 {
	goal := max(heap.live+heap.live/100*int64(percent), busyGrowthBytes)
	wanted := goal + goal/100*retainedPercent + heap.overhead
	reachable := heap.live + heap.live/100*minGarbagePercent + heap.overhead

	return min(wanted, max(runtimeLimitBytes, reachable))
}

// gcPercent returns the GOGC value that lets the heap grow in proportion to the bytes that a collection
// must scan. The work per allocated byte is then the same for any heap. intervalBytes is the
// allocation in minGCInterval.
func gcPercent(liveBytes, scannedBytes, intervalBytes int64) int {
	if liveBytes == 0 { // before the first collection
		return defaultGCPercent
	}

	growth := max(scannedBytes/100*scanGrowthPercent, min(intervalBytes, busyGrowthBytes))

	return int(min(max(100*growth/liveBytes, minGCPercent), defaultGCPercent))
}
