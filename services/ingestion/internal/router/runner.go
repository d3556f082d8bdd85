package router

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	"github.com/triflow/triflow/pkg/otlp"
	"github.com/triflow/triflow/services/ingestion/internal/pipeline"
)

// pipelineRunner runs a signal's pipelines for one destination. Each batch is processed once even
// if pushing the output is retried, which keeps pipeline counters exact. It is not safe for
// concurrent use.
type pipelineRunner struct {
	signal      otlp.Signal
	history     *versionHistory
	destination string
	bounds      otlp.Limits // size limits of an output batch
	ledger      *ledger
	now         func() time.Time

	position uint64          // last batch processed
	pending  []handoff.Batch // output that has not been pushed yet
	out      pipeline.Output
}

// push processes batches as one unit and pushes the output to consumer. The batches must be in
// order and share a tenant and a pipeline version. They are acknowledged when all output is.
//
// After a consumer error, calling push with the same batches resumes where it stopped. Undecodable
// input is a permanent error.
func (p *pipelineRunner) push(ctx context.Context, batches []handoff.Batch, consumer handoff.Consumer) error {
	if last := batches[len(batches)-1].Position; p.position != last {
		if err := p.process(batches); err != nil {
			for _, b := range batches {
				p.ledger.reject(b.Position)
			}
			return handoff.Permanent(fmt.Errorf("run pipelines on batch %d: %w", last, err))
		}

		p.position = last
	}

	for len(p.pending) > 0 {
		if err := consumer.Push(ctx, p.pending[0]); err != nil {
			return err
		}

		p.pending[0] = handoff.Batch{} // release the payload
		p.pending = p.pending[1:]
	}
	return nil
}

// pipelinesAt returns the pipelines for a WAL position, or nil if there are none.
func (p *pipelineRunner) pipelinesAt(position uint64) *pipeline.Set {
	return p.history.at(position).sets[p.destination]
}

// process runs the pipelines and stores their output in p.pending.
func (p *pipelineRunner) process(batches []handoff.Batch) error {
	b, done := batches[len(batches)-1], batches[0].Done
	in := pipeline.Input{Signal: p.signal, Payload: b.Payload, Items: b.Items, Tenant: b.Tenant, To: p.destination}
	if len(batches) > 1 {
		b.ReceiveTime = batches[0].ReceiveTime
		if err := merge(batches, &in); err != nil {
			return err
		}

		done = func() {
			for _, b := range batches {
				b.Done()
			}
		}
	}

	set := p.pipelinesAt(b.Position)
	if set == nil { // the batch predates the destination, whose initial checkpoint was not persisted
		for _, b := range batches {
			p.ledger.record(b.Position, pipeline.ItemCounts{RoutedElsewhere: uint64(b.Items)})
		}

		p.pending = p.pending[:0]
		done()
		return nil
	}

	start := p.now()
	in.Elapsed = func() time.Duration { return p.now().Sub(start) }
	if err := set.Run(in, &p.out); err != nil {
		return err
	}

	for i, b := range batches {
		p.ledger.record(b.Position, p.out.Counts[i])
	}

	parts, err := p.split()
	if err != nil {
		return err
	}

	p.pending = slices.Grow(p.pending[:0], len(parts))
	b.Done = handoff.DoneAfter(len(parts), done)
	if len(parts) > 0 {
		isOriginal := len(batches) <= 1 && sameSlice(parts[0].Bytes, b.Payload)
		if !isOriginal { // the payload no longer matches the WAL record
			b.Retain = nil
			b.Reload = nil
			b.Checksum = 0
		}
	}

	for _, part := range parts {
		b.Payload = part.Bytes
		b.Items = part.Items
		p.pending = append(p.pending, b)
	}
	if len(parts) == 0 {
		done()
	}
	return nil
}

// sameSlice reports whether a and b refer to the same memory. They must not both be empty.
func sameSlice(a, b []byte) bool {
	return len(a) == len(b) && &a[0] == &b[0]
}

// merge combines the payloads of batches into in.
func merge(batches []handoff.Batch, in *pipeline.Input) (err error) {
	payloads := make([][]byte, len(batches))
	in.Requests, in.Items = make([]int, len(batches)), 0
	for i, b := range batches {
		payloads[i], in.Requests[i] = b.Payload, b.Items
		in.Items += b.Items
	}

	in.Payload, err = otlp.Join(in.Signal, payloads...)
	return err
}

// split divides the pipeline output into parts within p.bounds.
func (p *pipelineRunner) split() (parts []otlp.Part, err error) {
	for _, part := range p.out.Parts {
		itemsFit := p.bounds.Items == 0 || part.Items <= p.bounds.Items
		bytesFit := p.bounds.Bytes == 0 || len(part.Payload) <= p.bounds.Bytes
		if itemsFit && bytesFit {
			parts = append(parts, otlp.Part{Bytes: part.Payload, Items: part.Items})
			continue
		}

		chunks, err := otlp.Split(p.signal, part.Payload, p.bounds)
		if err != nil {
			return nil, err
		}

		parts = append(parts, chunks...)
	}
	return parts, nil
}
