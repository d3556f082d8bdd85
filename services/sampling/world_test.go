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
)

var (
	errCut  = errors.New("network partitioned")
	errDisk = errors.New("input/output error")
)

// simCluster is a network of simulated machines. It must run inside a synctest bubble.
type world struct {
	t        *testing.T
	machines []*simulated

	mu     sync.Mutex // guards the fields below
	chance *rand.Rand
	cut    map[[2]*simulated]bool // from, to
}

// simMachine runs one voter on an in-memory disk.
type simulated struct {
	world     *world
	cfg       Config
	disk      *vfs.MemFS
	snapshots map[string]*shelf // by directory
	hangs     atomic.Bool       // writes block while set
	fails     atomic.Bool       // writes fail while set
	slow      atomic.Bool       // writes take probeTimeout while set
	clock     atomic.Int64      // nanoseconds
	listener  atomic.Pointer[pipes]
	service   *Service // nil while down; only for the test goroutine
	running   atomic.Pointer[Service]
	halt      func()
	stuck     atomic.Int32 // times ErrSnapshotLoop was logged
	killed    chan struct{}
}

func newWorld(t *testing.T, seed uint64, size int, change ...func(*Config)) *world {
	w := &world{t: t, chance: rand.New(rand.NewPCG(seed, 1)), cut: map[[2]*simulated]bool{}}
	voters := map[string]string{}
	for i := range size {
		voters[fmt.Sprint("v", i)] = fmt.Sprintf("v%d:1", i)
	}
	for i := range size {
		cfg := defaults()
		cfg.OpAMP = "" // synctest cannot wait on real sockets
		m := &simulated{world: w, cfg: cfg, disk: vfs.NewCrashableMem(), snapshots: map[string]*shelf{}, killed: make(chan struct{})}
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

func (w *world) intN(n int) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.chance.IntN(n)
}

func (w *world) sever(from, to *simulated, severed bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cut[[2]*simulated{from, to}] = severed
}

func (w *world) severed(from, to *simulated) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.cut[[2]*simulated{from, to}]
}

// isolate disconnects m from all other machines, or reconnects it.
func (w *world) isolate(m *simulated, severed bool) {
	for _, other := range w.machines {
		if other != m {
			w.sever(m, other, severed)
			w.sever(other, m, severed)
		}
	}
}

// heal clears partitions and disk failures and restarts crashed machines without waiting for
// recovery.
func (w *world) heal() {
	w.mu.Lock()
	clear(w.cut)
	w.mu.Unlock()
	for _, m := range w.machines {
		m.hangs.Store(false)
		m.fails.Store(false)
		if m.service == nil {
			m.start()
		}
	}
}

// stop halts all machines and waits for in-flight messages to drain.
func (w *world) stop() {
	for _, m := range w.machines {
		m.hangs.Store(false)
		if m.service != nil {
			m.halt()
		}
	}
	time.Sleep(time.Minute)
}

// MaybeError implements errorfs.Injector.
func (m *simulated) MaybeError(op errorfs.Op) error {
	if op.Kind.ReadOrWrite() != errorfs.OpIsWrite {
		return nil
	}
	for m.hangs.Load() {
		time.Sleep(100 * time.Millisecond)
	}
	if m.slow.Load() {
		time.Sleep(fitTime)
	}
	if m.fails.Load() {
		return errDisk
	}
	return nil
}

func (m *simulated) String() string { return m.cfg.Node }

func (m *simulated) now() time.Time { return time.Now().Add(time.Duration(m.clock.Load())) }

func (m *simulated) start() {
	h := host{
		disk: errorfs.Wrap(m.disk, m), dial: m.dial, segmentBytes: 1 << 15,
		listen: func(string) (net.Listener, error) {
			l := &pipes{address: m.cfg.Raft, incoming: make(chan net.Conn), done: make(chan struct{})}
			m.listener.Store(l)
			return l, nil
		},
		snapshots: func(dir string, _ hclog.Logger) (raft.SnapshotStore, error) {
			if m.snapshots[dir] == nil {
				m.snapshots[dir] = &shelf{}
			}
			return m.snapshots[dir], nil
		},
	}
	s, err := newOn(h, m.cfg, Deps{Log: slog.New(m), Meter: noop.Meter{}, Now: m.now, Dir: "data"})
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
func (m *simulated) crash() {
	m.world.isolate(m, true)
	m.world.mu.Lock()
	after := m.disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50, RNG: m.world.chance})
	m.world.mu.Unlock()
	m.hangs.Store(false)
	m.halt()
	m.disk = after
	m.world.isolate(m, false)
}

// simMachine implements slog.Handler to count ErrSnapshotLoop.
func (*simulated) Enabled(_ context.Context, l slog.Level) bool { return l >= slog.LevelError }
func (m *simulated) WithAttrs([]slog.Attr) slog.Handler         { return m }
func (m *simulated) WithGroup(string) slog.Handler              { return m }

