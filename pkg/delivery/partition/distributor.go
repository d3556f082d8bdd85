package partition

import (
	"cmp"
	"context"
	"errors"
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

const (
	// heartbeatInterval is the default interval of probes, heartbeats and reads of the assignment.
	heartbeatInterval = time.Second
	// maxUnansweredProbes is the number of consecutive probes without a response after which a handover
	// stops waiting for the previous owner.
	maxUnansweredProbes = 3
)

// members provides the sorted instance addresses and a channel that is closed when they change.
type members interface {
	Addresses() (addresses []string, changed <-chan struct{})
}

// Config configures a Distributor. Health and Logger are optional.
type Config struct {
	// Name identifies this sender among all others and is stable across restarts. 1 to 256 bytes.
	Name    string
	Signal  handoffv1.Signal
	Members members
	Store   Store
	// Dial returns a connection that reconnects by itself, and its close function.
	Dial func(address string) (grpc.ClientConnInterface, func() error, error)
	// Health defaults to one probe per second with a timeout of 1s. Ten failures make an instance
	// unhealthy and three successes healthy.
	Health balance.HealthSettings
	Logger *slog.Logger
}

// Distributor is a handoff.Consumer that distributes one WAL across the instances of a service.
// Push must not be called concurrently.
type Distributor struct {
	cfg        Config
	latest     *latestAssignment
	batches    chan handoff.Batch // unbuffered
	reassign   chan struct{}      // signaled when the routes were replaced or a handover ended
	loaded     chan struct{}      // closed after the first attempt to read the assignment
	markLoaded func()
	stopped    chan struct{} // closed when Run returns
	onFault    func(handoff.Fault)

	mu      sync.Mutex // guards the fields below; the slices are replaced, not modified
	routes  []*route   // by partition
	members []*member  // sorted by address; written only by Run
}

// New returns a distributor. Call Run to start it.
func New(cfg Config) *Distributor {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}

	h := &cfg.Health
	h.Interval = cmp.Or(h.Interval, heartbeatInterval)
	h.Timeout = cmp.Or(h.Timeout, heartbeatInterval)
	h.UnhealthyThreshold = cmp.Or(h.UnhealthyThreshold, 10)
	h.HealthyThreshold = cmp.Or(h.HealthyThreshold, 3)

	d := &Distributor{
		cfg: cfg, latest: newLatestAssignment(), batches: make(chan handoff.Batch), reassign: make(chan struct{}, 1),
		loaded: make(chan struct{}), stopped: make(chan struct{}), onFault: func(handoff.Fault) {},
	}

	d.markLoaded = sync.OnceFunc(func() { close(d.loaded) })
	return d
}

// OnFault registers a callback for delivery faults and failed probes. It must be called before Run.
// f is called concurrently and must not block.
func (d *Distributor) OnFault(f func(handoff.Fault)) { d.onFault = f }

// fenced reports whether the instances run a Fence.
func (d *Distributor) fenced() bool { return d.cfg.Signal == handoffv1.Signal_SIGNAL_TRACES }

// Push implements handoff.Consumer. It blocks until a single instance is discovered or an assignment
// is known, and while the previous batch waits for a slow instance.
func (d *Distributor) Push(ctx context.Context, b handoff.Batch) error {
	select {
	case d.batches <- b:
		return nil
	case <-d.stopped:
		return fmt.Errorf("push batch %d of %s: %w", b.Position, b.Sender, handoff.ErrStopped)
	case <-ctx.Done():
		return fmt.Errorf("push batch %d of %s: %w", b.Position, b.Sender, ctx.Err())
	}
}

func (d *Distributor) requestReassign() {
	select {
	case d.reassign <- struct{}{}:
	default:
	}
}

// Run delivers batches until ctx is done and must be called only once. Done is never called for
// unacknowledged batches.
func (d *Distributor) Run(ctx context.Context) error {
	defer close(d.stopped)
	var wg sync.WaitGroup
	wg.Go(func() { d.deliver(ctx) })
	wg.Go(func() { (&coordinator{Distributor: d}).run(ctx) })
	var retired []*member // no longer members, but still connected
	for ctx.Err() == nil {
		current, reassigned := d.latest.get()
		discovered, changed := d.cfg.Members.Addresses()
		addresses := slices.Clone(discovered)

		for _, o := range current.GetOwners() { // discovery can lag behind the coordinator's
			addresses = append(addresses, o.GetAddress())
		}
		slices.Sort(addresses)
		retired = append(retired, d.updateMembers(ctx, &wg, slices.Compact(addresses))...)
		d.setOwners(current)
		retired = d.closeUnused(retired)
		var noMembers <-chan time.Time
		if len(addresses) == 0 {
			noMembers = time.After(d.cfg.Health.Interval * time.Duration(d.cfg.Health.UnhealthyThreshold))
		}

		select {
		case <-changed:
		case <-reassigned:
		case <-d.reassign:
		case <-noMembers:
			d.onFault(handoff.Fault{Kind: handoff.Unreachable, Message: "no instances discovered"})
		case <-ctx.Done():
		}
	}
	wg.Wait()
	d.closeMembers(append(retired, d.updateMembers(ctx, &wg, nil)...))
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
			if d.fenced() {
				wg.Go(func() { m.sendHeartbeats(watchCtx, d.cfg.Name, d.latest, d.handingOver, d.cfg.Health) })
			}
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
	}, func(err error, unanswered int) {
		if unanswered >= maxUnansweredProbes {
			for _, rt := range d.currentRoutes() {
				rt.conn.cancelHandover(m)
			}
		}
		if current, _ := d.latest.get(); errors.Is(err, errNotServing) && current != nil && !owns(current, m.address) {
			return // a standby
		}
		d.onFault(handoff.Fault{Kind: handoff.Unreachable, Message: fmt.Sprintf("%s: %v", m.address, err)})
	})
}

