package sampling

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/triflow/triflow/services/sampling/internal/raftgroup"
)

var (
	errPartitioned = errors.New("network partitioned")
	errDisk        = errors.New("input/output error")
)

// simCluster is a network of simulated machines. It must run inside a synctest bubble.
type simCluster struct {
	t        *testing.T
	machines []*simMachine

	mu      sync.Mutex // guards the fields below
	rng     *rand.Rand
	blocked map[[2]*simMachine]bool // from, to
}

// simMachine runs one voter on an in-memory disk.
type simMachine struct {
	cluster       *simCluster
	cfg           Config
	disk          *vfs.MemFS
	snapshots     map[string]*memSnapshotStore // by directory
	hangs         atomic.Bool                  // writes block while set
	fails         atomic.Bool                  // writes fail while set
	slow          atomic.Bool                  // writes take probeTimeout while set
	clockOffset   atomic.Int64                 // nanoseconds
	listener      atomic.Pointer[simListener]
	service       *Service // nil while down; only for the test goroutine
	running       atomic.Pointer[Service]
	halt          func()
	snapshotLoops atomic.Int32 // times ErrSnapshotLoop was logged
	killed        chan struct{}
}

func newSimCluster(t *testing.T, seed uint64, size int, change ...func(*Config)) *simCluster {
	w := &simCluster{t: t, rng: rand.New(rand.NewPCG(seed, 1)), blocked: map[[2]*simMachine]bool{}}
	voters := map[string]string{}

	for i := range size {
		voters[fmt.Sprint("v", i)] = fmt.Sprintf("v%d:1", i)
	}

	for i := range size {
		cfg := defaults()
		cfg.OpAMP = "" // synctest cannot wait on real sockets
		m := &simMachine{cluster: w, cfg: cfg, disk: vfs.NewCrashableMem(), snapshots: map[string]*memSnapshotStore{}, killed: make(chan struct{})}
		m.cfg.Node, m.cfg.Raft, m.cfg.Voters = fmt.Sprint("v", i), fmt.Sprintf("v%d:1", i), voters
		for _, f := range change {
			f(&m.cfg)
		}
		require.NoError(t, m.disk.MkdirAll("data", 0o700))
		root, err := m.disk.OpenDir("")
		require.NoError(t, err)
		require.NoError(t, errors.Join(root.Sync(), root.Close()))

		w.machines = append(w.machines, m)
	}

	for _, m := range w.machines {
		m.start()
	}
	return w
}

func (c *simCluster) intN(n int) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.rng.IntN(n)
}

func (c *simCluster) setBlocked(from, to *simMachine, blocked bool) {
	c.mu.Lock()
	defer c.mu.Unlock()

	c.blocked[[2]*simMachine{from, to}] = blocked
}

func (c *simCluster) isBlocked(from, to *simMachine) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.blocked[[2]*simMachine{from, to}]
}

// isolate disconnects m from all other machines, or reconnects it.
func (c *simCluster) isolate(m *simMachine, blocked bool) {
	for _, other := range c.machines {
		if other != m {
			c.setBlocked(m, other, blocked)
			c.setBlocked(other, m, blocked)
		}
	}
}

// heal clears partitions and disk failures and restarts crashed machines without waiting for
// recovery.
func (c *simCluster) heal() {
	c.mu.Lock()
	clear(c.blocked)
	c.mu.Unlock()

	for _, m := range c.machines {
		m.hangs.Store(false)
		m.fails.Store(false)
		if m.service == nil {
			m.start()
		}
	}
}

// stop halts all machines and waits for in-flight messages to drain.
func (c *simCluster) stop() {
	for _, m := range c.machines {
		m.hangs.Store(false)
		if m.service != nil {
			m.halt()
		}
	}
	time.Sleep(time.Minute)
}

// MaybeError implements errorfs.Injector.
func (m *simMachine) MaybeError(op errorfs.Op) error {
	if op.Kind.ReadOrWrite() != errorfs.OpIsWrite {
		return nil
	}

	for m.hangs.Load() {
		time.Sleep(100 * time.Millisecond)
	}
	if m.slow.Load() {
		time.Sleep(probeTimeout)
	}
	if m.fails.Load() {
		return errDisk
	}
	return nil
}

func (m *simMachine) String() string { return m.cfg.Node }

func (m *simMachine) now() time.Time { return time.Now().Add(time.Duration(m.clockOffset.Load())) }

func (m *simMachine) start() {
	h := raftgroup.Host{
		FS: errorfs.Wrap(m.disk, m), Dial: m.dial, SegmentBytes: 1 << 15,
		Listen: func(string) (net.Listener, error) {
			l := &simListener{address: m.cfg.Raft, incoming: make(chan net.Conn), done: make(chan struct{})}
			m.listener.Store(l)
			return l, nil
		},
		OpenSnapshots: func(dir string, _ hclog.Logger) (raft.SnapshotStore, error) {
			if m.snapshots[dir] == nil {
				m.snapshots[dir] = &memSnapshotStore{}
			}
			return m.snapshots[dir], nil
		},
	}
	s, err := newWithHost(h, m.cfg, Deps{Log: slog.New(m), Meter: noop.Meter{}, Now: m.now, Dir: "data"})
	if err != nil { // injected disk failure
		return
	}

	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)

		_ = s.Run(ctx) // may report an injected disk failure
	}()

	m.service = s
	m.running.Store(s)
	m.halt = func() {
		m.running.Store(nil)
		cancel()
		<-done

		m.service = nil
	}
}

// crash simulates a power loss that preserves half of the unsynced blocks.
func (m *simMachine) crash() {
	m.cluster.isolate(m, true)
	m.cluster.mu.Lock()
	after := m.disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50, RNG: m.cluster.rng})
	m.cluster.mu.Unlock()
	m.hangs.Store(false)
	m.halt()
	m.disk = after
	m.cluster.isolate(m, false)
}

