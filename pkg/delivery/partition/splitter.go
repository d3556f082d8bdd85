package partition

import (
	"context"
	"fmt"
	"sync"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/otlp"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
)

// splitter splits batches into one part per partition. It is not safe for concurrent use.
type splitter struct {
	partitioner partitioner
	pool        *partitionerPool
	writers     *sync.Pool // of *otlp.Writer
	names       [Count]string
	sender      string // the sender from which names were derived

	position uint64 // position of the current batch
	parts    []part
	pushed   int // number of parts already pushed
}

// part is the subset of a batch that belongs to one partition.
type part struct {
	handoff.Batch
	partition int
}

func newSplitter(signal handoffv1.Signal) splitter {
	return splitter{
		partitioner: partitioner{signal: signal}, pool: &partitionerPool{signal: signal},
		writers: &sync.Pool{New: func() any { return new(otlp.Writer) }},
	}
}

// split prepares the parts of b for next. If b is a retry of a partially pushed batch, iteration
// resumes where it stopped.
func (s *splitter) split(b handoff.Batch) {
	if b.Position == s.position && s.pushed < len(s.parts) {
		return
	}
	if b.Sender != s.sender {
		s.sender = b.Sender
		for i := range s.names {
			s.names[i] = fmt.Sprintf("%s#%d", b.Sender, i)
		}
	}
	s.position, s.parts, s.pushed = b.Position, s.parts[:0], 0
	first, single := s.partitioner.assign(b.Payload, b.Tenant)
	if single {
		b.Sender = s.names[first]
		s.parts = append(s.parts, part{b, first})
	} else {
		s.buildParts(b)
	}
	s.partitioner.reset()
}

// next returns the first unpushed part, or nil.
func (s *splitter) next() *part {
	if s.pushed == len(s.parts) {
		return nil
	}
	return &s.parts[s.pushed]
}

// advance marks the part returned by next as pushed.
func (s *splitter) advance() {
	s.parts[s.pushed] = part{} // release the payload
	s.pushed++
}

func (s *splitter) buildParts(b handoff.Batch) {
	var writers [Count]*otlp.Writer
	n := 0
	for partition, items := range s.partitioner.items {
		if items > 0 {
			writers[partition] = s.writers.Get().(*otlp.Writer)
			n++
		}
	}
	s.partitioner.writeTo(&writers)
	done := handoff.DoneAfter(n, b.Done)
	for partition, w := range writers {
		if w != nil {
			s.parts = append(s.parts, part{s.part(b, partition, w, done), partition})
		}
	}
	if b.Retain != nil {
		b.Retain()() // free the original; the parts are copies
	}
}

// part builds the batch for one partition. Reloading it reloads b and splits it again.
func (s *splitter) part(b handoff.Batch, partition int, w *otlp.Writer, done func()) handoff.Batch {
	read, tenant := b.Reload, b.Tenant
	b.Sender, b.Payload, b.Items, b.Checksum = s.names[partition], w.Bytes(), s.partitioner.items[partition], 0
	b.Done, b.Retain, b.Reload = done, nil, nil
	if read == nil {
		return b
	}
	b.Retain = func() func() { return func() { s.writers.Put(w) } }
	b.Reload = func(ctx context.Context) ([]byte, error) {
		payload, err := read(ctx)
		if err != nil {
			return nil, err
		}
		return s.pool.extract(payload, tenant, partition)
	}
	return b
}
