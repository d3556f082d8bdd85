package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/rpc"
	"sync"
)

// Client sends control RPCs to other voters over one connection per Target. It is safe for
// concurrent use.
type Client struct {
	mux *Mux

	mu      sync.Mutex // guards the fields below
	closed  bool
	clients map[Target]*rpc.Client
}

// NewClient returns a Client that dials through mux.
func NewClient(mux *Mux) *Client { return &Client{mux: mux} }

// Target identifies the replica of one Raft group on another voter.
type Target struct {
	Address string
	Group   int
}

// Call invokes a net/rpc method and waits for the response until ctx ends. The caller must not read
// out after an error. Errors returned by the remote method have type rpc.ServerError.
func (c *Client) Call(ctx context.Context, to Target, method string, in, out any) error {
	client, err := c.client(ctx, to)
	if err != nil {
		return fmt.Errorf("call %s: %w", to.Address, err)
	}

	call := client.Go(method, in, out, make(chan *rpc.Call, 1))
	select {
	case <-call.Done:
		err = call.Error
	case <-ctx.Done():
		err = ctx.Err()
	}
	var remoteErr rpc.ServerError
	if err == nil {
		return nil
	}
	if !errors.As(err, &remoteErr) {
		c.drop(to, client)
		return fmt.Errorf("call %s: %w", to.Address, err)
	}
	return err
}

func (c *Client) client(ctx context.Context, to Target) (*rpc.Client, error) {
	c.mu.Lock()
	client := c.clients[to]
	c.mu.Unlock()
	if client != nil {
		return client, nil
	}

	conn, err := c.mux.Dial(ctx, to.Address, to.Group, 0)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return nil, errors.Join(net.ErrClosed, conn.Close())
	}
	if client := c.clients[to]; client != nil { // another goroutine connected first
		return client, conn.Close()
	}

	client = rpc.NewClient(conn)
	if c.clients == nil {
		c.clients = map[Target]*rpc.Client{}
	}

	c.clients[to] = client
	return client, nil
}

func (c *Client) drop(to Target, client *rpc.Client) {
	c.mu.Lock()
	if c.clients[to] == client {
		delete(c.clients, to)
	}
	c.mu.Unlock()

	_ = client.Close() // may already be closed
}

// Close closes all connections. Later calls fail.
func (c *Client) Close() {
	c.mu.Lock()
	c.closed = true
	clients := c.clients
	c.clients = nil
	c.mu.Unlock()

	for _, client := range clients {
		_ = client.Close()
	}
}
