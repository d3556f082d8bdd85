package handoff

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sort"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/internal/ctxtime"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
)

// outboxBytes limits the unsent payloads in memory. A larger batch is admitted on its own.
const outboxBytes = 4 << 20

// ClientOptions configures a Client. Only Signal is required.
type ClientOptions struct {
	Signal     handoffv1.Signal
	MaxBatches int   // limit on unacknowledged batches; default 65536
	MaxBytes   int64 // limit on unacknowledged bytes, at least the consumer's capacity; default 512 MiB
	// QueueWhileDisconnected lets Push queue reloadable batches without their payloads while no
	// stream is open, so that one unavailable consumer does not block a sender's other clients.
	QueueWhileDisconnected bool
	Logger                 *slog.Logger
}

// Client is a Consumer that forwards one sender's batches to a remote Server. It frees a reloadable
// payload as soon as it has been written to the connection.
type Client struct {
	conn    grpc.ClientConnInterface
	opts    ClientOptions
	window  *window       // unacknowledged batches
	outbox  *window       // unsent payloads
	notify  chan struct{} // signaled when there may be batches to send
	stopped chan struct{} // closed when Run returns
	onFault func(Fault)

	mu           sync.Mutex    // guards the fields below; never held during I/O
	disconnected chan struct{} // closed while no stream is open
	sender       string
	unacked      []unackedBatch // sorted by position
	sent         int            // number of unacked batches sent on the current stream
	acked        uint64
}

type unackedBatch struct {
	Batch
	bytes      int64
	leftOutbox bool
}

// NewClient returns a client that sends on conn once Run is called.
func NewClient(conn grpc.ClientConnInterface, o ClientOptions) *Client {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}

	c := &Client{
		conn: conn, opts: o, window: newWindow(o.MaxBatches, o.MaxBytes), outbox: newWindow(o.MaxBatches, outboxBytes),
		notify: make(chan struct{}, 1), stopped: make(chan struct{}), disconnected: make(chan struct{}), onFault: func(Fault) {},
	}
	close(c.disconnected)
	return c
}

// OnFault registers a callback for every delivery fault, including repeats. It must be called
// before Run. f is called from one goroutine and must not block.
func (c *Client) OnFault(f func(Fault)) { c.onFault = f }

// Push takes ownership of b and resends it on each new stream until it is acknowledged. It blocks
// while the unacknowledged or unsent limit is reached, until ctx is done or Run returns
// (ErrStopped). A duplicate is not sent again, but its Done is called. A batch that the server
// permanently rejects is logged and marked done.
func (c *Client) Push(ctx context.Context, b Batch) error {
	if b.Signal != c.opts.Signal {
		return Permanent(fmt.Errorf("push batch %d of %s: got signal %v, expected %v", b.Position, b.Sender, b.Signal, c.opts.Signal))
	}

	select {
	case <-c.stopped:
		return fmt.Errorf("push batch %d of %s: %w", b.Position, b.Sender, ErrStopped)
	default:
	}

	n := int64(len(b.Payload))
	if err := c.window.acquire(ctx, n, c.stopped); err != nil {
		return fmt.Errorf("push batch %d of %s: %w", b.Position, b.Sender, err)
	}

	b.Progress.TraceIDs = slices.Clip(b.Progress.TraceIDs) // the parts of a batch share the array
	u := unackedBatch{Batch: b, bytes: n}
	if err := c.reserveOutbox(ctx, &u); err != nil {
		c.window.release(n)
		return fmt.Errorf("push batch %d of %s: %w", b.Position, b.Sender, err)
	}

	queued, err := c.enqueue(u)
	if !queued {
		if !u.leftOutbox {
			c.outbox.release(n)
		}
		c.window.release(n)
	}
	return err
}

// reserveOutbox waits for outbox capacity, or drops the payload; see QueueWhileDisconnected.
func (c *Client) reserveOutbox(ctx context.Context, u *unackedBatch) error {
	if !c.opts.QueueWhileDisconnected || u.Reload == nil {
		return c.outbox.acquire(ctx, u.bytes, c.stopped)
	}
	c.mu.Lock()
	disconnected := c.disconnected
	c.mu.Unlock()
	err := c.outbox.acquire(ctx, u.bytes, disconnected)
	if !errors.Is(err, ErrStopped) {
		return err
	}

	select {
	case <-c.stopped:
		return err
	default:
	}
	if u.Retain != nil {
		u.Retain()()
	}

	u.Payload, u.leftOutbox = nil, true
	return nil
}

