package assembly

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/triflow/triflow/pkg/delivery/breaker"
	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
)

// patience is how long a peer may take longer than this process to answer the same question, and deletePatience the same for deleting.
const patience, deletePatience = time.Second, time.Minute

var (
	// errSlow ends a question to a peer that takes too long, and errHard one that took long here too.
	errSlow, errHard = errors.New("it takes too long"), errors.New("it takes too long, as it does here")
	// errSelf says that the peer is this process.
	errSelf = errors.New("it is this process")
)

// answer is what a process says.
type answer interface{ GetNode() string }

// ask puts a question to all other processes while here answers it in this one, whose error is that of all. Who has not answered
// within wait from then on, or has failed before, is missing: the answer to the call says so. A question may be put again.
func ask[A answer](ctx context.Context, p *peers, wait time.Duration, here func() error,
	question func(context.Context, assemblyv1.PeerServiceClient) (A, error),
) ([]A, error) {
	others := p.others()
	if len(others) == 0 {
		missingIn(ctx).add(p.missed()...)
		return nil, here()
	}
	asked, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	answers, errs := make([]A, len(others)), make([]error, len(others))
	missing := missingIn(ctx)
	var wg sync.WaitGroup
	for i, o := range others {
		if missing.isSilent(o.address) { // and need not be waited for again
			errs[i] = errSlow
			continue
		}
		wg.Go(func() { answers[i], errs[i] = consult(asked, p, o, question) })
	}
	begin := time.Now()
	err := here()
	late := errSlow
	if time.Since(begin) > patience {
		late = errHard
	}
	if err != nil {
		cancel(err)
	} else {
		if end, has := ctx.Deadline(); has { // who asked should hear what there is
			wait = min(wait, time.Until(end)/2)
		}
		defer time.AfterFunc(wait, func() { cancel(late) }).Stop()
	}
	wg.Wait()
	if err = errors.Join(err, ctx.Err()); err != nil {
		return nil, err
	}
	met, given := []string{p.node}, answers[:0]
	for i, a := range answers {
		if errors.Is(errs[i], errSelf) {
			continue
		}
		p.report(ctx, others[i], errs[i])
		if errs[i] != nil {
			missing.fail(others[i].address)
		} else if node := a.GetNode(); !slices.Contains(met, node) {
			met, given = append(met, node), append(given, a)
		}
	}
	missing.add(p.missed()...)
	return given, nil
}

// consult puts a question to one process, once that is known not to be this one.
func consult[A answer](ctx context.Context, p *peers, o *peer, question func(context.Context, assemblyv1.PeerServiceClient) (A, error)) (a A, err error) {
	permit, err := o.breaker.Allow(p.now())
	if err != nil {
		return a, err
	}
	defer func() { permit.Done(p.now(), outcomeOf(ctx, err)) }()
	if o.node.Load() == nil {
		who, err := o.client.FindTraces(ctx, new(assemblyv1.FindTracesRequest))
		if err != nil {
			return a, err
		}
		if p.meet(o, who.GetNode()); who.GetNode() == p.node {
			return a, errSelf
		}
	}
	if a, err = question(ctx, o.client); err == nil {
		p.meet(o, a.GetNode())
	}
	return a, err
}

// outcomeOf tells what an error says of a peer: nothing if its answer is not wanted any more or the question is hard, and that it is there if it
// refuses.
func outcomeOf(ctx context.Context, err error) breaker.Outcome {
	switch code := status.Code(err); {
	case ctx.Err() != nil && !errors.Is(context.Cause(ctx), errSlow):
		return breaker.Ignored
	case ctx.Err() != nil, code == codes.Unavailable, code == codes.DeadlineExceeded:
		return breaker.Failure
	}
	return breaker.Success
}