func (m *simulated) Handle(_ context.Context, r slog.Record) error {
	r.Attrs(func(a slog.Attr) bool {
		if err, is := a.Value.Any().(error); is && errors.Is(err, errStuck) {
			m.stuck.Add(1)
		}
		return true
	})
	return nil
}

// kill simulates a process exit: existing connections close and new ones are refused.
func (m *simulated) kill() {
	m.world.isolate(m, true)
	close(m.killed)
}

func (m *simulated) dial(ctx context.Context, address string) (net.Conn, error) {
	for _, to := range m.world.machines {
		if to.cfg.Raft != address {
			continue
		}
		select {
		case <-to.killed:
			return nil, syscall.ECONNREFUSED
		default:
		}
		l := to.listener.Load()
		if l == nil || m.world.severed(m, to) {
			break
		}
		near, far := net.Pipe()
		here, there := newLink(near, m, to), newLink(far, to, m)
		select {
		case l.incoming <- there:
			return here, nil
		case <-l.done:
		case <-ctx.Done():
		}
		return nil, errors.Join(errCut, here.Close(), there.Close())
	}
	return nil, errCut
}

// simConn is one end of a connection with random latency. A partition delays writes and eventually
// closes the connection.
type link struct {
	net.Conn
	from, to *simulated
	out      chan []byte // writes in flight
	done     chan struct{}
	once     sync.Once
}

func newLink(c net.Conn, from, to *simulated) *link {
	l := &link{Conn: c, from: from, to: to, out: make(chan []byte, 1000), done: make(chan struct{})}
	go l.deliver()
	return l
}

func (l *link) deliver() {
	defer l.Close()
	for {
		select {
		case b := <-l.out:
			time.Sleep(time.Duration(l.from.world.intN(2000)) * time.Microsecond)
			for wait := 0; l.from.world.severed(l.from, l.to); wait++ {
				if wait == 150 {
					return
				}
				time.Sleep(20 * time.Millisecond)
			}
			if _, err := l.Conn.Write(b); err != nil {
				return
			}
		case <-l.from.killed:
			return
		case <-l.done:
			return
		}
	}
}

func (l *link) Write(b []byte) (int, error) {
	select {
	case l.out <- bytes.Clone(b):
		return len(b), nil
	case <-l.done:
		return 0, errCut
	}
}

func (l *link) Close() error {
	l.once.Do(func() { close(l.done) })
	return l.Conn.Close()
}

func (l *link) SetDeadline(t time.Time) error    { return l.SetReadDeadline(t) }
func (l *link) SetWriteDeadline(time.Time) error { return nil }

type pipes struct {
	address  string
	incoming chan net.Conn
	done     chan struct{}
	once     sync.Once
}

func (p *pipes) Accept() (net.Conn, error) {
	select {
	case c := <-p.incoming:
		return c, nil
	case <-p.done:
		return nil, net.ErrClosed
	}
}

func (p *pipes) Close() error {
	p.once.Do(func() { close(p.done) })
	return nil
}

func (p *pipes) Addr() net.Addr { return advertised(p.address) }

// memSnapshotStore is a raft.SnapshotStore that survives restarts.
type shelf struct {
	mu    sync.Mutex // guards the fields below
	list  []*sheet   // newest first
	last  [2]uint64  // index and term of the latest snapshot
	times int        // consecutive installs of that snapshot
	again int        // maximum of installs
}

// memSnapshot is both a stored snapshot and its raft.SnapshotSink.
type sheet struct {
	raft.SnapshotMeta
	bytes.Buffer
	of *shelf
}

func (s *shelf) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, at uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	id := fmt.Sprint(term, "-", index, "-", time.Now().UnixNano())
	return &sheet{SnapshotMeta: raft.SnapshotMeta{Version: v, ID: id, Index: index, Term: term, Configuration: c, ConfigurationIndex: at}, of: s}, nil
}

func (s *shelf) List() ([]*raft.SnapshotMeta, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var list []*raft.SnapshotMeta
	for _, one := range s.list {
		list = append(list, &one.SnapshotMeta)
	}
	return list, nil
}

func (s *shelf) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.IndexFunc(s.list, func(one *sheet) bool { return one.SnapshotMeta.ID == id })
	if i < 0 {
		return nil, nil, errors.New("no such snapshot")
	}
	return &s.list[i].SnapshotMeta, io.NopCloser(bytes.NewReader(s.list[i].Bytes())), nil
}

func (s *sheet) ID() string    { return s.SnapshotMeta.ID }
func (s *sheet) Cancel() error { return nil }

func (s *sheet) Close() error {
	s.of.mu.Lock()
	defer s.of.mu.Unlock()
	s.Size = int64(s.Len())
	if which := [2]uint64{s.Index, s.Term}; which != s.of.last {
		s.of.last, s.of.times = which, 0
	}
	s.of.times++
	s.of.again = max(s.of.again, s.of.times)
	s.of.list = append([]*sheet{s}, s.of.list[:min(len(s.of.list), 1)]...)
	return nil
}
