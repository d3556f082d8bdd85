package sampling

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/rpc"
	"sync"
	"time"
)

const askTimeout = 2 * time.Second

// peerStatus describes a voter's replica. It is an alias because net/rpc rejects unexported named
// types.
type standing = struct {
	Name, Raft, RPC string // see transport.Member
	Life            uint64
	Logs            int    // configured number of Raft groups
	Founder         string // voter expected to bootstrap the group; empty if unknown
	Stored          bool   // the replica holds data, or did before it was quarantined
	Voted           bool   // this incarnation has had voting rights
	Applied         uint64 // index of the last applied entry
}

// leaderRequirements lists the entry that a leadership transfer target must have applied and the
// voters it must be able to reach.
type task = struct {
	Entry uint64
	Reach []string
}

// controlService implements the net/rpc methods that replicas call outside the Raft protocol.
type questions struct{ r *replica }

// Status returns the status of this replica.
func (q questions) Who(_ string, out *standing) error {
	if q.r.copied.Load() == nil {
		return errNotStarted
	}
	*out = q.r.standing()
	return nil
}

// Leader returns the Raft address of the leader, or "" if it is unknown.
func (q questions) Leader(_ string, address *string) error {
	node := q.r.node.Load()
	if node == nil {
		return errNotStarted
	}
	at, _ := node.LeaderWithID()
	*address = readMember(at).Raft
	return nil
}

// ReadIndex returns an index that covers every decision acknowledged before the call.
func (q questions) Confirm(_ string, index *uint64) error {
	*index = q.r.driver.index()
	return q.r.confirm()
}

// CanLead succeeds if this replica could take over leadership immediately.
func (q questions) Fit(lead task, _ *bool) error { return q.r.fit(lead) }

// Admit performs the next step of adding the caller to the group. It succeeds once the caller
// votes.
func (q questions) Admit(newcomer standing, _ *bool) error { return q.r.admit(newcomer, unasked) }

// Reconfigure performs the next step of a membership change. It succeeds once the change is
// complete.
func (q questions) Reform(wanted []member, _ *bool) error {
	ctx, cancel := context.WithTimeout(context.Background(), askTimeout)
	defer cancel()
	return q.r.reform(ctx, wanted)
}

func answerer(r *replica) (*rpc.Server, error) {
	s := rpc.NewServer()
	return s, s.RegisterName("Replica", questions{r})
}

func (s *Service) answer(log int, c net.Conn) {
	if log < len(s.replicas) {
		s.replicas[log].server.ServeConn(c)
	}
}

// Client sends control RPCs to other voters over one connection per Target. It is safe for
// concurrent use.
type asker struct {
	port *port

	mu      sync.Mutex // guards the fields below
	closed  bool
	clients map[line]*rpc.Client
}

// Target identifies the replica of one Raft group on another voter.
type line struct {
	address string
	log     int
}

// Call invokes a net/rpc method and waits for the response until ctx ends. The caller must not read
// out after an error. Errors returned by the remote method have type rpc.ServerError.
func (a *asker) ask(ctx context.Context, to line, question string, in, out any) error {
	c, err := a.client(ctx, to)
	if err != nil {
		return fmt.Errorf("call %s: %w", to.address, err)
	}
	call := c.Go(question, in, out, make(chan *rpc.Call, 1))
	select {
	case <-call.Done:
		err = call.Error
	case <-ctx.Done():
		err = ctx.Err()
	}
	var answer rpc.ServerError
	if err == nil {
		return nil
	}
	if !errors.As(err, &answer) {
		a.drop(to, c)
		return fmt.Errorf("call %s: %w", to.address, err)
	}
	for _, known := range []error{errNotLeader, errUnderWay, errRemoved, errStored, errBusy} {
		if answer.Error() == known.Error() {
			return known
		}
	}
	return err
}

func (a *asker) client(ctx context.Context, to line) (*rpc.Client, error) {
	a.mu.Lock()
	c := a.clients[to]
	a.mu.Unlock()
	if c != nil {
		return c, nil
	}
	conn, err := a.port.call(ctx, to.address, to.log, 0)
	if err != nil {
		return nil, err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed {
		return nil, errors.Join(net.ErrClosed, conn.Close())
	}
	if c := a.clients[to]; c != nil { // another goroutine connected first
		return c, conn.Close()
	}
	c = rpc.NewClient(conn)
	if a.clients == nil {
		a.clients = map[line]*rpc.Client{}
	}
	a.clients[to] = c
	return c, nil
}

func (a *asker) drop(to line, c *rpc.Client) {
	a.mu.Lock()
	if a.clients[to] == c {
		delete(a.clients, to)
	}
	a.mu.Unlock()
	_ = c.Close() // may already be closed
}

// Close closes all connections. Later calls fail.
func (a *asker) close() {
	a.mu.Lock()
	a.closed = true
	clients := a.clients
	a.clients = nil
	a.mu.Unlock()
	for _, c := range clients {
		_ = c.Close()
	}
}
