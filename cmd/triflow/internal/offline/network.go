package offline

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"sync"

	"google.golang.org/grpc/test/bufconn"
)

const connBufferBytes = 1 << 20

// Network is an in-memory network. The zero value is ready and safe for concurrent use.
type Network struct {
	listeners sync.Map // *bufconn.Listener by address
}

// Listen returns a listener that only Client can reach.
func (n *Network) Listen(address string) (net.Listener, error) {
	l := bufconn.Listen(connBufferBytes)
	if _, inUse := n.listeners.LoadOrStore(address, l); inUse {
		return nil, fmt.Errorf("listen on %s: address is in use", address)
	}
	return listener{l}, nil
}

type listener struct{ *bufconn.Listener }

// Accept returns net.ErrClosed after Close, as a TCP listener does. Servers retry on other errors.
func (l listener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, net.ErrClosed
	}
	return conn, nil
}

// Client returns an HTTP client for the listeners of n.
func (n *Network) Client() *http.Client {
	return &http.Client{Timeout: waitTimeout, Transport: &http.Transport{DialContext: n.dial}}
}

func (n *Network) dial(ctx context.Context, _, address string) (net.Conn, error) {
	l, ok := n.listeners.Load(address)
	if !ok {
		return nil, fmt.Errorf("dial %s: no listener", address)
	}
	return l.(*bufconn.Listener).DialContext(ctx)
}
