package sampling

import (
	"maps"
	"net"
	"slices"
	"sync"
	"time"
)

const callerWriteTime = 10 * time.Second

// trackingListener tracks accepted connections so that shutdown can close hijacked WebSockets,
// which http.Server leaves open.
type callers struct {
	net.Listener
	served sync.WaitGroup // connections not yet closed by their handlers

	mu    sync.Mutex // guards the fields below
	ended bool
	open  map[*caller]struct{}
}

func newCallers(l net.Listener) *callers {
	return &callers{Listener: l, open: map[*caller]struct{}{}}
}

func (l *callers) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended {
		_ = c.Close()
		return nil, net.ErrClosed
	}
	held := &caller{Conn: c}
	held.close = sync.OnceValue(func() error {
		l.mu.Lock()
		delete(l.open, held)
		l.mu.Unlock()
		defer l.served.Done()
		return c.Close()
	})
	l.open[held] = struct{}{}
	l.served.Add(1)
	return held, nil
}

// shutdown closes all connections and waits for their handlers to release them.
func (l *callers) end() {
	_ = l.Close() // may already be closed
	l.mu.Lock()
	l.ended = true
	open := slices.Collect(maps.Keys(l.open))
	l.mu.Unlock()
	for _, c := range open {
		_ = c.Conn.Close() // unblocks the handler, which calls trackedConn.Close
	}
	l.served.Wait()
}

// trackedConn applies writeTimeout to every write.
type caller struct {
	net.Conn
	close func() error
}

func (c *caller) Write(b []byte) (int, error) {
	if err := c.SetWriteDeadline(time.Now().Add(callerWriteTime)); err != nil {
		return 0, err
	}
	return c.Conn.Write(b)
}

func (c *caller) Close() error { return c.close() }
