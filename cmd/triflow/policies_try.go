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

// tryPoliciesCmd judges what was recorded.
type tryPoliciesCmd struct {
	Beside   string   `type:"existingfile" help:"Policies to compare with, as those in force; without, all is listed."`
	Policies string   `arg:"" type:"existingfile" help:"Policies in YAML or JSON."`
	Files    []string `arg:"" type:"existingfile" help:"Recorded traces: files of OTLP (as the Collector writes them, too), Jaeger or Zipkin."`
}

// sameOutcome is what two policy sets made of a trace.
type sameOutcome struct {
	was, now             bool
	wasPolicy, nowPolicy string
}

// count sums up the traces with one outcome.
type count struct {
	sameOutcome
	traces, spans int
	standFor      float64
	example       string
}

// Run prints how many traces each pair of policies judged otherwise, and what is kept in all.
func (c tryPoliciesCmd) Run(out io.Writer) error {
	_, set, err := readPolicies(c.Policies)
	if err != nil {
		return err
	}
	beside := set
	if c.Beside != "" {
		if _, beside, err = readPolicies(c.Beside); err != nil {
			return err
		}
	}
	traces, err := recorded(c.Files)
	if err != nil {
		return err
	}
	counts := compare(beside, set, policy.Collect(traces.Requests...))
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	if c.Beside == "" {
		fmt.Fprintln(w, "VERDICT\tPOLICY\tTRACES\tSPANS\tSTAND FOR\tEXAMPLE")
	} else {
		fmt.Fprintln(w, "WAS\tBY POLICY\tNOW\tBY POLICY\tTRACES\tSPANS\tEXAMPLE")
	}
	for _, n := range counts {
		switch {
		case c.Beside == "":
			fmt.Fprintf(w, "%s\t%s\t%d\t%d\t%.0f\t%s\n", verdictOf(n.now), named(n.nowPolicy), n.traces, n.spans, n.standFor, n.example)
		case n.was != n.now:
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%d\t%d\t%s\n",
				verdictOf(n.was), named(n.wasPolicy), verdictOf(n.now), named(n.nowPolicy), n.traces, n.spans, n.example)
		}
	}
	if err := w.Flush(); err != nil {
		return err
	}
	return total(out, counts, c.Beside != "")
}

// compare judges traces by two sets, second by second as they began, so that budgets do as they would have done.
func compare(was, now *policy.Set, traces []policy.Trace) []*count {
	slices.SortStableFunc(traces, func(a, b policy.Trace) int { return cmp.Compare(a.Start, b.Start) })
	var wasMemory, nowMemory policy.Memory
	counts := map[sameOutcome]*count{}
	var list []*count
	for len(traces) > 0 {
		second := traces[0].Start / uint64(time.Second)
		n := 1
		for n < len(traces) && traces[n].Start/uint64(time.Second) == second {
			n++
		}
		at := time.Unix(int64(second), 0)
		before, after := was.Judge(&wasMemory, at, traces[:n]), now.Judge(&nowMemory, at, traces[:n])
		for i, o := range after {
			key := sameOutcome{before[i].Keep, o.Keep, before[i].Policy, o.Policy}
			c := counts[key]
			if c == nil {
				c = &count{sameOutcome: key, example: traces[i].ID.String()}
				counts[key], list = c, append(list, c)
			}
			c.traces, c.spans = c.traces+1, c.spans+traces[i].Count
			if o.Keep {
				c.standFor += o.Threshold.AdjustedCount()
			}
		}
		traces = traces[n:]
	}
	slices.SortStableFunc(list, func(a, b *count) int { return cmp.Compare(b.traces, a.traces) })
	return list
}

func total(out io.Writer, counts []*count, both bool) error {
	var traces, was, now, wasSpans, nowSpans int
	for _, c := range counts {
		traces += c.traces
		if c.was {
			was, wasSpans = was+c.traces, wasSpans+c.spans
		}
		if c.now {
			now, nowSpans = now+c.traces, nowSpans+c.spans
		}
	}
	text := fmt.Sprintf("kept: %d of %d traces, %d spans", now, traces, nowSpans)
	if both {
		text += fmt.Sprintf("; before: %d traces, %d spans", was, wasSpans)
	}
	_, err := fmt.Fprintln(out, text)
	return err
}

func verdictOf(keep bool) string {
	if keep {
		return "keep"
	}
	return "drop"
}

func named(policy string) string {
	if policy == "" {
		return "(none)"
	}
	return policy
}
