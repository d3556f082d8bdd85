package handoff

import (
	"context"
	"sync/atomic"
	"time"

	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
)

// Batch is an OTLP export request in transit from ingestion to the service that handles its signal.
type Batch struct {
	// Sender identifies the source WAL and is stable across restarts.
	Sender string
	// Position is the batch's position in the WAL, starting at 1.
	Position uint64
	// TotalItems is the cumulative item count of the WAL, including this batch.
	TotalItems uint64
	// Items is the number of spans, log records or data points.
	Items int
	// Signal is the type of Payload.
	Signal handoffv1.Signal
	// ReceiveTime is when ingestion received the request.
	ReceiveTime time.Time
	// Tenant is empty if unknown.
	Tenant string
	// Payload is the encoded request. It is read-only, and its memory is reused after Done unless
	// Retain was called.
	Payload []byte
	// Checksum is the CRC-32C of Payload, or 0 if not computed.
	Checksum uint32
	// Retain, if not nil, transfers ownership of Payload to the consumer. It may be called once,
	// before Done. The consumer may call free once, at any time; otherwise the payload is garbage
	// collected.
	Retain func() (free func())
	// Reload, if not nil, returns a new copy of Payload until Done is called, so a consumer need
	// not keep it in memory. It fails with the context's error, ErrSourceClosed or a read error.
	Reload func(ctx context.Context) ([]byte, error)
	// Done must be called exactly once, from any goroutine, when every item has been stored,
	// counted or decided. It does not block.
	Done func()
	// Progress is the work that consumers reported for earlier deliveries of the batch.
	Progress Progress
	// OnProgress, if not nil, reports additional work once it is durable. It may be called from any
	// goroutine, does not block and does not retain its argument. Reports can be lost.
	OnProgress func(Progress)
}

// Progress is the committed work on a batch of spans that is not acknowledged yet. It lets a
// consumer continue where another one stopped.
type Progress struct {
	// TraceIDs holds the concatenated IDs of the traces whose spans in the batch are done.
	TraceIDs []byte
	// Counted is set if span metrics include the batch.
	Counted bool
}

// DoneAfter returns a function that calls done on its nth call, for a batch split into n parts.
func DoneAfter(n int, done func()) func() {
	if n <= 1 {
		return done
	}

	left := new(atomic.Int64)
	left.Store(int64(n))
	return func() {
		if left.Add(-1) == 0 {
			done()
		}
	}
}

// Consumer processes the batches of one signal.
type Consumer interface {
	// Push takes ownership of b unless it returns an error. It blocks while the consumer is full,
	// until ctx is done. Each sender pushes from one goroutine in position order. Unfinished
	// batches are redelivered after either side restarts, so consumers must deduplicate by
	// position.
	Push(ctx context.Context, b Batch) error
}
