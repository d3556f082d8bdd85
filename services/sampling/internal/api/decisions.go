package api

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/rpc"
	"github.com/triflow/triflow/pkg/sampling/policy"
	"github.com/triflow/triflow/pkg/tenant"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/sampling/internal/decide"
	"github.com/triflow/triflow/services/sampling/internal/fsm"
	"github.com/triflow/triflow/services/sampling/internal/raftgroup"
)

// Decide commits one decision per trace, either from trace facts or from proposals.
func (s *Server) Decide(ctx context.Context, in *samplingv1.DecideRequest) (*samplingv1.DecideResponse, error) {
	var out *samplingv1.DecideResponse
	var err error
	switch {
	case in.GetProposals() == nil:
		out, err = s.decide(ctx, in.GetTraces())
	case len(in.GetTraces()) == 0:
		out, err = s.propose(ctx, in.GetProposals())
	default:
		return nil, rpc.InvalidArgument("proposals", "must not be set together with traces")
	}
	if err != nil {
		return nil, err
	}

	out.Epoch = s.primary.FSM.Rules(tenant.FromContext(ctx)).Epoch
	return out, nil
}

// decide evaluates the policies on the server and commits the results.
func (s *Server) decide(ctx context.Context, list []*samplingv1.TraceFacts) (*samplingv1.DecideResponse, error) {
	facts, err := parseFacts(list)
	if err != nil {
		return nil, err
	}

	out := &samplingv1.DecideResponse{Decisions: make([]*samplingv1.Decision, len(facts))}
	return out, s.deps.Node.Partition(raftgroup.TraceIDs(facts), func(r *raftgroup.Replica, indexes []int) error {
		decisions, err := s.decideInGroup(ctx, r, pick(facts, indexes), pick(list, indexes))
		for i, d := range decisions {
			out.Decisions[indexes[i]] = d
		}
		return err
	})
}

func (s *Server) decideInGroup(ctx context.Context, r *raftgroup.Replica, facts []policy.Trace, list []*samplingv1.TraceFacts) ([]*samplingv1.Decision, error) {
	decisions, final := r.FSM.Lookup(tenant.FromContext(ctx), raftgroup.TraceIDs(facts))
	if !final {
		var err error
		decisions, err = r.Decide(ctx, tenant.FromContext(ctx), facts)
		if errors.Is(err, raftgroup.ErrNotLeader) {
			out, err := forward(ctx, s, r, &samplingv1.DecideRequest{Traces: list}, (*peerClient).Decide)
			return out.GetDecisions(), err
		}
		if err != nil {
			return nil, toStatus(err)
		}
	}

	out := make([]*samplingv1.Decision, len(decisions))
	for i, d := range decisions {
		d.Trace = facts[i].ID
		out[i] = DecisionToProto(d)
	}
	return out, nil
}

