package transport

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
	handshakeMagic   = "triflow\x01"
	handshakeBytes   = len(handshakeMagic) + 1 + 8
	handshakeTimeout = 5 * time.Second
)

// DialFunc opens a connection to a host:port address.
type DialFunc func(ctx context.Context, address string) (net.Conn, error)

// Mux multiplexes the Raft and control connections of all groups over one listener.
type Mux struct {
	dial         DialFunc
	listener     net.Listener
	serveControl func(group int, c net.Conn) // blocks until the connection closes
	open         connSet                     // connections not owned by a Stream

	mu      sync.Mutex // guards streams
	streams map[int]*Stream
}

// NewMux takes ownership of l. serveControl is called for each incoming control connection.
func NewMux(l net.Listener, dial DialFunc, serveControl func(group int, c net.Conn)) *Mux {
	return &Mux{dial: dial, listener: l, serveControl: serveControl, streams: map[int]*Stream{}}
}

// Addr returns the listen address.
func (m *Mux) Addr() net.Addr { return m.listener.Addr() }

// Serve accepts connections until the Mux is closed, then waits for their handlers.
func (m *Mux) Serve() {
	var group sync.WaitGroup
	defer group.Wait()

	for {
		c, err := m.listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // transient, for example too many open files
			time.Sleep(handshakeTimeout / 100)
			continue
		}
		group.Go(func() {
			if tracked, err := m.open.track(c, nil); err == nil && m.dispatch(tracked) != nil {
				_ = tracked.Close()
			}
		})
	}
}

// dispatch reads the handshake and passes the connection to its handler.
func (m *Mux) dispatch(c *conn) error {
	var b [handshakeBytes]byte
	if err := c.SetReadDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		return err
	}
	if _, err := io.ReadFull(c, b[:]); err != nil {
		return err
	}
	if err := c.SetReadDeadline(time.Time{}); err != nil {
		return err
	}
	if string(b[:len(handshakeMagic)]) != handshakeMagic {
		return fmt.Errorf("invalid handshake %x", b)
	}

	group, incarnation := int(b[len(handshakeMagic)]), binary.BigEndian.Uint64(b[len(handshakeMagic)+1:])
	if incarnation == 0 {
		m.serveControl(group, c)
		return io.EOF
	}
	m.mu.Lock()
	s := m.streams[group]
	m.mu.Unlock()
	if s == nil || s.self.Incarnation != incarnation {
		return fmt.Errorf("unknown replica: group %d, incarnation %x", group, incarnation)
	}
	m.open.untrack(c)

	select {
	case s.incoming <- c.Conn:
		return nil
	case <-s.done:
		return net.ErrClosed
	}
}

// NewStream registers the stream of a group, replacing any previous one. fallback maps voter names
// to addresses to try when the address stored in Raft is unreachable.
func (m *Mux) NewStream(group int, self Member, fallback map[string]string) *Stream {
	s := &Stream{mux: m, group: group, self: self, fallback: fallback, incoming: make(chan net.Conn), done: make(chan struct{})}
	m.mu.Lock()
	defer m.mu.Unlock()

	m.streams[group] = s
	return s
}

// Dial connects to one incarnation of a replica, or to its control service if incarnation is 0.
func (m *Mux) Dial(ctx context.Context, address string, group int, incarnation uint64) (net.Conn, error) {
	c, err := m.dial(ctx, address)
	if err != nil {
		return nil, err
	}
	if deadline, limited := ctx.Deadline(); limited {
		err = c.SetWriteDeadline(deadline)
	}
	if err == nil {
		_, err = c.Write(binary.BigEndian.AppendUint64(append([]byte(handshakeMagic), byte(group)), incarnation))
	}
	if err = errors.Join(err, c.SetWriteDeadline(time.Time{})); err != nil {
		return nil, errors.Join(fmt.Errorf("handshake with %s: %w", address, err), c.Close())
	}
	return c, nil
}

// Close closes the listener and all connections that are not owned by a Stream.
func (m *Mux) Close() error {
	err := m.listener.Close()
	m.open.close()
	return err
}

// Stream is the raft.StreamLayer of one replica.
type Stream struct {
	mux      *Mux
	group    int
	self     Member
	fallback map[string]string
	incoming chan net.Conn
	done     chan struct{} // closed by Close
	once     sync.Once
	open     connSet
}

// Addr returns the encoded Member of this replica.
func (s *Stream) Addr() net.Addr { return unresolvedAddr(s.self.Address()) }

// Accept waits for the next Raft connection.
func (s *Stream) Accept() (net.Conn, error) {
	select {
	case c := <-s.incoming:
		return s.open.track(c, nil)
	case <-s.done:
		return nil, net.ErrClosed
	}
}

// Dial connects to the member's address, then to its fallback address if that fails.
func (s *Stream) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()

	if address == s.self.Address() {
		return s.open.track(s.dialSelf(ctx))
	}

	to := ParseMember(address)
	c, err := s.mux.Dial(ctx, to.Raft, s.group, to.Incarnation)
	if other := s.fallback[to.Name]; err != nil && other != "" && other != to.Raft {
		c, err = s.mux.Dial(ctx, other, s.group, to.Incarnation)
	}
	return s.open.track(c, err)
}

// dialSelf connects to Accept in memory. A replica starts an election with a request to itself, which must not
// depend on whether its own address is reachable.
func (s *Stream) dialSelf(ctx context.Context) (net.Conn, error) {
	client, server := net.Pipe()

	select {
	case s.incoming <- server:
		return client, nil
	case <-s.done:
		return nil, net.ErrClosed
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Close also closes established connections, which Raft leaves open. It always returns nil.
func (s *Stream) Close() error {
	s.once.Do(func() { close(s.done) })
	s.open.close()
	return nil
}

// connSet tracks connections so that they can be closed together. The zero value is ready to use.
type connSet struct {
	mu     sync.Mutex // guards the fields below
	closed bool
	open   map[*conn]struct{}
}

// track adds c to the set unless err is non-nil. If the set is closed, it closes c and fails.
func (s *connSet) track(c net.Conn, err error) (*conn, error) {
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

	tracked := &conn{c, s}
	s.open[tracked] = struct{}{}
	return tracked, nil
}

func (s *connSet) untrack(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, c)
}

func (s *connSet) close() {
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
	set *connSet
}

func (c *conn) Close() error {
	c.set.untrack(c)
	return c.Conn.Close()
}

// unresolvedAddr is a net.Addr that holds an arbitrary string.
type unresolvedAddr string

func (unresolvedAddr) Network() string  { return "tcp" }
func (a unresolvedAddr) String() string { return string(a) }
