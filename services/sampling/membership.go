package sampling

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const (
	stepTime      = 50 * time.Millisecond // between steps of a membership change
	introduceTime = time.Second           // between checks of this voter's own membership
	changeTimeout = 5 * time.Second
	levelEntries  = 256 // maximum lag, in entries, for promotion to voter
)

// Errors returned by membership changes.
var (
	errUnderWay = errors.New("membership change in progress")
	errBusy     = errors.New("a conflicting membership change is in progress")
	errRemoved  = errors.New("this voter was removed from the cluster; clear its data directory to rejoin")
	errStored   = errors.New("the new voter has existing Raft state; it must join with an empty data directory")
)

// joinOrigin identifies the initiator of a join.
type invitation bool

const (
	unasked invitation = false // the joining voter
	asked   invitation = true  // an UpdateVoters request
)

func (r *replica) standing() standing {
	copied := r.copied.Load()
	m := copied.self
	return standing{
		Name: m.Name, Raft: m.Raft, RPC: m.RPC, Life: m.Life, Logs: r.cfg.Logs, Founder: r.founder(),
		Stored: copied.stored(), Voted: r.voted.Load(), Applied: r.driver.index(),
	}
}

func memberOf(s standing) member { return member{s.Name, s.Raft, s.RPC, s.Life} }

// admit performs the leader's next step of adding n: first as a non-voter, then as a voter once it
// has caught up. A voter that returns with a new incarnation is demoted first, so that it never
// votes without the entries it acknowledged. admit returns nil once n is a voter.
func (r *replica) admit(n standing, by invitation) error {
	if !r.leads() {
		return errNotLeader
	}
	if n.Logs != r.cfg.Logs {
		return fmt.Errorf("voter %s has %d Raft groups, expected %d", n.Name, n.Logs, r.cfg.Logs)
	}
	node := r.node.Load()
	list, index := members(node)
	now := named(list, n.Name)
	was, id, to := readMember(now.Address), raft.ServerID(n.Name), memberOf(n).address()
	var change raft.IndexFuture
	switch voter := now.ID != "" && now.Suffrage == raft.Voter; {
	case now.ID == "" && n.Voted && by == unasked:
		return errRemoved
	case now.ID == "" && n.Voted:
		return errStored
	case voter && was.Life != n.Life:
		if r.alive(was) {
			return fmt.Errorf("voter %s at %s: name is already in use at %s", n.Name, n.Raft, was.Raft)
		}
		r.deps.Log.Warn("voter lost its Raft log; demoting it until it catches up", "raft_group", r.number, "voter", n.Name)
		change = node.DemoteVoter(id, index, changeTimeout)
	case now.ID == "" || was.Life != n.Life:
		change = node.AddNonvoter(id, to, index, changeTimeout)
	case !voter && (n.Applied == 0 || n.Applied+levelEntries < r.driver.index()):
		return errUnderWay
	case !voter || now.Address != to:
		change = node.AddVoter(id, to, index, changeTimeout)
	default:
		return nil
	}
	if err := change.Error(); err != nil {
		return fmt.Errorf("update membership of Raft group %d for %s: %w", r.number, n.Name, err)
	}
	r.deps.Log.Info("membership changed", "raft_group", r.number, "voter", n.Name)
	return errUnderWay
}

// alive reports whether the given incarnation still responds.
func (r *replica) alive(m member) bool {
	ctx, cancel := context.WithTimeout(context.Background(), askTimeout/2)
	defer cancel()
	var now standing
	return r.asker.ask(ctx, line{m.Raft, r.number}, "Status", r.cfg.Node, &now) == nil && now.Life == m.Life
}

// reconfigureStep performs the leader's next step towards the wanted membership. It returns nil
// once the membership matches.
func (r *replica) reform(ctx context.Context, wanted []member) error {
	if !r.leads() {
		return errNotLeader
	}
	if !r.aim.take(fmt.Sprint(wanted)) {
		return errBusy
	}
	list, index := members(r.node.Load())
	stay := map[string]bool{}
	for _, w := range wanted {
		stay[w.Name] = true
		now := named(list, w.Name)
		if is := readMember(now.Address); now.ID != "" && now.Suffrage == raft.Voter && is.Raft == w.Raft && is.RPC == w.RPC {
			continue // unchanged members need not be reachable
		}
		var n standing
		if err := r.asker.ask(ctx, line{w.Raft, r.number}, "Status", r.cfg.Node, &n); err != nil {
			return err
		}
		if n.Name != w.Name {
			return fmt.Errorf("voter at %s is named %s, expected %s", w.Raft, n.Name, w.Name)
		}
		n.Raft, n.RPC = w.Raft, w.RPC
		if err := r.admit(n, asked); err != nil {
			return err
		}
	}
	for _, m := range list {
		if stay[string(m.ID)] || string(m.ID) == r.cfg.Node {
			continue
		}
		if err := r.node.Load().RemoveServer(m.ID, index, changeTimeout).Error(); err != nil {
			return fmt.Errorf("remove %s from Raft group %d: %w", m.ID, r.number, err)
		}
		return errUnderWay
	}
	if !stay[r.cfg.Node] { // the next leader removes this voter
		r.handOn(r.node.Load())
		return errUnderWay
	}
	r.aim.reached()
	return nil
}

