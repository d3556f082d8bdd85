package fanout

import (
	"context"
	"errors"
	"slices"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	ingestionv1 "github.com/triflow/triflow/proto/gen/triflow/ingestion/v1"
)

// Dial connects to an address and returns a function that closes the connection.
type Dial func(address string) (grpc.ClientConnInterface, func() error, error)

// Conn is a connection to all ingestion instances. It is safe for concurrent use.
type Conn struct {
	grpc.ClientConnInterface // reaches any one instance
	addresses                func() []string
	dial                     Dial

	mu      sync.Mutex // guards members
	members []member   // sorted by address
}

type member struct {
	address string
	client  ingestionv1.IngestionServiceClient
	close   func() error
}

// New returns a Conn that must be closed after use. addresses is called on every RPC and must
// return a sorted list. The caller retains ownership of fallback, a connection to any one instance.
func New(fallback grpc.ClientConnInterface, addresses func() []string, dial Dial) *Conn {
	return &Conn{ClientConnInterface: fallback, addresses: addresses, dial: dial}
}

// Close closes the member connections. Call it once, after all RPCs have returned.
func (c *Conn) Close() error {
	_, err := c.syncMembers(nil)
	return err
}

// Invoke implements grpc.ClientConnInterface. in and out must have the generated types of method.
func (c *Conn) Invoke(ctx context.Context, method string, in, out any, opts ...grpc.CallOption) error {
	call, fansOut := methods[method]
	addresses := c.addresses()
	if !fansOut || len(addresses) < 2 {
		return c.ClientConnInterface.Invoke(ctx, method, in, out, opts...)
	}

	members, err := c.syncMembers(addresses)
	if err != nil {
		return err
	}

	got, err := call(ctx, members, in)
	if err != nil {
		return err
	}
	proto.Reset(out.(proto.Message))
	proto.Merge(out.(proto.Message), got)
	return nil
}

// syncMembers connects to new addresses and closes removed ones, canceling their pending calls.
func (c *Conn) syncMembers(addresses []string) ([]member, error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	var errs []error
	next := make([]member, 0, len(addresses))
	for _, address := range addresses {
		if m, ok := c.findMember(address); ok {
			next = append(next, m)
			continue
		}

		conn, closer, err := c.dial(address)
		if err != nil {
			errs = append(errs, err)
			continue
		}

		next = append(next, member{address, ingestionv1.NewIngestionServiceClient(conn), closer})
	}

	for _, m := range c.members {
		if !slices.Contains(addresses, m.address) {
			_ = m.close()
		}
	}

	c.members = next
	return next, errors.Join(errs...)
}

// findMember returns the member with an address. c.mu must be held.
func (c *Conn) findMember(address string) (member, bool) {
	for _, m := range c.members {
		if m.address == address {
			return m, true
		}
	}
	return member{}, false
}
