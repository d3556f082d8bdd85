package assembly

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/triflow/triflow/pkg/delivery/breaker"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

// Members are the processes of a service. Its method may be called by many goroutines.
type Members interface {
	// Addresses gives those known now, and a channel that is closed when there are others.
	Addresses() (addresses []string, changed <-chan struct{})
}

const (
	// peerFailures in a row make a peer one that nobody waits for, and peerPause is until it is tried again.
	peerFailures, peerPause = 2, 10 * time.Second
	// missedFor is how long one that is no member any more is missed. Who finds members leaves out those that are ill.
	missedFor = time.Hour
)

// peers are the processes of the service, each with traces of its own. Nil is none but this one. Its methods may be called by many
// goroutines.
type peers struct {
	members Members
	dial    func(address string) (grpc.ClientConnInterface, func() error, error)
	log     *slog.Logger
	now     func() time.Time
	// node is what this process calls itself, also after a restart.
	node string

	mu    sync.Mutex // guards what follows
	known []*peer    // as members has them
	left  map[string]departure
}

// departure is where a node was last, and when it was seen to be no member any more.
type departure struct {
	address string
	at      time.Time
}

// peer is a process behind an address, which may be this one.
type peer struct {
	address string
	client  assemblyv1.PeerServiceClient
	hangUp  func() error
	breaker *breaker.Breaker
	// node is what it called itself last; nil until it did.
	node atomic.Pointer[string]
	// asking is reported under the mutex of peers.
	asking duty
}

func newPeers(deps *Deps) (*peers, error) {
	if deps.Members == nil {
		return nil, nil
	}
	node, err := lastingName(deps)
	return &peers{members: deps.Members, dial: deps.Dial, log: deps.Log, now: deps.Now, node: node, left: make(map[string]departure)}, err
}

// lastingName gives what the process was called when it had its folder first.
func lastingName(deps *Deps) (string, error) {
	if deps.Dir == "" {
		return deps.Node, nil
	}
	path := filepath.Join(deps.Dir, "node")
	name, err := os.ReadFile(path)
	if len(name) > 0 || err != nil && !errors.Is(err, fs.ErrNotExist) {
		return string(name), err
	}
	return deps.Node, os.WriteFile(path, []byte(deps.Node), 0o600)
}

// others gives each process once, without this one as soon as it has met itself.
func (p *peers) others() []*peer {
	if p == nil {
		return nil
	}
	addresses, _ := p.members.Addresses()
	p.mu.Lock()
	defer p.mu.Unlock()
	if !slices.EqualFunc(addresses, p.known, func(a string, o *peer) bool { return a == o.address }) {
		p.follow(addresses)
	}
	var others []*peer
	met := []string{p.node}
	for _, o := range p.known {
		if node := o.node.Load(); node != nil {
			if slices.Contains(met, *node) {
				continue
			}
			met = append(met, *node)
		}
		others = append(others, o)
	}
	return others
}

// follow makes the known peers those at some addresses. Questions to one that has gone fail. It is called under mu.
func (p *peers) follow(addresses []string) {
	was := p.known
	p.known = nil
	for _, address := range addresses {
		if at := slices.IndexFunc(was, func(o *peer) bool { return o.address == address }); at >= 0 {
			p.known, was = append(p.known, was[at]), slices.Delete(slices.Clone(was), at, at+1)
			continue
		}
		p.known = append(p.known, p.connect(address))
	}
	for _, o := range was {
		_ = o.hangUp() // nothing is sent that could be lost
		p.leave(o)
	}
}

// leave notes that the node behind an address is there no more. It is called under mu.
func (p *peers) leave(o *peer) {
	if node := o.node.Load(); node != nil && *node != p.node {
		p.left[*node] = departure{o.address, p.now()}
	}
}

// meet notes which node is behind an address.
func (p *peers) meet(o *peer, node string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if was := o.node.Load(); was == nil || *was != node {
		p.leave(o)
		o.node.Store(&node)
	}
	delete(p.left, node)
}

// missed gives where the nodes were that have left lately. They have traces still, if they come back.
func (p *peers) missed() (addresses []string) {
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for node, d := range p.left {
		if p.now().Sub(d.at) > missedFor {
			delete(p.left, node)
			continue
		}
		addresses = append(addresses, d.address)
	}
	slices.Sort(addresses)
	return addresses
}

func (p *peers) connect(address string) *peer {
	o := &peer{
		address: address, asking: duty{name: "ask the assembly at " + address},
		breaker: breaker.New(breaker.Settings{Failures: peerFailures, Wait: func(int) time.Duration { return peerPause }}),
	}
	conn, hangUp, err := p.dial(address)
	if err != nil {
		conn, hangUp = unreachable{err}, func() error { return nil }
	}
	o.client, o.hangUp = assemblyv1.NewPeerServiceClient(conn), hangUp
	return o
}

// unreachable is the connection to an address that is none.
type unreachable struct{ err error }

func (u unreachable) Invoke(context.Context, string, any, any, ...grpc.CallOption) error {
	return u.err
}

func (u unreachable) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, u.err
}

func (p *peers) report(ctx context.Context, o *peer, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	o.asking.report(ctx, p.log, err)
}

// close ends the connections; nothing is asked afterwards.
func (p *peers) close() error {
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	var errs []error
	for _, o := range p.known {
		errs = append(errs, o.hangUp())
	}
	p.known = nil
	return errors.Join(errs...)
}
