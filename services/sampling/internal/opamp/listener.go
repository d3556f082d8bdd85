package opamp

import (
	"context"
	"net"
	"sync"
	"time"
)

const writeTimeout = 10 * time.Second

// trackingListener tracks accepted connections so that shutdown can close hijacked WebSockets,
// which http.Server leaves open.
type trackingListener struct {
	net.Listener
	ctx    context.Context // canceling it closes the connections, which unblocks their handlers
	active sync.WaitGroup  // connections not yet closed by their handlers
}

func (l *trackingListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	l.active.Add(1)
	stop := context.AfterFunc(l.ctx, func() { _ = c.Close() })
	return &trackedConn{Conn: c, close: sync.OnceValue(func() error {
		defer l.active.Done()
		stop()
		return c.Close()
	})}, nil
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
