package cases

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/anishathalye/porcupine"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	assemblyv1 "github.com/triflow/triflow/proto/gen/triflow/assembly/v1"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// checkOutcome retries each check of o until it passes or times out, and returns the failures.
func (cc *clusterCase) checkOutcome(ctx context.Context, o outcome) []error {
	var failures []error
	for key, want := range o {
		if key == "after" || key == "notes" {
			continue
		}

		check, known := clusterChecks[key]
		if !known {
			failures = append(failures, unknown("check "+key))
			continue
		}
		if err := eventually(ctx, 2*queryTimeout, func() error { return check(ctx, cc, want) }); err != nil {
			failures = append(failures, fmt.Errorf("%s: %w", key, err))
		}
	}
	return failures
}

// conflicts maps the conflict names in cases to causes in the API.
var conflicts = map[string]string{"late_error_after_drop": "late_error", "earlier_decision": "earlier_decision"}

// reasonTexts maps the reason names in cases to substrings of a decision's reason.
var reasonTexts = map[string]string{"evicted": "decided early"}

var clusterChecks = map[string]func(ctx context.Context, d *clusterCase, want any) error{
	"decision": perTrace(func(ctx context.Context, d *clusterCase, trace int, want any) error {
		return d.decisions(ctx, trace, func(x *samplingv1.Decision) error {
			got := strings.ToLower(strings.TrimPrefix(x.GetVerdict().String(), "VERDICT_"))
			return errorUnless(got == want, "%s, want %v", got, want)
		})
	}),
	"decision_recorded": perTrace(func(ctx context.Context, d *clusterCase, trace int, _ any) error {
		return d.decisions(ctx, trace, func(*samplingv1.Decision) error { return nil })
	}),
	"reason_of": perTrace(func(ctx context.Context, d *clusterCase, trace int, want any) error {
		match, known := reasonTexts[fmt.Sprint(want)]
		if !known {
			return unknown("reason " + toJSON(want))
		}
		return d.decisions(ctx, trace, func(x *samplingv1.Decision) error {
			return errorUnless(strings.Contains(x.GetReason(), match), "reason %q, want %q in it", x.GetReason(), match)
		})
	}),
	"conflicts": perTrace(func(ctx context.Context, d *clusterCase, trace int, want any) error {
		cause, known := conflicts[fmt.Sprint(want)]
		if !known {
			return unknown("conflict " + toJSON(want))
		}

		for _, n := range d.runningNodes() {
			got, err := n.ListControlFaults(ctx, &assemblyv1.ListControlFaultsRequest{})
			if err != nil {
				return err
			}

			for _, f := range got.GetFaults() {
				if f.GetCause() == cause && slices.Contains(f.GetTraceIds(), hex.EncodeToString(traceOf(trace))) {
					return nil
				}
			}
		}
		return fmt.Errorf("no fault %s", cause)
	}),
	"kept_spans_of_trace": perTrace(func(ctx context.Context, d *clusterCase, trace int, want any) error {
		got, err := d.stored(ctx, trace)
		return errors.Join(err, errorUnless(slices.Equal(got, numbers(want)), "%v, want %v", got, want))
	}),
	"late_follows": perTrace(func(ctx context.Context, d *clusterCase, trace int, want any) error {
		if want != true {
			return unknown("late_follows " + toJSON(want))
		}
		return d.checkFollowsDecision(ctx, trace)
	}),
	"history": func(_ context.Context, d *clusterCase, want any) error {
		if want != "linearizable" {
			return unknown("history " + toJSON(want))
		}
		return errorUnless(len(d.history) > 0 && porcupine.CheckOperations(writeOnceRegister, d.history), "%d operations are not linearizable", len(d.history))
	},
	"distinct_decisions_per_trace": func(_ context.Context, d *clusterCase, want any) error {
		distinct := map[any]map[any]bool{}
		for _, o := range d.history {
			if distinct[o.Input] == nil {
				distinct[o.Input] = map[any]bool{}
			}

			distinct[o.Input][o.Output] = true
		}

		for trace, all := range distinct {
			if !same(len(all), want) {
				return fmt.Errorf("%d on trace %v, want %v", len(all), trace, want)
			}
		}
		return errorUnless(len(distinct) > 0, "no decisions were requested")
	},
}

// writeOnceRegister models a decision: the first request sets it and all others read it.
var writeOnceRegister = porcupine.Model{
	Partition: func(history []porcupine.Operation) [][]porcupine.Operation {
		traces := map[any][]porcupine.Operation{}
		for _, o := range history {
			traces[o.Input] = append(traces[o.Input], o)
		}
		return slices.Collect(maps.Values(traces))
	},
	Init: func() any { return "" },
	Step: func(state, _, output any) (bool, any) { return state == "" || state == output, output },
}

