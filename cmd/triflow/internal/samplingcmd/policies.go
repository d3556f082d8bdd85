package samplingcmd

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/alecthomas/kong"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/pkg/sampling/policy"
	"github.com/triflow/triflow/pkg/sampling/policy/importer"
	"github.com/triflow/triflow/pkg/trace/recording"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
	"github.com/triflow/triflow/services/assembly"
)

type Policies struct {
	Import importPoliciesCmd `cmd:"" help:"Convert an OpenTelemetry Collector tail sampling configuration to policies."`
	Check  checkPoliciesCmd  `cmd:"" help:"Validate a policy file."`
	Apply  applyPoliciesCmd  `cmd:"" help:"Apply policies to a running server."`
	Try    tryPoliciesCmd    `cmd:"" help:"Evaluate policies on recorded traces, optionally against a baseline."`
}

type importPoliciesCmd struct {
	Approximate bool   `help:"Accept settings that have only an approximate equivalent. Unsupported settings still fail."`
	File        string `arg:"" type:"existingfile" help:"Collector configuration with a tail_sampling processor."`
}

// Run prints the policies as YAML, preceded by a conversion report in comments. It prints nothing
// if the policies would not behave like the original.
func (c importPoliciesCmd) Run(out io.Writer) error {
	b, err := os.ReadFile(c.File)
	if err != nil {
		return fmt.Errorf("import policies: %w", err)
	}

	set, report, err := importer.Collector(b)
	if err == nil && !c.Approximate {
		if err = report.Err(importer.Approximated); err != nil {
			err = fmt.Errorf("%w\nuse --approximate to accept these differences", err)
		}
	}
	if err != nil {
		return fmt.Errorf("import policies from %s: %w", c.File, err)
	}

	for _, line := range report {
		fmt.Fprintf(out, "# %s\n", line)
	}

	text, err := policy.Write(set)
	if err != nil {
		return err
	}

	_, err = out.Write(text)
	return err
}

type checkPoliciesCmd struct {
	File string `arg:"" type:"existingfile" help:"Policies in YAML or JSON."`
}

// Run reports every validation error with its field path.
func (c checkPoliciesCmd) Run(out io.Writer) error {
	set, err := readPolicies(c.File)
	if err != nil {
		return err
	}

	_, err = fmt.Fprintf(out, "%d policies, no errors\n", len(set.GetPolicies()))
	return err
}

// readPolicies parses and validates a policy file.
func readPolicies(path string) (*samplingv1.PolicySet, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("read policies: %w", err)
	}

	m, err := policy.Read(b)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}

	errs := policy.Validate(m)
	if len(errs) > 0 {
		text := fmt.Sprintf("%s: %d errors", path, len(errs))
		for _, f := range errs {
			text += fmt.Sprintf("\n  %s: %s", f.Path, f.Text)
		}
		return nil, fmt.Errorf("%s", text)
	}
	return m, nil
}

// tryPoliciesCmd evaluates policies on recorded traces.
type tryPoliciesCmd struct {
	Baseline string   `type:"existingfile" help:"Policy file to compare with. Only changed verdicts are listed."`
	Policies string   `arg:"" type:"existingfile" help:"Policies in YAML or JSON."`
	Files    []string `arg:"" type:"existingfile" help:"Trace files in OTLP (including Collector file exporter output), Jaeger or Zipkin format."`
}

// defaultTraceIdleTimeout is the default of --assembly-trace-idle-timeout.
const defaultTraceIdleTimeout = 6 * time.Second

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
func (c tryPoliciesCmd) Run(k *kong.Context, out io.Writer) error {
	recorded, err := cli.ReadTraces(c.Files, os.ReadFile, k.Stderr)
	if err != nil {
		return err
	}

	set, candidate, err := simulatePolicies(c.Policies, recorded)
	if err != nil {
		return err
	}

	baseline := candidate
	if c.Baseline != "" {
		if _, baseline, err = simulatePolicies(c.Baseline, recorded); err != nil {
			return err
		}
	}

	counts := countOutcomes(baseline, candidate)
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
	printCaveats(out, set, candidate)
	return printTotals(out, counts, c.Baseline != "")
}

// simulatePolicies decides the recorded traces with the policies in a file.
func simulatePolicies(path string, recorded *recording.Recording) (*samplingv1.PolicySet, []assembly.SimulatedTrace, error) {
	set, err := readPolicies(path)
	if err != nil {
		return nil, nil, err
	}

	requests := make([][]byte, len(recorded.Requests))
	for i, r := range recorded.Requests {
		requests[i] = r.Bytes
	}

	traces, err := assembly.SimulatePolicies(set, requests, time.Now())
	return set, traces, err
}

// countOutcomes groups two simulations of the same traces by outcome, largest group first.
func countOutcomes(baseline, candidate []assembly.SimulatedTrace) (list []*outcomeCount) {
	counts := map[outcomePair]*outcomeCount{}
	for i, t := range candidate {
		key := outcomePair{isKept(baseline[i]), isKept(t), baseline[i].Decision.GetPolicy(), t.Decision.GetPolicy()}
		c := counts[key]
		if c == nil {
			c = &outcomeCount{outcomePair: key, example: t.ID.String()}
			counts[key] = c
			list = append(list, c)
		}
		c.traces++
		c.spans += t.Spans
		c.adjustedCount += t.Decision.GetAdjustedCount()
	}
	slices.SortStableFunc(list, func(a, b *outcomeCount) int { return cmp.Compare(b.traces, a.traces) })
	return list
}

func isKept(t assembly.SimulatedTrace) bool {
	return t.Decision.GetVerdict() == samplingv1.Verdict_VERDICT_KEEP
}

// printCaveats reports the traces whose live decisions depend on more than the recording.
func printCaveats(out io.Writer, set *samplingv1.PolicySet, traces []assembly.SimulatedTrace) {
	hasBudget := map[string]bool{}
	for _, p := range set.GetPolicies() {
		hasBudget[p.GetName()] = p.GetBudget() != ""
	}

	note := func(text string, applies func(assembly.SimulatedTrace) bool) {
		n := 0
		for _, t := range traces {
			if applies(t) {
				n++
			}
		}
		if n > 0 {
			fmt.Fprintf(out, "note: %d traces %s\n", n, text)
		}
	}
	note("were already sampled; traces dropped before the recording cannot be evaluated",
		func(t assembly.SimulatedTrace) bool { return t.SampledUpstream })
	note("exceed a budget at the recorded pace; live results depend on the arrival rate",
		func(t assembly.SimulatedTrace) bool { return !isKept(t) && hasBudget[t.Decision.GetPolicy()] })
	note(fmt.Sprintf("have spans that end more than %v apart; a server may decide them before they are complete", defaultTraceIdleTimeout),
		func(t assembly.SimulatedTrace) bool { return t.EndSpread > defaultTraceIdleTimeout })
}

func printTotals(out io.Writer, counts []*outcomeCount, withBaseline bool) error {
	var traces, baseline, candidate, baselineSpans, candidateSpans int
	for _, c := range counts {
		traces += c.traces
		if c.oldKeep {
			baseline += c.traces
			baselineSpans += c.spans
		}
		if c.newKeep {
			candidate += c.traces
			candidateSpans += c.spans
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

func policyLabel(policy string) string { return cmp.Or(policy, "(none)") }
