package partition

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/triflow/triflow/pkg/delivery/balance"
	"github.com/triflow/triflow/pkg/delivery/handoff"
	handoffv1 "github.com/triflow/triflow/proto/gen/triflow/handoff/v1"
)

// members provides the sorted instance addresses and a channel that is closed when they change.
type members interface {
	Addresses() (addresses []string, changed <-chan struct{})
}

// Config configures a Distributor. Health and Logger are optional.
type Config struct {
	Signal  handoffv1.Signal
	Members members
	// Dial returns a connection and its close function. The connection must reconnect at least once
	// per Health.Interval.
	Dial   func(address string) (grpc.ClientConnInterface, func() error, error)
	Health balance.HealthSettings
	Logger *slog.Logger
}

// Distributor is a handoff.Consumer that distributes one WAL across the instances of a service.
// Push must not be called concurrently.
type Distributor struct {
	cfg        Config
	unsplit    *route // used until a second instance appears
	partitions [Count]*route
	rebalance  chan struct{} // signaled when routes may need reassignment
	onFault    func(handoff.Fault)
	splitter   splitter // used only by Push

	mu          sync.Mutex // guards the fields below
	partitioned bool
	members     []*member // sorted by address; written only by Run
}

// route connects a partition to its current owner.
type route struct {
	client *handoff.Client
	conn   *partitionConn
}

// New returns a distributor. Call Run to start it.
func New(cfg Config) *Distributor {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	cfg.Health = cfg.Health.WithDefaults()
	d := &Distributor{cfg: cfg, rebalance: make(chan struct{}, 1), onFault: func(handoff.Fault) {}, splitter: newSplitter(cfg.Signal)}
	d.unsplit = d.newRoute(false)
	for i := range d.partitions {
		d.partitions[i] = d.newRoute(true)
	}
	return d
}

func (d *Distributor) newRoute(queueWhileDisconnected bool) *route {
	conn := newPartitionConn()
	return &route{conn: conn, client: handoff.NewClient(conn, handoff.ClientOptions{
		Signal: d.cfg.Signal, Logger: d.cfg.Logger, QueueWhileDisconnected: queueWhileDisconnected,
	})}
}

// OnFault registers a callback for delivery faults and failed probes. It must be called before Run.
// f is called concurrently and must not block.
func (d *Distributor) OnFault(f func(handoff.Fault)) {
	d.onFault = f
	for _, rt := range d.routes() {
		rt.client.OnFault(f)
	}
}

func (d *Distributor) routes() []*route { return append(d.partitions[:], d.unsplit) }

// Push implements handoff.Consumer. It blocks until an instance is discovered. When a second
// instance first appears, it waits for all earlier batches to finish.
func (d *Distributor) Push(ctx context.Context, b handoff.Batch) error {
	partitioned, err := d.shouldPartition(ctx)
	if err != nil {
		return fmt.Errorf("push batch %d of %s: %w", b.Position, b.Sender, err)
	}
	if !partitioned {
		return d.unsplit.client.Push(ctx, b)
	}
	d.splitter.split(b)
	for p := d.splitter.next(); p != nil; p = d.splitter.next() {
		if err := d.partitions[p.partition].client.Push(ctx, p.Batch); err != nil {
			return err // a retry resumes with this part
		}
		d.splitter.advance()
	}
	return nil
}

// shouldPartition reports whether to split batches. Once true, it stays true.
func (d *Distributor) shouldPartition(ctx context.Context) (bool, error) {
	d.mu.Lock()
	partitioned := d.partitioned
	d.mu.Unlock()
	for !partitioned {
		addresses, changed := d.cfg.Members.Addresses()
		if len(addresses) == 1 {
			return false, nil
		}
		if len(addresses) > 1 {
			if !d.unsplit.client.WaitIdle(ctx) {
				return false, ctx.Err()
			}
			d.mu.Lock()
			d.partitioned, partitioned = true, true
			d.mu.Unlock()
			d.requestRebalance()
			continue
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false, ctx.Err()
		}
	}
	return true, nil
}

func (d *Distributor) requestRebalance() {
	select {
	case d.rebalance <- struct{}{}:
	default:
	}
}

