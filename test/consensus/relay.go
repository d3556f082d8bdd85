//go:build linux

package consensus

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/triflow/triflow/test/harness/program"
)

// relay is a TCP proxy with adjustable latency.
type relay struct {
	listener net.Listener
	dial     func(context.Context) (net.Conn, error)
	lag      func(from net.Addr) time.Duration
	delayed  atomic.Int64 // number of delayed bytes
	stop     context.CancelFunc
	group    sync.WaitGroup
}

// newRelay serves the listener until close is called.
func newRelay(listener net.Listener, dial func(context.Context) (net.Conn, error), lag func(from net.Addr) time.Duration) *relay {
	ctx, stop := context.WithCancel(context.Background())
	r := &relay{listener: listener, dial: dial, lag: lag, stop: stop}
	r.group.Go(func() {
		for {
			from, err := listener.Accept()
			if errors.Is(err, net.ErrClosed) {
				return
			}
			if err == nil {
				r.group.Go(func() { r.proxy(ctx, from) })
			}
		}
	})
	return r
}

func (r *relay) close() error {
	err := r.listener.Close()
	r.stop()
	r.group.Wait()
	return err
}

// proxy forwards a connection until either side closes it.
func (r *relay) proxy(ctx context.Context, from net.Conn) {
	defer from.Close()

	to, err := r.dial(ctx)
	if err != nil {
		return // the voter is down
	}
	defer to.Close()

	ctx, end := context.WithCancel(ctx)
	defer end()
	context.AfterFunc(ctx, func() { _, _ = from.Close(), to.Close() })

	back := make(chan struct{})
	go func() {
		defer close(back)
		defer end()
		r.pipe(ctx, from, to, from.RemoteAddr())
	}()
	r.pipe(ctx, to, from, from.RemoteAddr())
	end()
	<-back
}

// pipe copies one direction, delaying each chunk.
func (r *relay) pipe(ctx context.Context, to, from net.Conn, peer net.Addr) {
	buf := make([]byte, 64<<10)
	for {
		n, err := from.Read(buf)
		if lag := r.lag(peer); lag > 0 && n > 0 {
			r.delayed.Add(int64(n))
			if program.Sleep(ctx, lag) != nil {
				return
			}
		}
		if _, failed := to.Write(buf[:n]); failed != nil || err != nil {
			return
		}
	}
}
