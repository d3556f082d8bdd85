package offline

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"sync"
)

// Network is an in-memory network. The zero value is ready and safe for concurrent use.
type Network struct {
	listeners sync.Map // *listener by address
}

// Listen returns a listener that only Client can reach.
func (n *Network) Listen(address string) (net.Listener, error) {
	l := &listener{address: pipeAddr(address), conns: make(chan net.Conn), closed: make(chan struct{})}
	if _, inUse := n.listeners.LoadOrStore(address, l); inUse {
		return nil, fmt.Errorf("listen on %s: address is in use", address)
	}
	return l, nil
}

// Client returns an HTTP client for the listeners of n.
func (n *Network) Client() *http.Client {
	return &http.Client{Timeout: stallTimeout, Transport: &http.Transport{DialContext: n.dial}}
}

// dial uses net.Pipe because net/http needs deadlines that take effect immediately, which those of
// gRPC's bufconn do not.
func (n *Network) dial(ctx context.Context, _, address string) (net.Conn, error) {
	found, _ := n.listeners.Load(address)
	l, ok := found.(*listener)
	if !ok {
		return nil, fmt.Errorf("dial %s: no listener", address)
	}

	client, server := net.Pipe()
	select {
	case l.conns <- server:
		return client, nil
	case <-l.closed:
		return nil, net.ErrClosed
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// listener implements net.Listener.
type listener struct {
	address   pipeAddr
	conns     chan net.Conn
	closed    chan struct{}
	closeOnce sync.Once
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error {
	l.closeOnce.Do(func() { close(l.closed) })
	return nil
}

func (l *listener) Addr() net.Addr { return l.address }

// pipeAddr implements net.Addr.
type pipeAddr string

func (pipeAddr) Network() string  { return "pipe" }
func (a pipeAddr) String() string { return string(a) }
