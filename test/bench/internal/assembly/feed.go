package assembly

import (
	"context"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/triflow/triflow/pkg/delivery/handoff"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
	"github.com/triflow/triflow/test/bench/internal/loadgen"
	"github.com/triflow/triflow/test/harness/program"
)

// feedWindow is the limit on unacknowledged bytes. It is large enough never to apply.
const feedWindow = 1 << 40

// feed sends batches to assembly as ingestion does. It does not retain sent payloads, and
// regenerates them for redelivery. It is not safe for concurrent use.
type feed struct {
	client  *handoff.Client
	request *loadgen.Request
	sample  []byte    // immutable request template
	spans   uint64    // total sent
	bodies  sync.Pool // of *[]byte
	stop    func() error
}

func newFeed(ctx context.Context, conn grpc.ClientConnInterface, seed uint64) (*feed, error) {
	first, err := loadgen.NewRequest(loadgen.WideShape(512))
	if err != nil {
		return nil, err
	}

	f := &feed{request: first.WithSeed(seed), sample: first.Body}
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

// push sends the next request, with spans that end just before the given time.
func (f *feed) push(ctx context.Context, at time.Time) error {
	return f.send(ctx, f.request.Shape.Spans, f.batch(at))
}

func (f *feed) batch(at time.Time) handoff.Batch {
	replay, body := *f.request, f.bodies.Get().(*[]byte)
	*body = append((*body)[:0], f.request.Next(at)...)
	return handoff.Batch{
		Payload: *body,
		Retain:  func() func() { return func() { f.bodies.Put(body) } },
		Reload: func(context.Context) ([]byte, error) {
			replay := replay
			replay.Body = slices.Clone(f.sample)
			return replay.Next(at), nil
		},
	}
}

// send fills in the metadata of b and sends it.
func (f *feed) send(ctx context.Context, spans int, b handoff.Batch) error {
	total := f.spans + uint64(spans)
	b.Sender, b.Position, b.TotalItems, b.Items = "bench", total, total, spans
	b.Signal, b.ReceiveTime, b.Done = handoffv1.Signal_SIGNAL_TRACES, time.Now(), func() {}
	if err := f.client.Push(ctx, b); err != nil {
		return err
	}

	f.spans = total
	return nil
}

// run pushes rate spans per second until ctx is canceled. A rate of 0 is unlimited.
func (f *feed) run(ctx context.Context, rate float64) error {
	start := time.Now()
	for k := 0; ; k++ {
		if rate > 0 {
			due := start.Add(time.Duration(float64(k*f.request.Shape.Spans) / rate * float64(time.Second)))
			if program.Sleep(ctx, time.Until(due)) != nil {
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