// reconfigLock prevents concurrent membership changes from undoing each other's steps.
type aim struct {
	mu    sync.Mutex // guards the fields below
	at    string
	until time.Time
}

// acquire takes or extends the lock for a target membership and reports whether it succeeded.
func (a *aim) take(at string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.at != at && time.Now().Before(a.until) {
		return false
	}
	a.at, a.until = at, time.Now().Add(2*askTimeout)
	return true
}

func (a *aim) reached() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.until = time.Time{}
}

// maintainMembership requests admission whenever this voter is new, has lost its data or has
// changed its address. It runs until ctx ends.
func (r *replica) introduce(ctx context.Context, node *raft.Raft) {
	for wait := stepTime; ; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait):
		}
		wait = introduceTime
		if r.belongs(node) {
			r.removed.Store(false)
			continue
		}
		switch err := r.introduceOnce(ctx, node); {
		case errors.Is(err, errUnderWay):
			wait = stepTime
		case errors.Is(err, errRemoved):
			if !r.removed.Swap(true) {
				r.deps.Log.Warn("removed from the cluster", "raft_group", r.number)
			}
		case err != nil:
			r.deps.Log.Debug("join request failed", "raft_group", r.number, "error", err)
		}
	}
}

// checkMembership reports whether this replica is a voter and has a leader. It also persists
// votedKey.
func (r *replica) belongs(node *raft.Raft) bool {
	list, _ := members(node)
	now := named(list, r.cfg.Node)
	if now.ID == "" || now.Suffrage != raft.Voter || readMember(now.Address).Life != r.copied.Load().self.Life {
		return false
	}
	if !r.voted.Load() {
		if r.copied.Load().guard.Set([]byte(votedKey), []byte{1}) != nil { // reported through guard.failed
			return false
		}
		r.voted.Store(true)
	}
	_, leader := node.LeaderWithID()
	return leader != ""
}

// requestJoin contacts each known voter, following leader redirects, until a leader responds.
func (r *replica) introduceOnce(ctx context.Context, node *raft.Raft) error {
	known := map[string]bool{}
	for _, address := range r.cfg.Join {
		known[address] = true
	}
	for _, address := range r.cfg.Voters {
		known[address] = true
	}
	list, _ := members(node)
	for _, m := range list {
		known[readMember(m.Address).Raft] = true
	}
	self := r.standing()
	delete(known, self.Raft)
	var last error
	for _, address := range slices.Sorted(maps.Keys(known)) {
		var none bool
		err := r.askSoon(ctx, address, "Admit", self, &none)
		var leader string
		if errors.Is(err, errNotLeader) && r.askSoon(ctx, address, "Leader", r.cfg.Node, &leader) == nil && leader != "" && !known[leader] {
			err = r.askSoon(ctx, leader, "Admit", self, &none)
		}
		if err == nil || errors.Is(err, errUnderWay) || errors.Is(err, errRemoved) {
			return err
		}
		last = err
	}
	return last
}

// callPeer sends a control RPC with the default timeout.
func (r *replica) askSoon(ctx context.Context, address, question string, in, out any) error {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	return r.asker.ask(ctx, line{address, r.number}, question, in, out)
}

// Reconfigure sets the membership of all groups. It blocks until the change is complete or ctx
// ends.
func (s *Service) reform(ctx context.Context, wanted []member) error {
	slices.SortFunc(wanted, func(a, b member) int { return strings.Compare(a.Name, b.Name) })
	return s.each(func(r *replica) error {
		for {
			err := r.reform(ctx, wanted)
			if errors.Is(err, errNotLeader) {
				var none bool
				err = r.askLeader(ctx, "Reconfigure", wanted, &none)
			}
			if err == nil || errors.Is(err, errBusy) || errors.Is(err, errStored) {
				return err
			}
			select {
			case <-ctx.Done():
				return fmt.Errorf("%w; last error: %w", ctx.Err(), err)
			case <-time.After(stepTime):
			}
		}
	})
}
