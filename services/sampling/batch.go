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
	committers     = 4    // entries under way at a time
	entryTraces    = 8192 // a committer adds asks to its entry up to here
	entryBytes     = 1 << 20
	queuedAsks     = 256 // further ones wait
	enqueueTimeout = time.Second
)

var (
	errNotLeader  = errors.New("this voter does not lead")
	errNotStarted = errors.New("this voter has not started")
	errNoLeader   = errors.New("there is no leader")
	errStopped    = errors.New("this voter has stopped")
	errNoPolicies = errors.New("this voter knows no policies yet")
)

// ask is what one call wants decided. done has room for the one reply, so that nobody waits for a caller that left.
type ask struct {
	proposals *decide.Proposals
	done      chan reply
}

type reply struct {
	earlier []decide.Earlier
	err     error
}

// judge answers for every trace, in their order, once all of them are decided. One without a cause is forgotten. Only
// the leader can; others get errNotLeader. After another error some may have been decided, and asking again gives these.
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
		outcome := decide.Outcome{Keep: o.Keep, Weighed: o.Matched, Threshold: o.Threshold, Policy: o.Policy, Reason: o.Reason}
		at, ok := places[outcome]
		if !ok {
			at = uint32(len(places))
			places[outcome], p.Outcomes = at, append(p.Outcomes, outcome)
		}
		// Facts do not tell when the trace started.
		p.Traces, p.Of, p.Starts = append(p.Traces, open[i].ID[:]...), append(p.Of, at), append(p.Starts, decide.UnknownStart)
	}
	r.judging.Unlock()
	// Without proposals an empty entry still proves that the drops stand: another leader may have upgraded them.
	if _, err := r.agree(ctx, p); err != nil {
		return nil, err
	}
	decisions, _ = r.machine.find(ids)
	return decisions, nil
}

// agree returns once the proposals are in the log and applied here, with what stands in place of some. Only the leader
// can; others get errNotLeader. It waits for room in the queue and for the reply, until ctx ends; the proposals must not
// change even after that.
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

// commit makes entries of asks until ctx ends. An ask that comes while a committer is free goes at once; those that
// come while all are busy share the next entry. So entries grow with the load, and nothing waits for a clock.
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

// gather joins asks to an entry that is written and sent in a moment, whatever they say.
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

// bytes is about what an ask takes in an entry.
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

// apply returns when the command is committed and applied here, or when this voter cannot say that it ever will be.
func apply(node *raft.Raft, command []byte) (decide.Result, error) {
	f := node.Apply(command, enqueueTimeout)
	if err := f.Error(); err != nil {
		return decide.Result{}, err
	}
	done, is := f.Response().(applied)
	if !is {
		return decide.Result{}, fmt.Errorf("machine answered with a %T", f.Response())
	}
	return done.Result, done.err
}

func traces(facts []policy.Trace) []id.Trace {
	ids := make([]id.Trace, len(facts))
	for i, f := range facts {
		ids[i] = f.ID
	}
	return ids
}
