package partition

import (
	"context"
	"fmt"
	"strings"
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
	names       []string   // by partition
	sender      string     // the WAL from which names were derived
	parts       []part
}

// part is the subset of a batch that belongs to one partition.
type part struct {
	handoff.Batch
	partition int
}

func newSplitter(signal handoffv1.Signal, count int) *splitter {
	return &splitter{
		partitioner: partitioner{signal: signal, count: uint64(count)}, pool: &partitionerPool{signal: signal, count: uint64(count)},
		writers: &sync.Pool{New: func() any { return new(otlp.Writer) }}, names: make([]string, count),
	}
}

// senderName returns the name under which consumers know one partition of a WAL.
func senderName(wal string, partition, count int) string {
	return fmt.Sprintf("%s#%d/%d", wal, partition, count)
}

// parseSender reverses senderName. An unsplit WAL is partition 0 of 1.
func parseSender(sender string) (wal string, partition, count int) {
	if at := strings.LastIndexByte(sender, '#'); at >= 0 {
		_, err := fmt.Sscanf(sender[at:], "#%d/%d", &partition, &count)
		inRange := 0 <= partition && partition < count
		if err == nil && inRange && senderName(sender[:at], partition, count) == sender {
			return sender[:at], partition, count
		}
	}

	return sender, 0, 1
}

// split returns the parts of b, whose sender must be the name of the WAL. The result is valid until
// the next call.
func (s *splitter) split(b handoff.Batch) []part {
	s.parts = s.parts[:0]
	if len(s.names) == 1 {
		s.parts = append(s.parts, part{b, 0})
		return s.parts
	}
	if b.Sender != s.sender {
		s.sender = b.Sender
		for i := range s.names {
			s.names[i] = senderName(b.Sender, i, len(s.names))
		}
	}

	first, single := s.partitioner.assign(b.Payload, b.Tenant)
	if single {
		b.Sender = s.names[first]
		s.parts = append(s.parts, part{b, first})
	} else {
		s.buildParts(b)
	}
	s.partitioner.reset()
	return s.parts
}

func (s *splitter) buildParts(b handoff.Batch) {
	var writers [maxCount]*otlp.Writer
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
