package partition

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/triflow/triflow/pkg/delivery/handoff"
)

// route connects a partition to its current owner.
type route struct {
	client *handoff.Client
	conn   *partitionConn
}

// deliver splits and sends pushed batches until ctx is done. When the number of partitions changes,
// it replaces the routes and splits their unacknowledged batches again.
func (d *Distributor) deliver(ctx context.Context) {
	var backlog []handoff.Batch
	for count := d.awaitCount(ctx, 0); count > 0; count = d.awaitCount(ctx, count) {
		backlog = d.runRoutes(ctx, count, backlog)
	}
}

// awaitCount waits until more than the given number of partitions is required and returns the new
// number. It returns 0 if ctx is done first.
func (d *Distributor) awaitCount(ctx context.Context, count int) int {
	select {
	case <-d.loaded:
	case <-ctx.Done():
	}

	for ctx.Err() == nil {
		current, reassigned := d.latest.get()
		discovered, changed := d.cfg.Members.Addresses()
		if n := len(current.GetOwners()); n > count {
			return n
		}
		if count == 0 && len(discovered) == 1 {
			return 1
		}

		select {
		case <-reassigned:
		case <-changed:
		case <-ctx.Done():
		}
	}
	return 0
}

// runRoutes sends the backlog and then new batches in count partitions, until ctx is done or more
// partitions are required. It returns the unacknowledged batches, sorted by position.
func (d *Distributor) runRoutes(ctx context.Context, count int, backlog []handoff.Batch) []handoff.Batch {
	var wg sync.WaitGroup
	running, stop := context.WithCancel(ctx)
	routes := make([]*route, count)
	for i := range routes {
		conn := newPartitionConn(d.requestReassign)
		client := handoff.NewClient(conn, handoff.ClientOptions{Signal: d.cfg.Signal, Logger: d.cfg.Logger, QueueWhileDisconnected: count > 1})
		client.OnFault(d.onFault)
		routes[i] = &route{client: client, conn: conn}
		wg.Go(func() { _ = client.Run(running) }) // always returns nil
	}
	d.mu.Lock()
	d.routes = routes
	d.mu.Unlock()
	d.requestReassign()

	outdated := make(chan struct{})
	wg.Go(func() {
		d.awaitCount(running, count)
		close(outdated)
		if d.fenced() {
			// Waiting for all acknowledgments would let the owners decide incomplete traces.
			handOverAll(routes)
			stop()
		}
	})

	unsent := d.send(running, outdated, routes, backlog)
	for _, rt := range routes {
		// Other signals are acknowledged without delay. Resending them under new sender names would
		// store them twice.
		rt.client.WaitIdle(running)
	}
	stop()
	wg.Wait()

	for _, rt := range routes {
		unsent = append(unsent, rt.client.Unacknowledged()...)
	}
	slices.SortStableFunc(unsent, func(a, b handoff.Batch) int { return cmp.Compare(a.Position, b.Position) })
	return unsent
}

// handOverAll waits until the owners have ended the streams of routes.
func handOverAll(routes []*route) {
	var streams []<-chan struct{}
	for _, rt := range routes {
		streams = append(streams, rt.conn.handOver(nil, 0))
	}

	for _, ended := range streams {
		<-ended
	}
}

// send pushes the backlog and then new batches to routes, until outdated is closed or ctx is done.
// It returns the batches and parts that it did not push.
func (d *Distributor) send(ctx context.Context, outdated <-chan struct{}, routes []*route, backlog []handoff.Batch) []handoff.Batch {
	splitter := newSplitter(d.cfg.Signal, len(routes))
	for {
		var b handoff.Batch
		if len(backlog) > 0 {
			var err error
			b, err = reload(ctx, backlog[0])
			interrupted := ctx.Err() != nil || errors.Is(err, handoff.ErrSourceClosed)
			if err != nil && interrupted {
				<-outdated
				return backlog
			}

			backlog[0], backlog = handoff.Batch{}, backlog[1:]
			if err != nil {
				d.drop(b, err)
				continue
			}
		} else {
			select {
			case b = <-d.batches:
			case <-outdated:
				return nil
			}
		}

		parts := splitter.split(b)
		for i, p := range parts {
			if err := routes[p.partition].client.Push(ctx, p.Batch); handoff.IsPermanent(err) {
				d.drop(p.Batch, err)
			} else if err != nil {
				for _, p := range parts[i:] {
					backlog = append(backlog, p.Batch)
				}

				return backlog
			}
		}

		clear(parts) // release the payloads
	}
}

// reload prepares an unacknowledged part for being split again.
func reload(ctx context.Context, b handoff.Batch) (_ handoff.Batch, err error) {
	b.Sender, _, _ = parseSender(b.Sender)
	if b.Payload == nil && b.Reload != nil {
		b.Payload, err = b.Reload(ctx)
	}
	return b, err
}

// drop skips a batch that can never be delivered.
func (d *Distributor) drop(b handoff.Batch, err error) {
	d.cfg.Logger.Error("batch lost", "sender", b.Sender, "position", b.Position, "items", b.Items, "error", err)
	d.onFault(handoff.Fault{Kind: handoff.Rejected, Batches: 1, Items: uint64(b.Items), Message: err.Error()})
	b.Done()
}
