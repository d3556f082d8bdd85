package sampling

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/sampling/policy"
	"github.com/triflow/triflow/services/sampling/internal/decide"
)

const (
	committers     = 4    // maximum entries in flight
	entryTraces    = 8192 // batching stops at this many traces or entryBytes
	entryBytes     = 1 << 20
	queuedAsks     = 256 // callers block when the queue is full
	enqueueTimeout = time.Second
)

// Transient errors; the caller may retry.
var (
	errNotLeader  = errors.New("this voter is not the leader")
	errNotStarted = errors.New("this voter has not started")
	errNoLeader   = errors.New("no leader is elected")
	errStopped    = errors.New("this voter has stopped")
	errNoPolicies = errors.New("this voter has not loaded the sampling policies yet")
)

// commitRequest holds the proposals of one call. done is buffered so that a committer never blocks
// on a caller that has returned.
type ask struct {
	proposals *decide.Proposals
	done      chan reply
}

type reply struct {
	earlier []decide.Earlier
	err     error
}

// Decide evaluates the active policies for undecided traces, commits the results and returns one
// decision per trace, in order. A decision with a nil Cause has expired. Followers return
// ErrNotLeader. After any other error some traces may have been decided; retrying is safe.
func (r *replica) judge(ctx context.Context, facts []policy.Trace) ([]decide.Decision, error) {
	if !r.leads() {
		return nil, errNotLeader
	}
	ids := traces(facts)
	decisions, final := r.machine.find(ids)
	if final {
		return decisions, nil
	}
	rules := r.rules()
	if rules.epoch == 0 {
		return nil, errNoPolicies
	}
	p := &decide.Proposals{Epoch: rules.epoch}
	var open []policy.Trace
	for i, f := range facts {
		if decisions[i].Cause == nil {
			open = append(open, f)
		}
	}
	places := map[decide.Outcome]uint32{}
	r.judging.Lock()
	for i, o := range rules.set.Judge(&r.memory, r.deps.Now(), open) {
		outcome := decide.Outcome{Keep: o.Keep, Matched: o.Matched, Threshold: o.Threshold, Policy: o.Policy, Reason: o.Reason}
		at, ok := places[outcome]
		if !ok {
			at = uint32(len(places))
			places[outcome], p.Outcomes = at, append(p.Outcomes, outcome)
		}
		// TraceFacts carry no start time.
		p.Traces, p.OutcomeIndexes, p.Starts = append(p.Traces, open[i].ID[:]...), append(p.OutcomeIndexes, at), append(p.Starts, decide.UnknownStart)
	}
	r.judging.Unlock()
	// Commit even an empty entry: it proves that no newer leader has upgraded the drops.
	if _, err := r.agree(ctx, p); err != nil {
		return nil, err
	}
	decisions, _ = r.machine.find(ids)
	return decisions, nil
}

// Propose blocks until p is committed and applied locally, or ctx ends. It returns the earlier
// decisions that override proposals. Followers return ErrNotLeader. The caller must not modify p,
// even after Propose returns.
func (r *replica) agree(ctx context.Context, p *decide.Proposals) ([]decide.Earlier, error) {
	if !r.leads() {
		return nil, errNotLeader
	}
	a := ask{p, make(chan reply, 1)}
	select {
	case r.asks <- a:
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-r.stopped:
		return nil, errStopped
	}
	select {
	case got := <-a.done:
		return got.earlier, got.err
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-r.stopped:
		return nil, errStopped
	}
}

// runCommitter turns queued requests into log entries until ctx ends. Requests that arrive while
// all committers are busy share the next entry, so batches grow with load without a timer.
func (r *replica) commit(ctx context.Context, node *raft.Raft) {
	for {
		select {
		case <-ctx.Done():
			return
		case first := <-r.asks:
			r.propose(ctx, node, r.gather(first))
		}
	}
}

// nextBatch drains queued requests until the entry reaches its trace or byte limit.
func (r *replica) gather(first ask) []ask {
	asks, n, bytes := []ask{first}, first.proposals.Len(), first.bytes()
	for n < entryTraces && bytes < entryBytes {
		select {
		case next := <-r.asks:
			asks, n, bytes = append(asks, next), n+next.proposals.Len(), bytes+next.bytes()
		default:
			return asks
		}
	}
	return asks
}

// bytes estimates the encoded size of the request.
func (a *ask) bytes() int {
	n := a.proposals.Len() * decide.TraceBytes
	for i := range a.proposals.Outcomes {
		n += len(a.proposals.Outcomes[i].Policy) + len(a.proposals.Outcomes[i].Reason)
	}
	return n
}

func (r *replica) propose(ctx context.Context, node *raft.Raft, asks []ask) {
	all, traces := make([]*decide.Proposals, len(asks)), 0
	for i, a := range asks {
		all[i], traces = a.proposals, traces+a.proposals.Len()
	}
	start := r.deps.Now()
	result, err := apply(node, decide.EncodeProposals(start, all...))
	if err == nil {
		r.metrics.committed(ctx, traces, result, r.deps.Now().Sub(start))
	}
	from := 0
	for _, a := range asks {
		got := reply{err: err}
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
func apply(node *raft.Raft, command []byte) (decide.Result, error) {
	f := node.Apply(command, enqueueTimeout)
	if err := f.Error(); err != nil {
		return decide.Result{}, err
	}
	done, is := f.Response().(applied)
	if !is {
		return decide.Result{}, fmt.Errorf("unexpected state machine response %T", f.Response())
	}
	return done.Result, done.err
}

// TraceIDs returns the IDs of the given traces.
func traces(facts []policy.Trace) []id.Trace {
	ids := make([]id.Trace, len(facts))
	for i, f := range facts {
		ids[i] = f.ID
	}
	return ids
}
