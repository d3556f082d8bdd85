package fanout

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

// QueryTimeout and DeleteTimeout limit how long to wait for peers after the local call returns.
const QueryTimeout, DeleteTimeout = time.Second, time.Minute

var (
	// errTimeout cancels a slow peer call. errExpensive replaces it if the local call was slow too.
	errTimeout, errExpensive = errors.New("peer timed out"), errors.New("peer timed out on an expensive query")
	errSelf                  = errors.New("peer is the local replica")
)

// Response is a peer response that identifies its replica.
type Response interface{ GetNode() string }

// Call runs local while calling remote on every peer, and returns one response per peer. An error
// from local fails the call. Peers that fail, or do not respond within timeout after local returns,
// are recorded in the Missing of ctx. remote must be idempotent.
func Call[A Response](ctx context.Context, p *Peers, timeout time.Duration, local func() error,
	remote func(context.Context, assemblyv1.PeerServiceClient) (A, error),
) ([]A, error) {
	others := p.others()
	if len(others) == 0 {
		return nil, local()
	}

	peerCtx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	responses, errs := make([]A, len(others)), make([]error, len(others))
	missing := MissingFrom(ctx)
	var wg sync.WaitGroup
	for i, o := range others {
		if missing.hasFailed(o.address) { // do not wait for it twice
			errs[i] = errTimeout
			continue
		}
		wg.Go(func() { responses[i], errs[i] = callPeer(peerCtx, p, o, remote) })
	}

	begin := time.Now()
	err := local()
	cause := errTimeout
	if time.Since(begin) > QueryTimeout {
		cause = errExpensive
	}
	if err != nil {
		cancel(err)
	} else {
		if end, has := ctx.Deadline(); has { // leave time to return a partial result
			timeout = min(timeout, time.Until(end)/2)
		}
		defer time.AfterFunc(timeout, func() { cancel(cause) }).Stop()
	}
	wg.Wait()
	if err = errors.Join(err, ctx.Err()); err != nil {
		return nil, err
	}

	seen, results := []string{p.node}, responses[:0]
	for i, a := range responses {
		if errors.Is(errs[i], errSelf) {
			continue
		}
		p.report(ctx, others[i], errs[i])
		if errs[i] != nil {
			missing.fail(others[i].address)
		} else if node := a.GetNode(); !slices.Contains(seen, node) {
			seen, results = append(seen, node), append(results, a)
		}
	}
	return results, nil
}

// callPeer calls one peer after verifying that it is not the local replica.
func callPeer[A Response](ctx context.Context, p *Peers, o *peer, remote func(context.Context, assemblyv1.PeerServiceClient) (A, error)) (a A, err error) {
	permit, err := o.breaker.Allow(p.now())
	if err != nil {
		return a, err
	}
	defer func() { permit.Done(p.now(), breakerOutcome(ctx, err)) }()
	if o.node.Load() == nil {
		pong, err := o.client.Identify(ctx, new(assemblyv1.IdentifyRequest))
		if err != nil {
			return a, err
		}
		if p.identify(o, pong.GetNode()); pong.GetNode() == p.node {
			return a, errSelf
		}
	}
	if a, err = remote(ctx, o.client); err == nil {
		p.identify(o, a.GetNode())
	}
	return a, err
}

// breakerOutcome classifies a call for the circuit breaker. Canceled and expensive queries are
// ignored, and application errors show that the peer is healthy.
func breakerOutcome(ctx context.Context, err error) breaker.Outcome {
	switch code := status.Code(err); {
	case ctx.Err() != nil && !errors.Is(context.Cause(ctx), errTimeout):
		return breaker.Ignored
	case ctx.Err() != nil, code == codes.Unavailable, code == codes.DeadlineExceeded:
		return breaker.Failure
	}
	return breaker.Success
}