// WaitIdle waits until all pushed batches are done. It returns false if ctx is done first.
func (c *Client) WaitIdle(ctx context.Context) bool { return c.window.waitIdle(ctx) }

// Pending returns the number of unacknowledged batches.
func (c *Client) Pending() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.unacked)
}

// Unacknowledged transfers the unacknowledged batches to the caller, in order. It must be called
// after Run has returned. A batch without a Payload must be reloaded.
func (c *Client) Unacknowledged() []Batch {
	c.mu.Lock()
	defer c.mu.Unlock()

	batches := make([]Batch, len(c.unacked))
	for i, u := range c.unacked {
		if batches[i] = u.Batch; u.Payload == nil {
			batches[i].Retain = nil // already called
		}
	}

	c.unacked, c.sent = nil, 0
	return batches
}

// enqueue appends the batch and returns true unless it is already queued or acknowledged.
func (c *Client) enqueue(u unackedBatch) (bool, error) {
	b := u.Batch
	c.mu.Lock()
	if c.sender == "" {
		c.sender = b.Sender
	}

	n := len(c.unacked)
	switch {
	case b.Sender != c.sender:
		c.mu.Unlock()
		return false, Permanent(fmt.Errorf("push batch %d of %s: client is bound to sender %s", b.Position, b.Sender, c.sender))
	case n > 0 && b.Position > c.unacked[n-1].Position, n == 0 && b.Position > c.acked:
		c.unacked = append(c.unacked, u)
		c.mu.Unlock()
		c.wake()
		return true, nil
	}
	defer c.mu.Unlock()

	i := sort.Search(n, func(i int) bool { return c.unacked[i].Position >= b.Position })
	if i < n && c.unacked[i].Position == b.Position {
		before := c.unacked[i].Done
		c.unacked[i].Done = func() { before(); b.Done() }
		return false, nil
	}
	b.Done() // safe under mu because Done does not block
	return false, nil
}

func (c *Client) wake() {
	select {
	case c.notify <- struct{}{}:
	default:
	}
}

// Run maintains a stream until ctx is done and must be called only once. Done is never called for
// batches that are still unacknowledged.
func (c *Client) Run(ctx context.Context) error {
	defer close(c.stopped)

	wait := newBackoff()
	for ctx.Err() == nil {
		before := c.position()
		err := c.stream(ctx)
		if ctx.Err() != nil {
			break
		}

		rejected, dropped := c.dropRejected(err)
		level := slog.LevelInfo
		if f, isFault := faultOf(err); isFault {
			level, f.Items = slog.LevelWarn, uint64(rejected.Items)
			c.onFault(f)
		}
		if dropped || c.position() > before || status.Code(err) == codes.Aborted {
			wait.Reset()
		}

		delay := wait.NextBackOff()
		c.opts.Logger.Log(ctx, level, "handoff stream ended; reconnecting", "error", err, "wait", delay)
		_ = ctxtime.Sleep(ctx, delay) // the loop checks ctx
	}
	return nil
}

func (c *Client) position() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.acked
}

// stream opens a stream, resends all unacknowledged batches and runs until the stream fails.
func (c *Client) stream(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	c.mu.Lock()
	c.sent = 0
	c.mu.Unlock()
	s, err := c.conn.NewStream(ctx, &handoffv1.HandoffService_ServiceDesc.Streams[0], handoffv1.HandoffService_Push_FullMethodName,
		grpc.ForceCodecV2(frameCodec{}))
	if err != nil {
		cancel()
		return err
	}

	disconnected := make(chan struct{})
	c.mu.Lock()
	c.disconnected = disconnected
	c.mu.Unlock()
	var wg sync.WaitGroup
	wg.Go(func() { c.send(ctx, s) })
	defer wg.Wait()
	defer close(disconnected)
	defer cancel()

	for reportedDuplicates := uint64(0); ; {
		r := new(handoffv1.PushResponse)
		if err := s.RecvMsg(r); err != nil {
			return err
		}
		if n := r.GetDuplicates(); n > reportedDuplicates {
			c.onFault(Fault{Kind: Duplicate, Batches: n - reportedDuplicates, Message: fmt.Sprintf("%d duplicate batches on the stream", n-reportedDuplicates)})
			reportedDuplicates = n
		}
		c.acknowledge(r.GetDonePosition())
		c.recordProgress(r.GetProgress())
	}
}

