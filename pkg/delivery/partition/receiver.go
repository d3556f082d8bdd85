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

// members tells who there is: addresses, sorted, and a channel that is closed when there are others.
type members interface {
	Addresses() (addresses []string, changed <-chan struct{})
}

// Config is what a receiver is made of. Health and Logger may be left out.
type Config struct {
	Signal  handoffv1.Signal
	Members members
	// Dial opens a connection to one of them, which tries again at least as often as Health has it, and gives how it is closed.
	Dial   func(address string) (grpc.ClientConnInterface, func() error, error)
	Health balance.HealthSettings
	Logger *slog.Logger
}

// Receiver hands one log on to all processes of a role. It is a handoff.Receiver, which one goroutine pushes to.
type Receiver struct {
	cfg     Config
	whole   *lane         // of all that comes while one process is known
	shares  [Shares]*lane // of the rest
	turned  chan struct{} // holds a token when lanes may have to be led elsewhere
	onFault func(handoff.Fault)
	cutter  cutter // Push's own

	mu      sync.Mutex // guards what follows
	divided bool
	known   []*member // by address; Run alone changes it
}

// lane is the way of a sender to whoever has it now.
type lane struct {
	client *handoff.Client
	road   *road
}

// New makes a receiver. Nothing is sent until Run.
func New(cfg Config) *Receiver {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	cfg.Health = cfg.Health.WithDefaults()
	r := &Receiver{cfg: cfg, turned: make(chan struct{}, 1), onFault: func(handoff.Fault) {}, cutter: newCutter(cfg.Signal)}
	r.whole = r.lane(false)
	for i := range r.shares {
		r.shares[i] = r.lane(true)
	}
	return r
}

func (r *Receiver) lane(deferring bool) *lane {
	road := newRoad()
	return &lane{road: road, client: handoff.NewClient(road, handoff.ClientOptions{
		Signal: r.cfg.Signal, Logger: r.cfg.Logger, Defer: deferring,
	})}
}

// OnFault makes f hear of each fault on the way to a process, and of each probe that fails. It is set before Run; many
// goroutines call f, which must not block.
func (r *Receiver) OnFault(f func(handoff.Fault)) {
	r.onFault = f
	for _, l := range r.lanes() {
		l.client.OnFault(f)
	}
}

func (r *Receiver) lanes() []*lane { return append(r.shares[:], r.whole) }

// Push takes b over; see handoff.Receiver. It waits until a process is known, and once, when there are several for the first
// time, until all is done that went before.
func (r *Receiver) Push(ctx context.Context, b handoff.Batch) error {
	divided, err := r.divide(ctx)
	if err != nil {
		return fmt.Errorf("push batch %d of %s: %w", b.Position, b.Sender, err)
	}
	if !divided {
		return r.whole.client.Push(ctx, b)
	}
	r.cutter.cut(b)
	for p := r.cutter.next(); p != nil; p = r.cutter.next() {
		if err := r.shares[p.share].client.Push(ctx, p.Batch); err != nil {
			return err // a push that follows goes on here
		}
		r.cutter.take()
	}
	return nil
}