// invariant returns the check for an invariant, or for the absence of a forbidden behavior.
func (cc *clusterCase) invariant(key string) func(context.Context) error {
	switch key {
	case "no_acked_decision_lost", "decision_changed", "second_decision_after_restart":
		return cc.checkDecisionsUnchanged
	case "half_kept_trace", "every_span_follows_the_decision":
		return cc.checkAllFollowDecisions
	}
	return func(context.Context) error { return unknown("check " + key) }
}

// perTrace applies check to each trace listed in the expectation.
func perTrace(check func(ctx context.Context, d *clusterCase, trace int, want any) error) func(context.Context, *clusterCase, any) error {
	return func(ctx context.Context, d *clusterCase, want any) error {
		specs, _ := want.(map[string]any)
		var errs []error
		for _, trace := range numbers(want) {
			if err := check(ctx, d, trace, specs[strconv.Itoa(trace)]); err != nil {
				errs = append(errs, fmt.Errorf("trace %d: %w", trace, err))
			}
		}
		return errors.Join(errs...)
	}
}

// decisions applies check to the trace's decision on each running node.
func (cc *clusterCase) decisions(ctx context.Context, trace int, check func(*samplingv1.Decision) error) error {
	for _, n := range cc.runningNodes() {
		got, err := n.GetDecision(ctx, &samplingv1.GetDecisionRequest{TraceId: hex.EncodeToString(traceOf(trace))})
		if err != nil {
			return err
		}
		cc.observe(got.GetDecision())
		if err := check(got.GetDecision()); err != nil {
			return err
		}
	}
	return nil
}

// stored returns the span numbers of a stored trace. It fails while any node has pending spans.
func (cc *clusterCase) stored(ctx context.Context, trace int) (spans []int, err error) {
	nodes := cc.runningNodes()
	if len(nodes) == 0 {
		return nil, nil
	}

	for _, n := range nodes {
		ledger, err := n.GetLedger(ctx, &assemblyv1.GetLedgerRequest{})
		if err != nil {
			return nil, err
		}
		if ledger.GetPending() > 0 {
			return nil, fmt.Errorf("%d spans are pending", ledger.GetPending())
		}
	}

	got, err := nodes[0].GetTrace(ctx, &assemblyv1.GetTraceRequest{TraceId: hex.EncodeToString(traceOf(trace))})
	if err != nil && status.Code(err) != codes.NotFound {
		return nil, err
	}

	for _, r := range got.GetResourceSpans() {
		for _, scope := range r.GetScopeSpans() {
			for _, s := range scope.GetSpans() {
				spans = append(spans, int(binary.BigEndian.Uint64(s.GetSpanId())))
			}
		}
	}
	slices.Sort(spans)
	return spans, nil
}

// checkFollowsDecision checks that a kept trace is complete and a dropped trace is absent.
func (cc *clusterCase) checkFollowsDecision(ctx context.Context, trace int) error {
	got, err := cc.stored(ctx, trace)
	if err != nil {
		return err
	}
	return cc.decisions(ctx, trace, func(x *samplingv1.Decision) error {
		var want []int
		if x.GetVerdict() == samplingv1.Verdict_VERDICT_KEEP {
			want = slices.Sorted(maps.Keys(cc.sent[trace]))
		}
		return errorUnless(slices.Equal(got, want), "%v, spans %v are stored, want %v", x.GetVerdict(), got, want)
	})
}

func (cc *clusterCase) checkAllFollowDecisions(ctx context.Context) error {
	return eventually(ctx, 2*queryTimeout, func() error {
		for trace := range cc.sent {
			if err := cc.checkFollowsDecision(ctx, trace); err != nil {
				return fmt.Errorf("trace %d: %w", trace, err)
			}
		}
		return nil
	})
}

// checkDecisionsUnchanged checks that every node still returns every observed decision.
func (cc *clusterCase) checkDecisionsUnchanged(ctx context.Context) error {
	err := eventually(ctx, 2*queryTimeout, func() error {
		for _, n := range cc.runningNodes() {
			for ids := range slices.Chunk(slices.Sorted(maps.Keys(cc.observed)), 4096) {
				got, err := n.BatchGetDecisions(ctx, &samplingv1.BatchGetDecisionsRequest{TraceIds: ids})
				if err != nil {
					return err
				}

				for _, x := range got.GetDecisions() {
					cc.observe(x)
				}
				if lost := got.GetUnknownTraceIds(); len(lost) > 0 {
					return fmt.Errorf("%d of %d decisions are missing, including %s", len(lost), len(ids), lost[0])
				}
			}
		}
		return nil
	})
	return errors.Join(append(cc.violations, err)...)
}
