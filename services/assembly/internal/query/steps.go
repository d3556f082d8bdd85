package query

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	"github.com/triflow/triflow/services/assembly/internal/fanout"
	"github.com/triflow/triflow/services/assembly/internal/red"
	"github.com/triflow/triflow/services/assembly/internal/spanmetrics"
)

// rebalanceDelay is the longest time until other replicas take over a failed replica's traffic.
const rebalanceDelay = time.Minute

// StepMerger sums metric steps over all replicas. It is not safe for concurrent use.
type StepMerger struct {
	Recorder *spanmetrics.Recorder
	Peers    *fanout.Peers
	Now      func() time.Time

	missing []string  // unreachable peers at the last step
	changed time.Time // when missing last changed
}

// Step returns a finished step summed over all replicas. The anomaly service accepts one point per
// series and time, so only the reachable replica with the lowest name publishes. ok is false on the
// others, and after a replica starts or fails, when missing traffic would look like a drop in
// rates.
func (m *StepMerger) Step(ctx context.Context, end time.Time) (step red.Step, ok bool, err error) {
	step, _ = m.Recorder.Step(end) // the publisher skips locally incomplete steps
	if m.Peers == nil {
		return step, true, nil
	}
	ctx, missing := fanout.WithMissing(ctx)
	local := func() error { return nil }
	remote, err := fanout.Call(ctx, m.Peers, fanout.QueryTimeout, local, func(ctx context.Context, c assemblyv1.PeerServiceClient) (*assemblyv1.FindTracesResponse, error) {
		return c.FindTraces(ctx, new(assemblyv1.FindTracesRequest)) // an empty request is a ping
	})
	if err != nil {
		return step, false, err
	}
	ok = !slices.ContainsFunc(remote, func(o *assemblyv1.FindTracesResponse) bool { return o.GetNode() < m.Peers.Node() })
	if ok {
		parts, err := fanout.Call(ctx, m.Peers, fanout.QueryTimeout, local, func(ctx context.Context, c assemblyv1.PeerServiceClient) (*peerStats, error) {
			resp, err := c.GetRedMetrics(ctx, &assemblyv1.GetRedMetricsRequest{StepEnd: timestamppb.New(end)})
			if err != nil {
				return nil, err
			}
			return parseStats(resp)
		})
		if err != nil {
			return step, false, err
		}
		for _, part := range parts {
			step.Merge(part.Snapshot)
			ok = ok && !part.partial
		}
	}
	now := m.Now()
	if !slices.Equal(m.missing, missing.Addresses) {
		m.missing, m.changed = missing.Addresses, now
	}
	return step, ok && (!missing.Any() || now.Sub(m.changed) >= rebalanceDelay), nil
}
