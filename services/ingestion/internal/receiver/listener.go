package receiver

import (
	"context"
	"errors"
	"net"
	"os"
	"time"
)

// timeoutListener adds two limits that grpc-go has no option for. Writes time out, and canceling
// ctx closes recently accepted connections so that shutdown does not wait for their handshakes.
type timeoutListener struct {
	net.Listener
	ctx context.Context
}

func (l timeoutListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}

	stop := context.AfterFunc(l.ctx, func() { _ = conn.Close() })
	time.AfterFunc(handshakeTimeout, func() { stop() })
	return timeoutConn{conn}, nil
}

type timeoutConn struct{ net.Conn }

func (c timeoutConn) Write(p []byte) (int, error) {
	if err := c.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
		return 0, err
	}

	n, err := c.Conn.Write(p)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		_ = c.Close()
	}
	return n, err
}
