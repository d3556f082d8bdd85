package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/triflow/triflow/pkg/sampling/policy"
)

// tryPoliciesCmd evaluates policies on recorded traces.
type tryPoliciesCmd struct {
	Baseline string   `type:"existingfile" help:"Policy file to compare with. Only changed verdicts are listed."`
	Policies string   `arg:"" type:"existingfile" help:"Policies in YAML or JSON."`
	Files    []string `arg:"" type:"existingfile" help:"Trace files in OTLP (including Collector file exporter output), Jaeger or Zipkin format."`
}

// outcomePair is a trace's verdict and deciding policy under the old and the new policy set.
type outcomePair struct {
	oldKeep, newKeep     bool
	oldPolicy, newPolicy string
}

// outcomeCount aggregates the traces that share an outcomePair.
type outcomeCount struct {
	outcomePair
	traces, spans int
	adjustedCount float64
	example       string
}

// Run prints trace counts by outcome, followed by the totals.
func (c tryPoliciesCmd) Run(out io.Writer) error {
	_, set, err := readPolicies(c.Policies)
	if err != nil {
		return err
	}
	baseline := set
	if c.Baseline != "" {
		if _, baseline, err = readPolicies(c.Baseline); err != nil {
			return err
		}
	}
	traces, err := readTraceFiles(c.Files)
	if err != nil {
		return err
	}
	counts := comparePolicies(baseline, set, policy.Collect(traces.Requests...))
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	if c.Baseline == "" {
		fmt.Fprintln(w, "VERDICT\tPOLICY\tTRACES\tSPANS\tESTIMATED\tEXAMPLE")
	} else {
		fmt.Fprintln(w, "OLD\tOLD POLICY\tNEW\tNEW POLICY\tTRACES\tSPANS\tEXAMPLE")
	}
	for _, n := range counts {
		switch {
		case c.Baseline == "":
			fmt.Fprintf(w, "%s\t%s\t%d\t%d\t%.0f\t%s\n", verdictLabel(n.newKeep), policyLabel(n.newPolicy), n.traces, n.spans, n.adjustedCount, n.example)
		case n.oldKeep != n.newKeep:
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%d\t%d\t%s\n",
				verdictLabel(n.oldKeep), policyLabel(n.oldPolicy), verdictLabel(n.newKeep), policyLabel(n.newPolicy), n.traces, n.spans, n.example)
		}
	}
	if err := w.Flush(); err != nil {
		return err
	}
	return printTotals(out, counts, c.Baseline != "")
}

// comparePolicies evaluates traces under both sets. It replays them in one-second batches by start
// time, so that rate limits behave as they would on live traffic.
func comparePolicies(baseline, candidate *policy.Set, traces []policy.Trace) []*outcomeCount {
	slices.SortStableFunc(traces, func(a, b policy.Trace) int { return cmp.Compare(a.Start, b.Start) })
	var baselineState, candidateState policy.State
	counts := map[outcomePair]*outcomeCount{}
	var list []*outcomeCount
	for len(traces) > 0 {
		second := traces[0].Start / uint64(time.Second)
		n := 1
		for n < len(traces) && traces[n].Start/uint64(time.Second) == second {
			n++
		}
		at := time.Unix(int64(second), 0)
		before, after := baseline.Evaluate(&baselineState, at, traces[:n]), candidate.Evaluate(&candidateState, at, traces[:n])
		for i, o := range after {
			key := outcomePair{before[i].Keep, o.Keep, before[i].Policy, o.Policy}
			c := counts[key]
			if c == nil {
				c = &outcomeCount{outcomePair: key, example: traces[i].ID.String()}
				counts[key], list = c, append(list, c)
			}
			c.traces, c.spans = c.traces+1, c.spans+traces[i].Count
			if o.Keep {
				c.adjustedCount += o.Threshold.AdjustedCount()
			}
		}
		traces = traces[n:]
	}
	slices.SortStableFunc(list, func(a, b *outcomeCount) int { return cmp.Compare(b.traces, a.traces) })
	return list
}

func printTotals(out io.Writer, counts []*outcomeCount, withBaseline bool) error {
	var traces, baseline, candidate, baselineSpans, candidateSpans int
	for _, c := range counts {
		traces += c.traces
		if c.oldKeep {
			baseline, baselineSpans = baseline+c.traces, baselineSpans+c.spans
		}
		if c.newKeep {
			candidate, candidateSpans = candidate+c.traces, candidateSpans+c.spans
		}
	}
	text := fmt.Sprintf("kept: %d of %d traces, %d spans", candidate, traces, candidateSpans)
	if withBaseline {
		text += fmt.Sprintf("; baseline: %d traces, %d spans", baseline, baselineSpans)
	}
	_, err := fmt.Fprintln(out, text)
	return err
}

func verdictLabel(keep bool) string {
	if keep {
		return "keep"
	}
	return "drop"
}

func policyLabel(policy string) string {
	if policy == "" {
		return "(none)"
	}
	return policy
}