// Run delivers batches until ctx is done. Done is never called for unacknowledged batches.
func (d *Distributor) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	for _, rt := range d.routes() {
		wg.Go(func() { _ = rt.client.Run(ctx) }) // always returns nil
	}
	for ctx.Err() == nil {
		addresses, changed := d.cfg.Members.Addresses()
		removed := d.updateMembers(ctx, &wg, addresses)
		d.reassign()
		d.closeMembers(removed)
		var noMembers <-chan time.Time
		if len(addresses) == 0 {
			noMembers = time.After(d.cfg.Health.Interval)
		}
		select {
		case <-changed:
		case <-d.rebalance:
		case <-noMembers:
			d.onFault(handoff.Fault{Kind: handoff.Unreachable, Message: "no instances discovered"})
		case <-ctx.Done():
		}
	}
	wg.Wait()
	d.closeMembers(d.updateMembers(ctx, &wg, nil))
	return nil
}

// updateMembers connects to new addresses and returns the members that were removed.
func (d *Distributor) updateMembers(ctx context.Context, wg *sync.WaitGroup, addresses []string) (removed []*member) {
	before := make(map[string]*member, len(d.members))
	for _, m := range d.members {
		before[m.address] = m
	}
	known := make([]*member, 0, len(addresses))
	for _, address := range addresses {
		m := before[address]
		delete(before, address)
		if m == nil {
			conn, closeConn, err := d.cfg.Dial(address)
			if err != nil {
				d.cfg.Logger.Error("failed to dial instance", "server.address", address, "error", err)
				continue
			}
			m = &member{address: address, conn: conn, closeConn: closeConn}
			var watchCtx context.Context
			watchCtx, m.stopWatch = context.WithCancel(ctx)
			wg.Go(func() { d.watch(watchCtx, m) })
		}
		known = append(known, m)
	}
	d.mu.Lock()
	d.members = known
	d.mu.Unlock()
	for _, m := range before {
		removed = append(removed, m)
	}
	return removed
}

func (d *Distributor) watch(ctx context.Context, m *member) {
	m.watch(ctx, d.cfg.Health, func(healthy bool) {
		d.cfg.Logger.Warn("instance health changed", "server.address", m.address, "healthy", healthy)
		d.requestRebalance()
	}, func(err error) {
		d.onFault(handoff.Fault{Kind: handoff.Unreachable, Message: fmt.Sprintf("%s: %v", m.address, err)})
	})
}

func (d *Distributor) closeMembers(removed []*member) {
	for _, m := range removed {
		m.stopWatch()
		if err := m.closeConn(); err != nil {
			d.cfg.Logger.Warn("failed to close connection", "server.address", m.address, "error", err)
		}
	}
}

// reassign points each active route at its current owner.
func (d *Distributor) reassign() {
	d.mu.Lock()
	known, partitioned := d.members, d.partitioned
	d.mu.Unlock()
	if len(known) == 0 {
		for _, rt := range d.routes() {
			rt.conn.setOwner(nil)
		}
		return
	}
	names := make([]string, len(known))
	healthy := make([]bool, len(known))
	for i, m := range known {
		h, _ := m.state()
		names[i], healthy[i] = m.address, !h.Unhealthy
	}
	if !partitioned {
		at := slices.Index(known, d.unsplit.conn.currentOwner())
		if better := slices.Index(healthy, true); at < 0 || better >= 0 && !healthy[at] {
			at = max(better, 0)
		}
		d.unsplit.conn.setOwner(known[at])
		return
	}
	d.unsplit.conn.setOwner(nil)
	for partition, at := range currentOwners(names, func(i int) bool { return healthy[i] }) {
		d.partitions[partition].conn.setOwner(known[at])
	}
}

// Member is the status of an instance.
type Member struct {
	Address string
	// Healthy is the health check state. Changed is the time of its last change, or zero.
	Healthy   bool
	Changed   time.Time
	LastError string // set if the last probe failed
	// Partitions is the number of partitions assigned to the instance, and Pending the number of
	// its unacknowledged batches.
	Partitions, Pending int
}

// Members returns the status of all discovered instances, sorted by address.
func (d *Distributor) Members() []Member {
	d.mu.Lock()
	known, partitioned := d.members, d.partitioned
	d.mu.Unlock()
	out := make([]Member, len(known))
	for i, m := range known {
		h, err := m.state()
		out[i] = Member{Address: m.address, Healthy: !h.Unhealthy, Changed: h.Changed}
		if err != nil {
			out[i].LastError = err.Error()
		}
	}
	count := func(rt *route, partitions int) {
		if i := slices.Index(known, rt.conn.currentOwner()); i >= 0 {
			out[i].Partitions += partitions
			out[i].Pending += rt.client.Pending()
		}
	}
	if !partitioned {
		count(d.unsplit, Count)
		return out
	}
	for _, rt := range d.partitions {
		count(rt, 1)
	}
	return out
}