// divide tells whether the log is divided, which it is from the moment on that two processes are known.
func (r *Receiver) divide(ctx context.Context) (bool, error) {
	r.mu.Lock()
	divided := r.divided
	r.mu.Unlock()
	for !divided {
		addresses, changed := r.cfg.Members.Addresses()
		if len(addresses) == 1 {
			return false, nil
		}
		if len(addresses) > 1 {
			if !r.whole.client.Idle(ctx) {
				return false, ctx.Err()
			}
			r.mu.Lock()
			r.divided, divided = true, true
			r.mu.Unlock()
			r.turn()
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

func (r *Receiver) turn() {
	select {
	case r.turned <- struct{}{}:
	default:
	}
}

// Run hands on until ctx ends. What is not acknowledged then is never done.
func (r *Receiver) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	for _, l := range r.lanes() {
		wg.Go(func() { _ = l.client.Run(ctx) }) // it ends with ctx
	}
	for ctx.Err() == nil {
		addresses, changed := r.cfg.Members.Addresses()
		gone := r.know(ctx, &wg, addresses)
		r.lead()
		r.leave(gone)
		var nobody <-chan time.Time
		if len(addresses) == 0 {
			nobody = time.After(r.cfg.Health.Interval)
		}
		select {
		case <-changed:
		case <-r.turned:
		case <-nobody:
			r.onFault(handoff.Fault{Kind: handoff.Unreachable, Text: "no process is known"})
		case <-ctx.Done():
		}
	}
	wg.Wait()
	r.leave(r.know(ctx, &wg, nil))
	return nil
}

// know makes the addresses those that are known, and gives who is gone.
func (r *Receiver) know(ctx context.Context, wg *sync.WaitGroup, addresses []string) (gone []*member) {
	before := make(map[string]*member, len(r.known))
	for _, m := range r.known {
		before[m.address] = m
	}
	known := make([]*member, 0, len(addresses))
	for _, address := range addresses {
		m := before[address]
		delete(before, address)
		if m == nil {
			conn, hangUp, err := r.cfg.Dial(address)
			if err != nil {
				r.cfg.Logger.Error("address cannot be used", "server.address", address, "error", err)
				continue
			}
			m = &member{address: address, conn: conn, hangUp: hangUp}
			var watched context.Context
			watched, m.forget = context.WithCancel(ctx)
			wg.Go(func() { r.watch(watched, m) })
		}
		known = append(known, m)
	}
	r.mu.Lock()
	r.known = known
	r.mu.Unlock()
	for _, m := range before {
		gone = append(gone, m)
	}
	return gone
}

func (r *Receiver) watch(ctx context.Context, m *member) {
	m.watch(ctx, r.cfg.Health, func(healthy bool) {
		r.cfg.Logger.Warn("health of a process changed", "server.address", m.address, "healthy", healthy)
		r.turn()
	}, func(err error) {
		r.onFault(handoff.Fault{Kind: handoff.Unreachable, Text: fmt.Sprintf("%s: %v", m.address, err)})
	})
}

func (r *Receiver) leave(gone []*member) {
	for _, m := range gone {
		m.forget()
		if err := m.hangUp(); err != nil {
			r.cfg.Logger.Warn("connection not closed", "server.address", m.address, "error", err)
		}
	}
}

// lead lets every lane that is in use go to where it belongs now.
func (r *Receiver) lead() {
	r.mu.Lock()
	known, divided := r.known, r.divided
	r.mu.Unlock()
	if len(known) == 0 {
		for _, l := range r.lanes() {
			l.road.lead(nil)
		}
		return
	}
	names := make([]string, len(known))
	healthy := make([]bool, len(known))
	for i, m := range known {
		h, _ := m.state()
		names[i], healthy[i] = m.address, !h.Ill
	}
	if !divided {
		at := slices.Index(known, r.whole.road.leads())
		if better := slices.Index(healthy, true); at < 0 || better >= 0 && !healthy[at] {
			at = max(better, 0)
		}
		r.whole.road.lead(known[at])
		return
	}
	r.whole.road.lead(nil)
	for share, at := range substitutes(names, func(i int) bool { return healthy[i] }) {
		r.shares[share].road.lead(known[at])
	}
}

// Member is a process as the receiver sees it.
type Member struct {
	Address string
	// Healthy is what its probes say, since Changed; that is zero if they have always said so.
	Healthy   bool
	Changed   time.Time
	LastError string // of the latest probe, if it failed
	// Shares are led there; all of them to a process that is alone. Open are the batches, or parts of them, on the way there
	// that are not done.
	Shares, Open int
}

// Known gives the processes that are known, by address.
func (r *Receiver) Known() []Member {
	r.mu.Lock()
	known, divided := r.known, r.divided
	r.mu.Unlock()
	out := make([]Member, len(known))
	for i, m := range known {
		h, err := m.state()
		out[i] = Member{Address: m.address, Healthy: !h.Ill, Changed: h.Changed}
		if err != nil {
			out[i].LastError = err.Error()
		}
	}
	count := func(l *lane, shares int) {
		if i := slices.Index(known, l.road.leads()); i >= 0 {
			out[i].Shares += shares
			out[i].Open += l.client.Open()
		}
	}
	if !divided {
		count(r.whole, Shares)
		return out
	}
	for _, l := range r.shares {
		count(l, 1)
	}
	return out
}
