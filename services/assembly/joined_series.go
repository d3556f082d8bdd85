package assembly

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/red"
)

// rebalanceDelay is the longest time until other replicas take over a failed replica's traffic.
const handover = time.Minute

// StepMerger sums metric steps over all replicas. It is not safe for concurrent use.
type StepMerger struct {
	Recorder *Recorder
	Peers    *peers
	Now      func() time.Time

	missing []string  // unreachable peers at the last step
	changed time.Time // when missing last changed
}

// Step returns a finished step summed over all replicas. The anomaly service accepts one point per
// series and time, so only the reachable replica with the lowest name publishes. ok is false on the
// others, and after a replica starts or fails, when missing traffic would look like a drop in
// rates.
func (s *StepMerger) step(ctx context.Context, end time.Time) (step red.Step, ok bool, err error) {
	step, _ = s.Recorder.stepHere(end) // the publisher skips locally incomplete steps
	if s.Peers == nil {
		return step, true, nil
	}
	ctx, lacks := withMissing(ctx)
	here := func() error { return nil }
	others, err := ask(ctx, s.Peers, patience, here, func(ctx context.Context, c assemblyv1.PeerServiceClient) (*assemblyv1.FindTracesResponse, error) {
		return c.FindTraces(ctx, new(assemblyv1.FindTracesRequest)) // an empty request is a ping
	})
	if err != nil {
		return step, false, err
	}
	ok = !slices.ContainsFunc(others, func(o *assemblyv1.FindTracesResponse) bool { return o.GetNode() < s.Peers.Node() })
	if ok {
		parts, err := ask(ctx, s.Peers, patience, here, func(ctx context.Context, c assemblyv1.PeerServiceClient) (*read, error) {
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
	now := s.Now()
	if !slices.Equal(s.missing, lacks.addresses) {
		s.missing, s.changed = lacks.addresses, now
	}
	return step, ok && (!lacks.any() || now.Sub(s.changed) >= handover), nil
}

// Step returns the statistics of a step and reports whether the recorder ran for all of it.
func (s *Recorder) stepHere(end time.Time) (step red.Step, whole bool) {
	s.bookMu.Lock()
	defer s.bookMu.Unlock()
	return s.book.Step(end), !end.Add(-s.step).Before(s.began)
}