// propose commits decisions that the caller has already evaluated.
func (s *Server) propose(ctx context.Context, m *samplingv1.Proposals) (*samplingv1.DecideResponse, error) {
	all, ids, err := parseProposals(m)
	if err != nil {
		return nil, err
	}

	all.Tenant = tenant.FromContext(ctx)
	earlier := make([]*samplingv1.Decision, len(ids))
	err = s.deps.Node.Partition(ids, func(r *raftgroup.Replica, indexes []int) error {
		p := pickProposals(all, indexes)
		list, err := r.Propose(ctx, p)
		if errors.Is(err, raftgroup.ErrNotLeader) {
			part := &samplingv1.Proposals{
				Epoch: m.GetEpoch(), Outcomes: m.GetOutcomes(), TraceIds: p.Traces, OutcomeIndexes: p.OutcomeIndexes, StartSeconds: p.Starts, Kind: m.GetKind(),
			}
			out, err := forward(ctx, s, r, &samplingv1.DecideRequest{Proposals: part}, (*peerClient).Decide)

			for _, e := range out.GetEarlier() {
				earlier[indexes[e.GetIndex()]] = e.GetDecision()
			}
			return err
		}

		for _, e := range list {
			earlier[indexes[e.Index]] = DecisionToProto(e.Decision)
		}
		return toStatus(err)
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
func (s *Server) WatchDecisions(_ *samplingv1.WatchDecisionsRequest, stream grpc.ServerStreamingServer[samplingv1.WatchDecisionsResponse]) error {
	owner := tenant.FromContext(stream.Context())
	wake := make(chan struct{}, 1)
	cursors := make([]fsm.Cursor, len(s.deps.Node.Replicas()))

	for i, r := range s.deps.Node.Replicas() {
		cursors[i] = r.FSM.Watch(wake)
		defer r.FSM.Unwatch(wake)
	}
	if err := stream.SendHeader(metadata.MD{}); err != nil { // signals that the watch is established
		return err
	}

	for {
		more := false
		for i, r := range s.deps.Node.Replicas() {
			decisions, err := r.FSM.ReadDecisions(&cursors[i])
			if err != nil {
				return status.Error(codes.DataLoss, err.Error())
			}

			more = more || len(decisions) > 0
			decisions = slices.DeleteFunc(decisions, func(d decide.Decision) bool { return d.Tenant != owner })
			if len(decisions) == 0 {
				continue
			}
			if err := stream.Send(&samplingv1.WatchDecisionsResponse{Decisions: decisionsToProto(decisions)}); err != nil {
				return err
			}
		}
		if more && stream.Context().Err() == nil {
			continue
		}

		select {
		case <-wake:
		case <-stream.Context().Done():
			return status.FromContextError(stream.Context().Err()).Err()
		case <-s.primary.Stopped():
			return toStatus(raftgroup.ErrStopped)
		}
	}
}

// DecisionToProto converts d. A nil Cause denotes a trace older than the retention horizon.
func DecisionToProto(d decide.Decision) *samplingv1.Decision {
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

// BatchGetDecisions performs a linearizable lookup of up to MaxTraces traces.
func (s *Server) BatchGetDecisions(ctx context.Context, in *samplingv1.BatchGetDecisionsRequest) (*samplingv1.BatchGetDecisionsResponse, error) {
	ids, err := parseTraceIDs(in.GetTraceIds())
	if err != nil {
		return nil, err
	}

	found := make([]*samplingv1.Decision, len(ids))
	err = s.deps.Node.Partition(ids, func(r *raftgroup.Replica, indexes []int) error {
		decisions, err := lookup(ctx, r, pick(ids, indexes))
		for i, d := range decisions {
			found[indexes[i]] = d
		}
		return err
	})
	if err != nil {
		return nil, err
	}

	out := &samplingv1.BatchGetDecisionsResponse{}
	for i, d := range found {
		if d == nil {
			out.UnknownTraceIds = append(out.UnknownTraceIds, in.GetTraceIds()[i])
			continue
		}

		out.Decisions = append(out.Decisions, d)
	}
	return out, nil
}

// GetDecision performs a linearizable lookup of one trace.
func (s *Server) GetDecision(ctx context.Context, in *samplingv1.GetDecisionRequest) (*samplingv1.GetDecisionResponse, error) {
	trace, err := id.ParseTrace(in.GetTraceId())
	if err != nil {
		return nil, rpc.InvalidArgument("trace_id", err.Error())
	}

	found, err := lookup(ctx, s.deps.Node.ReplicaFor(trace), []id.Trace{trace})
	if err != nil {
		return nil, err
	}
	if found[0] == nil {
		return nil, rpc.NotFound("decision of trace", in.GetTraceId())
	}
	return &samplingv1.GetDecisionResponse{Decision: found[0]}, nil
}

// lookup reads the decisions of traces in one group. Undecided traces yield nil.
func lookup(ctx context.Context, r *raftgroup.Replica, ids []id.Trace) ([]*samplingv1.Decision, error) {
	known, final := r.FSM.Lookup(tenant.FromContext(ctx), ids)
	if !final {
		if err := r.ReadBarrier(ctx); err != nil {
			return nil, toStatus(err)
		}

		known, _ = r.FSM.Lookup(tenant.FromContext(ctx), ids)
	}
	return decisionsToProto(known), nil
}

func parseFacts(list []*samplingv1.TraceFacts) ([]policy.Trace, error) {
	if n := len(list); n < 1 || n > MaxTraces {
		return nil, rpc.InvalidArgument("traces", fmt.Sprintf("must have 1 to %d traces, got %d", MaxTraces, n))
	}
	var violations rpc.Violations
	facts := make([]policy.Trace, len(list))
	for i, m := range list {
		var invalid []policy.FieldError
		facts[i], invalid = policy.FromFacts(m)
		for _, f := range invalid {
			violations.Add(fmt.Sprintf("traces[%d].%s", i, f.Path), f.Text)
		}
	}
	return facts, violations.Err()
}

func parseTraceIDs(list []string) ([]id.Trace, error) {
	if n := len(list); n < 1 || n > MaxTraces {
		return nil, rpc.InvalidArgument("trace_ids", fmt.Sprintf("must have 1 to %d IDs, got %d", MaxTraces, n))
	}
	var violations rpc.Violations
	ids := make([]id.Trace, len(list))
	for i, text := range list {
		var err error
		ids[i], err = id.ParseTrace(text)
		violations.Check(fmt.Sprintf("trace_ids[%d]", i), err)
	}
	return ids, violations.Err()
}

// decisionsToProto converts decisions, leaving nil for undecided traces.
func decisionsToProto(decisions []decide.Decision) []*samplingv1.Decision {
	list := make([]*samplingv1.Decision, len(decisions))
	for i, d := range decisions {
		if d.Cause != nil {
			list[i] = DecisionToProto(d)
		}
	}
	return list
}