// send writes batches until the stream ends. Stream errors surface in RecvMsg.
func (c *Client) send(ctx context.Context, s grpc.ClientStream) {
	for sequence := uint64(1); ; {
		b, ok := c.nextUnsent(ctx)
		if !ok {
			return
		}

		f, err := b.frame(ctx, sequence)
		if ctx.Err() != nil || errors.Is(err, ErrSourceClosed) {
			return // the batch is redelivered from the WAL after a restart
		}
		if err != nil {
			c.opts.Logger.Error("batch lost", "sender", b.Sender, "position", b.Position, "items", b.Items, "error", err)
			c.drop(b.Position)
			continue
		}
		if s.SendMsg(f) != nil {
			return
		}
		sequence++
	}
}

// frame encodes b, reloading its payload if necessary.
func (b Batch) frame(ctx context.Context, sequence uint64) (*frame, error) {
	payload, sum := b.Payload, b.Checksum
	var free func()
	switch {
	case payload == nil:
		var err error
		if payload, err = b.Reload(ctx); err != nil {
			return nil, err
		}
	case b.Retain != nil && b.Reload != nil:
		free = b.Retain()
	}
	if sum == 0 {
		sum = Checksum(payload)
	}
	return newFrame(b, payload, sum, sequence, free), nil
}

// nextUnsent waits for the next batch to send on this stream, or returns false when ctx is done.
// Ownership of a reloadable payload passes to the caller.
func (c *Client) nextUnsent(ctx context.Context) (Batch, bool) {
	for ctx.Err() == nil {
		c.mu.Lock()
		if c.sent < len(c.unacked) {
			u := &c.unacked[c.sent]
			b := u.Batch
			if u.Reload != nil {
				u.Payload = nil
			}

			first := !u.leftOutbox
			u.leftOutbox = true
			c.sent++
			c.mu.Unlock()
			if first {
				c.outbox.release(u.bytes)
			}
			return b, true
		}
		c.mu.Unlock()

		select {
		case <-c.notify:
		case <-ctx.Done():
		}
	}
	return Batch{}, false
}

// acknowledge completes the batches up to position that were sent on the current stream.
func (c *Client) acknowledge(position uint64) {
	c.mu.Lock()
	n := 0
	for n < c.sent && c.unacked[n].Position <= position {
		n++
	}

	done := slices.Clone(c.unacked[:n])
	clear(c.unacked[:n]) // release the payloads
	c.unacked = c.unacked[n:]
	c.sent -= n
	if n > 0 {
		c.acked = max(c.acked, done[n-1].Position)
	}
	c.mu.Unlock()
	c.finish(done)
}

// recordProgress adds reported work to the unacknowledged batches, which carry it when resent.
func (c *Client) recordProgress(reports []*handoffv1.Progress) {
	c.mu.Lock()
	defer c.mu.Unlock()

	for _, r := range reports {
		i := sort.Search(len(c.unacked), func(i int) bool { return c.unacked[i].Position >= r.GetPosition() })
		if i < len(c.unacked) && c.unacked[i].Position == r.GetPosition() {
			p := &c.unacked[i].Progress
			p.TraceIDs, p.Counted = append(p.TraceIDs, r.GetTraceIds()...), p.Counted || r.GetCounted()
		}
	}
}

// dropRejected drops and returns the batch that err identifies as permanently rejected, if any.
func (c *Client) dropRejected(err error) (b Batch, ok bool) {
	position, ok := rejectedPosition(err)
	if !ok {
		return Batch{}, false
	}

	b, ok = c.drop(position)
	if ok {
		c.opts.Logger.Error("batch permanently rejected", "sender", b.Sender, "position", b.Position, "items", b.Items, "error", err)
	}
	return b, ok
}

// drop removes the batch at position, if it is queued, and marks it done.
func (c *Client) drop(position uint64) (Batch, bool) {
	c.mu.Lock()
	i := sort.Search(len(c.unacked), func(i int) bool { return c.unacked[i].Position >= position })
	if i == len(c.unacked) || c.unacked[i].Position != position {
		c.mu.Unlock()
		return Batch{}, false
	}

	u := c.unacked[i]
	c.unacked = slices.Delete(c.unacked, i, i+1)
	if i < c.sent {
		c.sent--
	}
	c.mu.Unlock()
	c.finish([]unackedBatch{u})
	return u.Batch, true
}

func (c *Client) finish(done []unackedBatch) {
	for _, u := range done {
		u.Done()
		c.window.release(u.bytes)
		if !u.leftOutbox {
			c.outbox.release(u.bytes)
		}
	}
}
