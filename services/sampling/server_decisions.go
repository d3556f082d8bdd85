package sampling

import (
	"context"
	"errors"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/sampling/policy"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/sampling/internal/decide"
)

func (v *server) Decide(ctx context.Context, in *samplingv1.DecideRequest) (*samplingv1.DecideResponse, error) {
	var out *samplingv1.DecideResponse
	var err error
	switch {
	case in.GetProposals() == nil:
		out, err = v.judge(ctx, in.GetTraces())
	case len(in.GetTraces()) == 0:
		out, err = v.propose(ctx, in.GetProposals())
	default:
		return nil, rpc.InvalidArgument("proposals", "must not be set together with traces")
	}
	if err != nil {
		return nil, err
	}
	out.Epoch = v.s.replicas[0].rules().epoch
	return out, nil
}

// decide evaluates the policies on the server and commits the results.
func (v *server) judge(ctx context.Context, list []*samplingv1.TraceFacts) (*samplingv1.DecideResponse, error) {
	facts, err := readFacts(list)
	if err != nil {
		return nil, err
	}
	out := &samplingv1.DecideResponse{Decisions: make([]*samplingv1.Decision, len(facts))}
	return out, v.s.split(traces(facts), func(r *replica, places []int) error {
		decisions, err := v.judgeIn(ctx, r, pick(facts, places), pick(list, places))
		for i, d := range decisions {
			out.Decisions[places[i]] = d
		}
		return err
	})
}

func (v *server) judgeIn(ctx context.Context, r *replica, facts []policy.Trace, list []*samplingv1.TraceFacts) ([]*samplingv1.Decision, error) {
	decisions, final := r.machine.find(traces(facts))
	if !final {
		var err error
		decisions, err = r.judge(ctx, facts)
		if errors.Is(err, errNotLeader) {
			out, err := forward(ctx, v.s, r, &samplingv1.DecideRequest{Traces: list}, (*remote).Decide)
			return out.GetDecisions(), err
		}
		if err != nil {
			return nil, failure(err)
		}
	}
	out := make([]*samplingv1.Decision, len(decisions))
	for i, d := range decisions {
		d.Trace = facts[i].ID
		out[i] = message(d)
	}
	return out, nil
}

// propose commits decisions that the caller has already evaluated.
func (v *server) propose(ctx context.Context, m *samplingv1.Proposals) (*samplingv1.DecideResponse, error) {
	all, ids, err := readProposals(m)
	if err != nil {
		return nil, err
	}
	earlier := make([]*samplingv1.Decision, len(ids))
	err = v.s.split(ids, func(r *replica, places []int) error {
		p := pickProposals(all, places)
		list, err := r.agree(ctx, p)
		if errors.Is(err, errNotLeader) {
			part := &samplingv1.Proposals{
				Epoch: m.GetEpoch(), Outcomes: m.GetOutcomes(), TraceIds: p.Traces, OutcomeIndexes: p.OutcomeIndexes, StartSeconds: p.Starts, Kind: m.GetKind(),
			}
			out, err := forward(ctx, v.s, r, &samplingv1.DecideRequest{Proposals: part}, (*remote).Decide)
			for _, e := range out.GetEarlier() {
				earlier[places[e.GetIndex()]] = e.GetDecision()
			}
			return err
		}
		for _, e := range list {
			earlier[places[e.Index]] = message(e.Decision)
		}
		if err != nil {
			return failure(err)
		}
		return nil
	})
	out := &samplingv1.DecideResponse{}
	for i, d := range earlier {
		if d != nil {
			out.Earlier = append(out.Earlier, &samplingv1.EarlierDecision{Index: uint32(i), Decision: d})
		}
	}
	return out, err
}

// WatchDecisions streams directly from the decision tables, so a slow watcher needs no buffer and
// delays no other client.
func (v *server) WatchDecisions(_ *samplingv1.WatchDecisionsRequest, to grpc.ServerStreamingServer[samplingv1.WatchDecisionsResponse]) error {
	wake := make(chan struct{}, 1)
	cursors := make([]cursor, len(v.s.replicas))
	for i, r := range v.s.replicas {
		cursors[i] = r.machine.watch(wake)
		defer r.machine.unwatch(wake)
	}
	if err := to.SendHeader(metadata.MD{}); err != nil { // signals that the watch is established
		return err
	}
	for {
		more := false
		for i, r := range v.s.replicas {
			decisions, err := r.machine.since(&cursors[i])
			if err != nil {
				return status.Error(codes.DataLoss, err.Error())
			}
			if len(decisions) == 0 {
				continue
			}
			if err := to.Send(&samplingv1.WatchDecisionsResponse{Decisions: messages(decisions)}); err != nil {
				return err
			}
			more = true
		}
		if more {
			continue
		}
		select {
		case <-wake:
		case <-to.Context().Done():
			return status.FromContextError(to.Context().Err()).Err()
		case <-v.s.replicas[0].stopped:
			return failure(errStopped)
		}
	}
}

// DecisionToProto converts d. A nil Cause denotes a trace older than the retention horizon.
func message(d decide.Decision) *samplingv1.Decision {
	if d.Cause == nil {
		return &samplingv1.Decision{TraceId: d.Trace.String(), Verdict: samplingv1.Verdict_VERDICT_FORGOTTEN}
	}
	m := &samplingv1.Decision{
		TraceId: d.Trace.String(), Verdict: samplingv1.Verdict_VERDICT_DROP,
		Policy: d.Policy, Reason: d.Reason, Epoch: d.Epoch, Term: d.Term, Upgraded: d.Upgraded,
		DecideTime: timestamppb.New(d.Time), Completeness: samplingv1.Completeness(d.Completeness),
	}
	if d.Matched {
		m.Threshold = d.Threshold.String()
	}
	if d.Keep {
		m.Verdict = samplingv1.Verdict_VERDICT_KEEP
	}
	if d.Keep && d.Matched {
		m.AdjustedCount = d.Threshold.AdjustedCount()
	}
	return m
}
