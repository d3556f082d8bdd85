package opamp

import (
	"maps"
	"net"
	"slices"
	"sync"
	"time"
)

const writeTimeout = 10 * time.Second

// trackingListener tracks accepted connections so that shutdown can close hijacked WebSockets,
// which http.Server leaves open.
type trackingListener struct {
	net.Listener
	active sync.WaitGroup // connections not yet closed by their handlers

	mu     sync.Mutex // guards the fields below
	closed bool
	open   map[*trackedConn]struct{}
}

func newTrackingListener(l net.Listener) *trackingListener {
	return &trackingListener{Listener: l, open: map[*trackedConn]struct{}{}}
}

func (l *trackingListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		_ = c.Close()
		return nil, net.ErrClosed
	}
	tracked := &trackedConn{Conn: c}
	tracked.close = sync.OnceValue(func() error {
		l.mu.Lock()
		delete(l.open, tracked)
		l.mu.Unlock()
		defer l.active.Done()
		return c.Close()
	})
	l.open[tracked] = struct{}{}
	l.active.Add(1)
	return tracked, nil
}

// shutdown closes all connections and waits for their handlers to release them.
func (l *trackingListener) shutdown() {
	_ = l.Close() // may already be closed
	l.mu.Lock()
	l.closed = true
	open := slices.Collect(maps.Keys(l.open))
	l.mu.Unlock()
	for _, c := range open {
		_ = c.Conn.Close() // unblocks the handler, which calls trackedConn.Close
	}
	l.active.Wait()
}

// trackedConn applies writeTimeout to every write.
type trackedConn struct {
	net.Conn
	close func() error
}

func (c *trackedConn) Write(b []byte) (int, error) {
	if err := c.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
		return 0, err
	}
	return c.Conn.Write(b)
}

func (c *trackedConn) Close() error { return c.close() }
