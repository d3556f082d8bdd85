package router

import (
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/delivery/handoff"
)

// batchLimits bounds a batchBuffer. Both values must be positive.
type batchLimits struct {
	// Window is the maximum time a request is held.
	Window time.Duration
	// Bytes is the maximum total payload size.
	Bytes int
}

// batchBuffer holds requests until their group is ready. It is not safe for concurrent use.
//
// A group is ready when its window, which starts with its first request, has elapsed. If the size
// limit is exceeded, the oldest groups become ready early. Every request is returned exactly once,
// in order within its tenant. After Next returns no batches, the buffer is within both limits.
type batchBuffer struct {
	limits batchLimits
	open   []*group // one per tenant, oldest first
	bytes  int      // size of the open groups
}

type group struct {
	tenant  string
	batches []handoff.Batch
	due     time.Time
}

// Add takes ownership of b.
func (buf *batchBuffer) Add(b handoff.Batch, now time.Time) {
	g := buf.groupOf(b.Tenant, now)
	g.batches = append(g.batches, b)
	buf.bytes += len(b.Payload)
}

// groupOf returns the open group of a tenant, and opens one if there is none.
func (buf *batchBuffer) groupOf(tenant string, now time.Time) *group {
	for _, g := range buf.open {
		if g.tenant == tenant {
			return g
		}
	}

	g := &group{tenant: tenant, due: now.Add(buf.limits.Window)}
	buf.open = append(buf.open, g)
	return g
}

// batchMode selects the groups that Next returns.
type batchMode uint8

// Modes of Next.
const (
	// Due returns only groups that are ready.
	Due batchMode = iota
	// Drain returns all groups.
	Drain
)

// Next removes and returns the next group. If none is ready it returns the time until one will be,
// or 0 if the buffer is empty.
func (buf *batchBuffer) Next(now time.Time, mode batchMode) (batches []handoff.Batch, wait time.Duration) {
	if len(buf.open) == 0 {
		return nil, 0
	}

	oldest := buf.open[0]
	if mode == Due && buf.bytes <= buf.limits.Bytes && oldest.due.After(now) {
		return nil, oldest.due.Sub(now)
	}

	buf.open = slices.Delete(buf.open, 0, 1)
	for _, b := range oldest.batches {
		buf.bytes -= len(b.Payload)
	}
	return oldest.batches, 0
}
