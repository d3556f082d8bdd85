package livetraces

import (
	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/pkg/sampling/threshold"
	"github.com/triflow/triflow/services/assembly/internal/control"
	"github.com/triflow/triflow/services/assembly/internal/model"
)

// Snapshot is a copy of a live trace. It may contain duplicate spans.
type Snapshot struct {
	Spans []model.Spans
	State control.State
}

// Snapshot copies a trace; an unknown one has no spans. It reads the shard before the waiting list,
// so that a closing trace is not missed.
func (buf *Buffer) Snapshot(tenant string, t id.Trace) Snapshot {
	snapshot := Snapshot{Spans: buf.copyOpen(tenant, t)}

	buf.waitingMu.Lock()
	defer buf.waitingMu.Unlock()

	for _, w := range buf.waiting {
		if w.ID == t && w.Tenant == tenant {
			snapshot.Spans = append(snapshot.Spans, w.Encode())
			snapshot.State = max(snapshot.State, w.State)
		}
	}
	return snapshot
}

// copyBatch is the number of spans copied per acquisition of the shard lock.
const copyBatch = 4096

// copyOpen copies the spans of an open trace. The result is partial if the trace closes meanwhile.
func (buf *Buffer) copyOpen(tenant string, t id.Trace) (all []model.Spans) {
	shard := buf.shardOf(&t)
	step := func(from int) (more bool) {
		shard.mu.Lock()
		defer shard.mu.Unlock()

		at, open := shard.index.find(&shard.slots, tenant, &t)
		if !open {
			return false
		}

		found := shard.slots.peek(at, new(Trace))
		until := min(from+copyBatch, len(found.Entries))
		if from < until {
			all = append(all, found.encode(from, until))
		}
		return until < len(found.Entries)
	}

	for from := 0; step(from); {
		from += copyBatch
	}
	return all
}

// Encode returns a copy of the spans of a closed trace.
func (t *Trace) Encode() model.Spans { return t.encode(0, len(t.Entries)) }

// encode copies the spans in [from, until).
func (t *Trace) encode(from, until int) model.Spans {
	var sources []*model.Source
	for _, p := range t.Parts {
		sources = append(sources, &p.Batch.Source)
	}
	return model.Encode(new(otlp.Writer), sources, t.Entries[from:until], threshold.State{})
}
