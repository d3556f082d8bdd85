package export

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/triflow/triflow/pkg/delivery/handoff"
)

// maxOpenGroups limits the number of tenants being batched at once.
const maxOpenGroups = 64

// batchGroup holds batches of one tenant that are sent as one request. An OTLP request has a single
// repeated field, so concatenating encoded requests merges them.
type batchGroup struct {
	tenant       string
	batches      []handoff.Batch
	items, bytes int
	due          time.Time // when the group may be sent even if it is not full
}

func (group *batchGroup) add(b handoff.Batch) {
	group.batches = append(group.batches, b)
	group.items += b.Items
	group.bytes += len(b.Payload)
}

func (group *batchGroup) request() exportRequest {
	p := exportRequest{tenant: group.tenant, items: group.items}
	for _, b := range group.batches {
		p.fragments = append(p.fragments, fragment{b.Payload, b.Items})
	}
	return p
}

// batcher merges batches into groups. A due group keeps growing until a worker takes it, so a
// busier backend gets larger requests. It is not safe for concurrent use.
type batcher struct {
	limits BatchConfig
	open   []*batchGroup // one per tenant, ordered by due time
	full   []*batchGroup
}

func (bt *batcher) add(b handoff.Batch, now time.Time) {
	if !wellFramed(b.Payload) { // a truncated field would consume the next batch's bytes
		bt.full = append(bt.full, bt.newGroup(b, now))
		return
	}

	i := bt.findOpen(b.Tenant)
	if i >= 0 && bt.overflows(bt.open[i], b) {
		bt.close(i)
		i = -1
	}

	if i >= 0 {
		bt.open[i].add(b)
	} else {
		bt.open = append(bt.open, bt.newGroup(b, now))
		i = len(bt.open) - 1
	}

	if bt.open[i].items >= bt.limits.Items || bt.open[i].bytes >= bt.limits.Bytes {
		bt.close(i)
	}

	if len(bt.open) > maxOpenGroups {
		bt.close(0)
	}
}

// findOpen returns the index of the open group of a tenant, or -1.
func (bt *batcher) findOpen(tenant string) int {
	for i, group := range bt.open {
		if group.tenant == tenant {
			return i
		}
	}
	return -1
}

// overflows reports whether adding b would make group exceed a limit.
func (bt *batcher) overflows(group *batchGroup, b handoff.Batch) bool {
	return group.items+b.Items > bt.limits.Items || group.bytes+len(b.Payload) > bt.limits.Bytes
}

func (bt *batcher) newGroup(b handoff.Batch, now time.Time) *batchGroup {
	group := &batchGroup{tenant: b.Tenant, due: now.Add(bt.limits.Linger)}
	group.add(b)
	return group
}

func (bt *batcher) close(i int) {
	bt.full = append(bt.full, bt.open[i])
	bt.open = slices.Delete(bt.open, i, i+1)
}

// peek returns the next group to send. If none is ready, it returns the time until one is due, or 0
// if the batcher is empty.
func (bt *batcher) peek(now time.Time) (group *batchGroup, wait time.Duration) {
	switch {
	case len(bt.full) > 0:
		return bt.full[0], 0
	case len(bt.open) == 0:
		return nil, 0
	case bt.open[0].due.After(now):
		return nil, bt.open[0].due.Sub(now)
	}
	return bt.open[0], 0
}

// pop removes the group returned by peek.
func (bt *batcher) pop() {
	if len(bt.full) > 0 {
		bt.full = slices.Delete(bt.full, 0, 1)
	} else {
		bt.open = slices.Delete(bt.open, 0, 1)
	}
}

// runBatcher feeds the workers until ctx is done. It applies backpressure while a full group waits.
func (x *Exporter) runBatcher(ctx context.Context) {
	bt := batcher{limits: x.cfg.Batch}
	timer := time.NewTimer(0)
	defer timer.Stop()

	for {
		in, out := x.in, x.groups
		first, wait := bt.peek(x.deps.Now())
		if first == nil {
			out = nil
		}
		if len(bt.full) > 0 {
			in = nil
		}
		timer.Stop()
		if wait > 0 {
			timer.Reset(wait)
		}

		select {
		case b := <-in:
			bt.add(b, x.deps.Now())
		case out <- first:
			bt.pop()
		case <-timer.C:
		case <-ctx.Done():
			return
		}
	}
}

// wellFramed reports whether b consists of complete protobuf fields.
func wellFramed(b []byte) bool {
	for len(b) > 0 {
		_, _, n := protowire.ConsumeField(b)
		if n < 0 {
			return false
		}

		b = b[n:]
	}
	return true
}
