package assembly

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/red"
)

// handover is how long it takes at most until others have the share of a process that is gone.
const handover = time.Minute

// step gives a finished step of all processes. Anomaly takes a point of a series once for each time, so one process passes on what all have
// counted: the first by name of those that answer. ok is false in the others, and while a part of the requests is nowhere: after a
// process began or went, all rates would seem to fall. One goroutine uses it.
func (s *Service) step(ctx context.Context, end time.Time) (step red.Step, ok bool, err error) {
	step, _ = s.stepHere(end) // observe leaves out those that are not whole here
	if s.peers == nil {
		return step, true, nil
	}
	ctx, lacks := withMissing(ctx)
	here := func() error { return nil }
	others, err := ask(ctx, s.peers, patience, here, func(ctx context.Context, c assemblyv1.PeerServiceClient) (*assemblyv1.FindTracesResponse, error) {
		return c.FindTraces(ctx, new(assemblyv1.FindTracesRequest)) // who is there
	})
	if err != nil {
		return step, false, err
	}
	ok = !slices.ContainsFunc(others, func(o *assemblyv1.FindTracesResponse) bool { return o.GetNode() < s.peers.node })
	if ok {
		parts, err := ask(ctx, s.peers, patience, here, func(ctx context.Context, c assemblyv1.PeerServiceClient) (*read, error) {
			resp, err := c.ReadFigures(ctx, &assemblyv1.ReadFiguresRequest{StepEnd: timestamppb.New(end)})
			if err != nil {
				return nil, err
			}
			return parseFigures(resp)
		})
		if err != nil {
			return step, false, err
		}
		for _, part := range parts {
			step.Merge(part.Reading)
			ok = ok && !part.partial
		}
	}
	f, now := &s.feed, s.deps.Now()
	if !slices.Equal(f.lacks, lacks.addresses) {
		f.lacks, f.since = lacks.addresses, now
	}
	return step, ok && (!lacks.any() || now.Sub(f.since) >= handover), nil
}

// stepHere gives a step as this process counted it, and whether it did from its beginning on.
func (s *Service) stepHere(end time.Time) (step red.Step, whole bool) {
	s.bookMu.Lock()
	defer s.bookMu.Unlock()
	return s.book.Step(end), !end.Add(-s.cfg.Step).Before(s.began)
}
