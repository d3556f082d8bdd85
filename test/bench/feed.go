package main

import (
	"context"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
)

// feedWindow is the most bytes that assembly may hold undone: more than any of its limits here.
const feedWindow = 1 << 40

// feed hands batches over as ingestion does with those of its log: what is on the connection is not kept, and made again
// if it is asked for. One goroutine pushes.
type feed struct {
	client *handoff.Client
	next   *request
	sample []byte    // of a request; it never changes
	spans  uint64    // handed over
	bodies sync.Pool // of *[]byte
	stop   func() error
}

func newFeed(ctx context.Context, conn grpc.ClientConnInterface, seed uint64) (*feed, error) {
	first, err := newRequest(wideShape(512))
	if err != nil {
		return nil, err
	}
	f := &feed{next: first.with(seed), sample: first.body}
	f.bodies.New = func() any { return new([]byte) }
	f.client = handoff.NewClient(conn, handoff.ClientOptions{Signal: handoffv1.Signal_SIGNAL_TRACES, MaxBytes: feedWindow})
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	ended := make(chan error, 1)
	go func() { ended <- f.client.Run(ctx) }()
	f.stop = func() error {
		cancel()
		return <-ended
	}
	return f, nil
}

// push hands over the next request, of spans that ended just before a time.
func (f *feed) push(ctx context.Context, at time.Time) error {
	return f.give(ctx, f.next.shape.spans, f.batch(at))
}

func (f *feed) batch(at time.Time) handoff.Batch {
	again, body := *f.next, f.bodies.Get().(*[]byte)
	*body = append((*body)[:0], f.next.renew(at)...)
	return handoff.Batch{
		Payload: *body,
		Own:     func() func() { return func() { f.bodies.Put(body) } },
		Read: func(context.Context) ([]byte, error) {
			again := again
			again.body = slices.Clone(f.sample)
			return again.renew(at), nil
		},
	}
}

// give hands over a batch with a payload of so many spans.
func (f *feed) give(ctx context.Context, spans int, b handoff.Batch) error {
	total := f.spans + uint64(spans)
	b.Sender, b.Position, b.TotalItems, b.Items = "bench", total, total, spans
	b.Signal, b.ReceiveTime, b.Done = handoffv1.Signal_SIGNAL_TRACES, time.Now(), func() {}
	if err := f.client.Push(ctx, b); err != nil {
		return err
	}
	f.spans = total
	return nil
}

// flow pushes until ctx ends, as many as are taken or, with a rate, so many spans a second.
func (f *feed) flow(ctx context.Context, rate float64) error {
	start := time.Now()
	for k := 0; ; k++ {
		if rate > 0 {
			due := start.Add(time.Duration(float64(k*f.next.shape.spans) / rate * float64(time.Second)))
			if wait(ctx, time.Until(due)) != nil {
				return nil
			}
		}
		if err := f.push(ctx, time.Now()); err != nil {
			if ctx.Err() != nil {
				return nil
			}
			return err
		}
	}
}
