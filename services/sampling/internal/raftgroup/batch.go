package raftgroup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/sampling/policy"
	"github.com/triflow/triflow/services/sampling/internal/decide"
	"github.com/triflow/triflow/services/sampling/internal/fsm"
)

const (
	committers     = 4    // maximum entries in flight
	entryTraces    = 8192 // batching stops at this many traces or entryBytes
	entryBytes     = 1 << 20
	queueCapacity  = 256 // callers block when the queue is full
	enqueueTimeout = time.Second
)

// Transient errors; the caller may retry.
var (
	ErrNotLeader  = errors.New("this voter is not the leader")
	ErrNotStarted = errors.New("this voter has not started")
	ErrNoLeader   = errors.New("no leader is elected")
	ErrStopped    = errors.New("this voter has stopped")
	ErrNoPolicies = errors.New("this voter has not loaded the sampling policies yet")
)

// commitRequest holds the proposals of one call. done is buffered so that a committer never blocks
// on a caller that has returned.
type commitRequest struct {
	proposals *decide.Proposals
	done      chan commitResult
}

type commitResult struct {
	earlier []decide.Earlier
	err     error
}

// Decide evaluates the active policies for undecided traces, commits the results and returns one
// decision per trace, in order. A decision with a nil Cause has expired. Followers return
// ErrNotLeader. After any other error some traces may have been decided; retrying is safe.
func (r *Replica) Decide(ctx context.Context, tenant string, facts []policy.Trace) ([]decide.Decision, error) {
	if !r.IsLeader() {
		return nil, ErrNotLeader
	}

	ids := TraceIDs(facts)
	decisions, final := r.FSM.Lookup(tenant, ids)
	if final {
		return decisions, nil
	}

	rules := r.policies.Rules(tenant)
	if rules.Epoch == 0 {
		return nil, ErrNoPolicies
	}

	p := &decide.Proposals{Tenant: tenant, Epoch: rules.Epoch}
	var undecided []policy.Trace

	for i, f := range facts {
		if decisions[i].Cause == nil {
			undecided = append(undecided, f)
		}
	}

	indexes := map[decide.Outcome]uint32{}
	r.evalMu.Lock()
	for i, o := range rules.Compiled.Evaluate(r.evalState(tenant), r.deps.Now(), undecided) {
		outcome := decide.Outcome{Keep: o.Keep, Matched: o.Matched, Threshold: o.Threshold, Policy: o.Policy, Reason: o.Reason}
		idx, ok := indexes[outcome]
		if !ok {
			idx = uint32(len(indexes))
			indexes[outcome], p.Outcomes = idx, append(p.Outcomes, outcome)
		}
		// TraceFacts carry no start time.
		p.Traces = append(p.Traces, undecided[i].ID[:]...)
		p.OutcomeIndexes = append(p.OutcomeIndexes, idx)
		p.Starts = append(p.Starts, decide.UnknownStart)
	}
	r.evalMu.Unlock()
	// Commit even an empty entry: it proves that no newer leader has upgraded the drops.
	if _, err := r.Propose(ctx, p); err != nil {
		return nil, err
	}

	decisions, _ = r.FSM.Lookup(tenant, ids)
	return decisions, nil
}

// evalState returns the budget state of a tenant. r.evalMu must be held.
func (r *Replica) evalState(tenant string) *policy.State {
	if !r.policies.Configured(tenant) {
		return new(policy.State) // the initial policies have no budgets
	}
	if r.evalStates == nil {
		r.evalStates = map[string]*policy.State{}
	}
	if r.evalStates[tenant] == nil {
		r.evalStates[tenant] = new(policy.State)
	}
	return r.evalStates[tenant]
}

// Propose blocks until p is committed and applied locally, or ctx ends. It returns the earlier
// decisions that override proposals. Followers return ErrNotLeader. The caller must not modify p,
// even after Propose returns.
func (r *Replica) Propose(ctx context.Context, p *decide.Proposals) ([]decide.Earlier, error) {
	if !r.IsLeader() {
		return nil, ErrNotLeader
	}

	a := commitRequest{p, make(chan commitResult, 1)}
	select {
	case r.queue <- a:
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-r.stopped:
		return nil, ErrStopped
	}

	select {
	case got := <-a.done:
		return got.earlier, got.err
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-r.stopped:
		return nil, ErrStopped
	}
}

// runCommitter turns queued requests into log entries until ctx ends. Requests that arrive while
// all committers are busy share the next entry, so batches grow with load without a timer.
func (r *Replica) runCommitter(ctx context.Context, node *raft.Raft) {
	for {
		select {
		case <-ctx.Done():
			return
		case first := <-r.queue:
			r.commitBatch(ctx, node, r.nextBatch(first))
		}
	}
}

// nextBatch drains queued requests until the entry reaches its trace or byte limit.
func (r *Replica) nextBatch(first commitRequest) []commitRequest {
	batch, n, bytes := []commitRequest{first}, first.proposals.Len(), first.bytes()
	for n < entryTraces && bytes < entryBytes {
		select {
		case next := <-r.queue:
			batch, n, bytes = append(batch, next), n+next.proposals.Len(), bytes+next.bytes()
		default:
			return batch
		}
	}
	return batch
}

// bytes estimates the encoded size of the request.
func (r *commitRequest) bytes() int {
	n := r.proposals.Len() * decide.TraceBytes
	for i := range r.proposals.Outcomes {
		n += len(r.proposals.Outcomes[i].Policy) + len(r.proposals.Outcomes[i].Reason)
	}
	return n
}

func (r *Replica) commitBatch(ctx context.Context, node *raft.Raft, batch []commitRequest) {
	all, traces := make([]*decide.Proposals, len(batch)), 0
	for i, a := range batch {
		all[i], traces = a.proposals, traces+a.proposals.Len()
	}

	start := r.deps.Now()
	result, err := r.apply(node, decide.EncodeProposals(start, all...))
	if err == nil {
		r.deps.OnCommit(ctx, traces, result, r.deps.Now().Sub(start))
	}

	from := 0
	for _, a := range batch {
		got := commitResult{err: err}
		for to := from + a.proposals.Len(); len(result.Earlier) > 0 && result.Earlier[0].Index < to; result.Earlier = result.Earlier[1:] {
			e := result.Earlier[0]
			e.Index -= from
			got.earlier = append(got.earlier, e)
		}

		from += a.proposals.Len()
		a.done <- got
	}
}

// apply blocks until the command is applied locally. After an error it may still be committed.
func (r *Replica) apply(node *raft.Raft, command []byte) (decide.Result, error) {
	f := node.Apply(command, enqueueTimeout)
	if err := r.wait(f); err != nil {
		return decide.Result{}, err
	}

	done, ok := f.Response().(fsm.ApplyResult)
	if !ok {
		return decide.Result{}, fmt.Errorf("unexpected state machine response %T", f.Response())
	}
	return done.Result, done.Err
}

// TraceIDs returns the IDs of the given traces.
func TraceIDs(facts []policy.Trace) []id.Trace {
	ids := make([]id.Trace, len(facts))
	for i, f := range facts {
		ids[i] = f.ID
	}
	return ids
}