// simMachine implements slog.Handler to count ErrSnapshotLoop.
func (*simMachine) Enabled(_ context.Context, l slog.Level) bool { return l >= slog.LevelError }
func (m *simMachine) WithAttrs([]slog.Attr) slog.Handler         { return m }
func (m *simMachine) WithGroup(string) slog.Handler              { return m }

func (m *simMachine) Handle(_ context.Context, r slog.Record) error {
	r.Attrs(func(a slog.Attr) bool {
		if err, ok := a.Value.Any().(error); ok && errors.Is(err, raftgroup.ErrSnapshotLoop) {
			m.snapshotLoops.Add(1)
		}
		return true
	})
	return nil
}

// kill simulates a process exit: existing connections close and new ones are refused.
func (m *simMachine) kill() {
	m.cluster.isolate(m, true)
	close(m.killed)
}

func (m *simMachine) dial(ctx context.Context, address string) (net.Conn, error) {
	for _, to := range m.cluster.machines {
		if to.cfg.Raft != address {
			continue
		}

		select {
		case <-to.killed:
			return nil, syscall.ECONNREFUSED
		default:
		}

		l := to.listener.Load()
		if l == nil || m.cluster.isBlocked(m, to) {
			break
		}

		near, far := net.Pipe()
		clientConn, serverConn := newSimConn(near, m, to), newSimConn(far, to, m)

		select {
		case l.incoming <- serverConn:
			return clientConn, nil
		case <-l.done:
		case <-ctx.Done():
		}
		return nil, errors.Join(errPartitioned, clientConn.Close(), serverConn.Close())
	}
	return nil, errPartitioned
}

// simConn is one end of a connection with random latency. A partition delays writes and eventually
// closes the connection.
type simConn struct {
	net.Conn
	from, to *simMachine
	out      chan []byte // writes in flight
	done     chan struct{}
	once     sync.Once
}

func newSimConn(c net.Conn, from, to *simMachine) *simConn {
	l := &simConn{Conn: c, from: from, to: to, out: make(chan []byte, 1000), done: make(chan struct{})}
	go l.deliver()
	return l
}

func (c *simConn) deliver() {
	defer c.Close()

	for {
		select {
		case b := <-c.out:
			time.Sleep(time.Duration(c.from.cluster.intN(2000)) * time.Microsecond)

			for wait := 0; c.from.cluster.isBlocked(c.from, c.to); wait++ {
				if wait == 150 {
					return
				}
				time.Sleep(20 * time.Millisecond)
			}
			if _, err := c.Conn.Write(b); err != nil {
				return
			}
		case <-c.from.killed:
			return
		case <-c.done:
			return
		}
	}
}

func (c *simConn) Write(b []byte) (int, error) {
	select {
	case c.out <- bytes.Clone(b):
		return len(b), nil
	case <-c.done:
		return 0, errPartitioned
	}
}

func (c *simConn) Close() error {
	c.once.Do(func() { close(c.done) })
	return c.Conn.Close()
}

func (c *simConn) SetDeadline(t time.Time) error    { return c.SetReadDeadline(t) }
func (c *simConn) SetWriteDeadline(time.Time) error { return nil }

type simListener struct {
	address  string
	incoming chan net.Conn
	done     chan struct{}
	once     sync.Once
}

func (l *simListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.incoming:
		return c, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

func (l *simListener) Close() error {
	l.once.Do(func() { close(l.done) })
	return nil
}

func (l *simListener) Addr() net.Addr { return &net.UnixAddr{Name: l.address} }

// memSnapshotStore is a raft.SnapshotStore that survives restarts.
type memSnapshotStore struct {
	mu          sync.Mutex     // guards the fields below
	list        []*memSnapshot // newest first
	last        [2]uint64      // index and term of the latest snapshot
	installs    int            // consecutive installs of that snapshot
	maxInstalls int            // maximum of installs
}

// memSnapshot is both a stored snapshot and its raft.SnapshotSink.
type memSnapshot struct {
	raft.SnapshotMeta
	bytes.Buffer
	store *memSnapshotStore
}

func (s *memSnapshotStore) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, at uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	id := fmt.Sprint(term, "-", index, "-", time.Now().UnixNano())
	return &memSnapshot{SnapshotMeta: raft.SnapshotMeta{Version: v, ID: id, Index: index, Term: term, Configuration: c, ConfigurationIndex: at}, store: s}, nil
}

func (s *memSnapshotStore) List() ([]*raft.SnapshotMeta, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var list []*raft.SnapshotMeta
	for _, one := range s.list {
		list = append(list, &one.SnapshotMeta)
	}
	return list, nil
}

func (s *memSnapshotStore) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	i := slices.IndexFunc(s.list, func(one *memSnapshot) bool { return one.SnapshotMeta.ID == id })
	if i < 0 {
		return nil, nil, errors.New("no such snapshot")
	}
	return &s.list[i].SnapshotMeta, io.NopCloser(bytes.NewReader(s.list[i].Bytes())), nil
}

func (s *memSnapshot) ID() string    { return s.SnapshotMeta.ID }
func (s *memSnapshot) Cancel() error { return nil }

func (s *memSnapshot) Close() error {
	s.store.mu.Lock()
	defer s.store.mu.Unlock()

	s.Size = int64(s.Len())
	if position := [2]uint64{s.Index, s.Term}; position != s.store.last {
		s.store.last, s.store.installs = position, 0
	}
	s.store.installs++
	s.store.maxInstalls = max(s.store.maxInstalls, s.store.installs)
	s.store.list = append([]*memSnapshot{s}, s.store.list[:min(len(s.store.list), 1)]...)
	return nil
}