func (d *Distributor) currentRoutes() []*route {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.routes
}

// handingOver reports whether a partition waits for its previous owner.
func (d *Distributor) handingOver() bool {
	for _, rt := range d.currentRoutes() {
		if rt.conn.previousOwner() != nil {
			return true
		}
	}
	return false
}

// closeUnused closes the members that are not in a handover, and returns the others.
func (d *Distributor) closeUnused(members []*member) (used []*member) {
	for _, m := range members {
		if d.isPreviousOwner(m) {
			used = append(used, m)
		} else {
			d.closeMembers([]*member{m})
		}
	}

	return used
}

// isPreviousOwner reports whether a partition waits for m to hand it over.
func (d *Distributor) isPreviousOwner(m *member) bool {
	for _, rt := range d.currentRoutes() {
		if rt.conn.previousOwner() == m {
			return true
		}
	}
	return false
}

func (d *Distributor) closeMembers(removed []*member) {
	for _, m := range removed {
		m.stopWatch()
		if err := m.closeConn(); err != nil {
			d.cfg.Logger.Warn("failed to close connection", "server.address", m.address, "error", err)
		}
	}
}

// setOwners points each route at its owner in current, which may be nil.
func (d *Distributor) setOwners(current *handoffv1.Assignment) {
	d.mu.Lock()
	known, routes := d.members, d.routes
	d.mu.Unlock()

	for partition, rt := range routes {
		previous := rt.conn.currentOwner()
		switch owners := current.GetOwners(); {
		case len(owners) == len(routes) && d.fenced():
			rt.conn.handOver(findMember(known, owners[partition].GetAddress()), owners[partition].GetSinceEpoch())
		case len(owners) == len(routes):
			rt.conn.setOwner(findMember(known, owners[partition].GetAddress()), owners[partition].GetSinceEpoch())
		case len(owners) > len(routes): // the route is about to be replaced, but may have to finish first
			if d.fenced() {
				rt.conn.handOver(nil, 0)
			} else if previous == nil || !owns(current, previous.address) {
				rt.conn.setOwner(findMember(known, owners[partition].GetAddress()), 0)
			}
		case current != nil: // the routes belong to a newer assignment, which the next call applies
		case len(routes) == 1 && len(known) == 1:
			rt.conn.setOwner(known[0], 0)
		case !slices.Contains(known, previous):
			rt.conn.setOwner(nil, 0)
		}
	}
}

// findMember returns the member with the given address, or nil.
func findMember(members []*member, address string) *member {
	for _, m := range members {
		if m.address == address {
			return m
		}
	}
	return nil
}

// Member is the status of an instance.
type Member struct {
	Address string
	// Healthy is the health check state. Changed is the time of its last change, or zero.
	Healthy   bool
	Changed   time.Time
	LastError string // set if the last probe failed
	// Partitions is the number of partitions assigned to the instance, out of TotalPartitions.
	Partitions, TotalPartitions int
	// Pending is the number of its unacknowledged batches.
	Pending int
}

// Members returns the status of all instances that are discovered or own partitions, sorted by
// address.
func (d *Distributor) Members() []Member {
	d.mu.Lock()
	known, routes := d.members, d.routes
	d.mu.Unlock()

	out := make([]Member, len(known))
	for i, m := range known {
		h, _, err := m.state()
		out[i] = Member{Address: m.address, Healthy: !h.Unhealthy, Changed: h.Changed, TotalPartitions: max(len(routes), minCount)}
		if err != nil {
			out[i].LastError = err.Error()
		}
	}

	for _, rt := range routes {
		if i := slices.Index(known, rt.conn.currentOwner()); i >= 0 {
			out[i].Partitions += out[i].TotalPartitions / len(routes) // an unsplit WAL counts as all partitions
			out[i].Pending += rt.client.Pending()
		}
	}
	return out
}
