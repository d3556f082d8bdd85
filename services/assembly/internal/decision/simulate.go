package decision

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/pkg/id"
	"github.com/triflow/triflow/pkg/sampling/budget"
	"github.com/triflow/triflow/pkg/tenant"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/assembly/internal/livetraces"
)

// simulationStep is the length of a simulated round, and the interval of the budget controller.
const simulationStep = time.Second

// simulator runs a proposer and the sampling service's budget controller on a simulated clock.
type simulator struct {
	proposer   *proposer
	policies   *samplingv1.PolicySet
	controller *budget.Controller
	now        time.Time
	decided    map[id.Trace]*samplingv1.Decision
}

// Simulate returns the decisions of a single node that receives each trace when its last span ends.
// Policies expire according to now, regardless of the age of the traces.
func Simulate(set *samplingv1.PolicySet, traces []*livetraces.Trace, now time.Time) map[id.Trace]*samplingv1.Decision {
	ends := make(map[*livetraces.Trace]uint64, len(traces))
	for _, t := range traces {
		for i := range t.Entries {
			ends[t] = max(ends[t], t.Entries[i].Start, t.Entries[i].End)
		}
	}

	traces = slices.SortedStableFunc(slices.Values(traces), func(a, b *livetraces.Trace) int { return cmp.Compare(ends[a], ends[b]) })
	s := &simulator{
		proposer: newProposer(nil, tenant.Default, now), policies: activeAt(set, now),
		controller: budget.NewController(nil, now), now: now, decided: map[id.Trace]*samplingv1.Decision{},
	}
	s.proposer.setPolicies(s.policies)

	round := func(i int) uint64 { return (ends[traces[i]] - ends[traces[0]]) / uint64(simulationStep) }
	from := 0
	for i := range traces {
		if steps := round(i) - round(from); steps > 0 {
			s.decideRound(traces[from:i])

			for range min(steps, uint64(reportIdleTimeout/simulationStep)) {
				s.step()
			}

			from = i
		}
	}
	s.decideRound(traces[from:])
	return s.decided
}

// activeAt returns the budgets and unexpired policies of set, without their expiry times.
func activeAt(set *samplingv1.PolicySet, now time.Time) *samplingv1.PolicySet {
	active := &samplingv1.PolicySet{Budgets: set.GetBudgets()}
	for _, p := range proto.CloneOf(set).GetPolicies() {
		if p.GetExpireTime() == nil || !now.After(p.GetExpireTime().AsTime()) {
			p.ExpireTime = nil
			active.Policies = append(active.Policies, p)
		}
	}
	return active
}

// decideRound decides linked traces after the others, as the flusher does.
func (s *simulator) decideRound(traces []*livetraces.Trace) {
	var independent, followers []*livetraces.Trace
	for _, t := range traces {
		if _, follows := t.LinkTarget(); follows {
			followers = append(followers, t)
		} else {
			independent = append(independent, t)
		}
	}
	s.decide(independent)
	clear(s.proposer.linked)

	for _, t := range followers {
		target, _ := t.LinkTarget()
		s.proposer.linked[t.ID] = s.decided[target]
	}
	s.decide(followers)
}

func (s *simulator) decide(traces []*livetraces.Trace) {
	s.proposer.evaluate(s.now, traces)

	for _, d := range s.proposer.localResults(traces) {
		s.decided[d.Trace.ID] = d.Decision
	}
}

// step advances the clock, reports traffic and applies new thresholds.
func (s *simulator) step() {
	if s.now = s.now.Add(simulationStep); len(s.policies.GetBudgets()) == 0 {
		return
	}
	if r := &s.proposer.report; r.due(s.now) {
		r.since, r.sequence = s.now, r.sequence+1
		traffic := budget.TrafficFromProto(s.proposer.memory.Traffic())
		s.controller.Add(budget.Report{Sequence: r.sequence, Period: ReportInterval, Traffic: traffic}, s.now)
	}
	if next := s.controller.Step(budget.FromPolicies(s.policies), s.now); next != nil {
		s.controller.SetActive(next, s.now)
		s.policies.Thresholds = next.ToProto()
		s.proposer.setPolicies(s.policies)
	}
}
