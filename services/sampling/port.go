package sampling

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// handshakeMagic starts every connection; its last byte is the protocol version. It is followed
	// by the Raft group (1 byte) and the target incarnation (8 bytes, big-endian). Incarnation 0
	// selects control RPCs instead of Raft.
	greeting      = "triflow\x01"
	greetingBytes = len(greeting) + 1 + 8
	greetTimeout  = 5 * time.Second
)

// Mux multiplexes the Raft and control connections of all groups over one listener.
type port struct {
	host     host
	listener net.Listener
	answer   func(log int, c net.Conn) // blocks until the connection closes
	open     conns                     // connections not owned by a Stream

	mu      sync.Mutex // guards streams
	streams map[int]*stream
}

// NewMux takes ownership of l. serveControl is called for each incoming control connection.
func newPort(h host, address string, answer func(int, net.Conn)) (*port, error) {
	l, err := h.listen(address)
	if err != nil {
		return nil, fmt.Errorf("sampling.raft: %w", err)
	}
	return &port{host: h, listener: l, answer: answer, streams: map[int]*stream{}}, nil
}

// Serve accepts connections until the Mux is closed, then waits for their handlers.
func (p *port) serve() {
	var group sync.WaitGroup
	defer group.Wait()
	for {
		c, err := p.listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // transient, for example too many open files
			time.Sleep(greetTimeout / 100)
			continue
		}
		group.Go(func() {
			if held, err := p.open.hold(c, nil); err == nil && p.greet(held) != nil {
				_ = held.Close()
			}
		})
	}
}

// dispatch reads the handshake and passes the connection to its handler.
func (p *port) greet(c *conn) error {
	var b [greetingBytes]byte
	if err := c.SetReadDeadline(time.Now().Add(greetTimeout)); err != nil {
		return err
	}
	if _, err := io.ReadFull(c, b[:]); err != nil {
		return err
	}
	if err := c.SetReadDeadline(time.Time{}); err != nil {
		return err
	}
	if string(b[:len(greeting)]) != greeting {
		return fmt.Errorf("invalid handshake %x", b)
	}
	log, life := int(b[len(greeting)]), binary.BigEndian.Uint64(b[len(greeting)+1:])
	if life == 0 {
		p.answer(log, c)
		return io.EOF
	}
	p.mu.Lock()
	s := p.streams[log]
	p.mu.Unlock()
	if s == nil || s.self.Life != life {
		return fmt.Errorf("unknown replica: group %d, incarnation %x", log, life)
	}
	p.open.forget(c)
	select {
	case s.incoming <- c.Conn:
		return nil
	case <-s.done:
		return net.ErrClosed
	}
}

// NewStream registers the stream of a group, replacing any previous one. fallback maps voter names
// to addresses to try when the address stored in Raft is unreachable.
func (p *port) stream(log int, self member, elsewhere map[string]string) *stream {
	s := &stream{port: p, log: log, self: self, elsewhere: elsewhere, incoming: make(chan net.Conn), done: make(chan struct{})}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.streams[log] = s
	return s
}

// Dial connects to one incarnation of a replica, or to its control service if incarnation is 0.
func (p *port) call(ctx context.Context, address string, log int, life uint64) (net.Conn, error) {
	c, err := p.host.dial(ctx, address)
	if err != nil {
		return nil, err
	}
	if deadline, limited := ctx.Deadline(); limited {
		err = c.SetWriteDeadline(deadline)
	}
	if err == nil {
		_, err = c.Write(binary.BigEndian.AppendUint64(append([]byte(greeting), byte(log)), life))
	}
	if err = errors.Join(err, c.SetWriteDeadline(time.Time{})); err != nil {
		return nil, errors.Join(fmt.Errorf("handshake with %s: %w", address, err), c.Close())
	}
	return c, nil
}

// Close closes the listener and all connections that are not owned by a Stream.
func (p *port) close() error {
	err := p.listener.Close()
	p.open.close()
	return err
}

// Stream is the raft.StreamLayer of one replica.
type stream struct {
	port      *port
	log       int
	self      member
	elsewhere map[string]string
	incoming  chan net.Conn
	done      chan struct{} // closed by Close
	once      sync.Once
	open      conns
}

// Addr returns the encoded Member of this replica.
func (s *stream) Addr() net.Addr { return advertised(s.self.address()) }

// Accept waits for the next Raft connection.
func (s *stream) Accept() (net.Conn, error) {
	select {
	case c := <-s.incoming:
		return s.open.hold(c, nil)
	case <-s.done:
		return nil, net.ErrClosed
	}
}

// Dial connects to the member's address, then to its fallback address if that fails.
func (s *stream) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	to := readMember(address)
	c, err := s.port.call(ctx, to.Raft, s.log, to.Life)
	if other := s.elsewhere[to.Name]; err != nil && other != "" && other != to.Raft {
		c, err = s.port.call(ctx, other, s.log, to.Life)
	}
	return s.open.hold(c, err)
}

// Close also closes established connections, which Raft leaves open. It always returns nil.
func (s *stream) Close() error {
	s.once.Do(func() { close(s.done) })
	s.open.close()
	return nil
}

// connSet tracks connections so that they can be closed together. The zero value is ready to use.
type conns struct {
	mu     sync.Mutex // guards the fields below
	closed bool
	open   map[*conn]struct{}
}

// track adds c to the set unless err is non-nil. If the set is closed, it closes c and fails.
func (s *conns) hold(c net.Conn, err error) (*conn, error) {
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, errors.Join(net.ErrClosed, c.Close())
	}
	if s.open == nil {
		s.open = map[*conn]struct{}{}
	}
	held := &conn{c, s}
	s.open[held] = struct{}{}
	return held, nil
}

func (s *conns) forget(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, c)
}

func (s *conns) close() {
	s.mu.Lock()
	s.closed = true
	open := slices.Collect(maps.Keys(s.open))
	s.mu.Unlock()
	for _, c := range open {
		_ = c.Close()
	}
}

type conn struct {
	net.Conn
	of *conns
}

func (c *conn) Close() error {
	c.of.forget(c)
	return c.Conn.Close()
}

// unresolvedAddr is a net.Addr that holds an arbitrary string.
type advertised string

func (advertised) Network() string  { return "tcp" }
func (a advertised) String() string { return string(a) }
