package main

import (
	"fmt"
	"io"
	"os"

	"github.com/triflow/triflow/pkg/sampling/policy"
	"github.com/triflow/triflow/pkg/sampling/policy/importer"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// policiesCmd holds what can be done with policies in files.
type policiesCmd struct {
	Import importPoliciesCmd `cmd:"" help:"Translate the sampling configuration of another product to policies, with a report in comments."`
	Check  checkPoliciesCmd  `cmd:"" help:"Say what is wrong with policies."`
	Apply  applyPoliciesCmd  `cmd:"" help:"Have a running Triflow judge by policies."`
	Try    tryPoliciesCmd    `cmd:"" help:"Judge recorded traces and say what is kept, or how that differs from other policies."`
}

// importPoliciesCmd translates.
type importPoliciesCmd struct {
	From string `enum:"collector,refinery" required:"" help:"What the file is for: ${enum}."`
	File string `arg:"" type:"existingfile" help:"Configuration of the Collector with a processor tail_sampling, or rules of Refinery."`
}

// Run prints the report and the policies, as one file of YAML.
func (c importPoliciesCmd) Run(out io.Writer) error {
	b, err := os.ReadFile(c.File)
	if err != nil {
		return fmt.Errorf("import policies: %w", err)
	}
	translate := importer.Collector
	if c.From == "refinery" {
		translate = importer.Refinery
	}
	set, report, err := translate(b)
	if err != nil {
		return fmt.Errorf("import policies of %s: %w", c.File, err)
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

// checkPoliciesCmd validates.
type checkPoliciesCmd struct {
	File string `arg:"" type:"existingfile" help:"Policies in YAML or JSON."`
}

// Run names every fault by its path.
func (c checkPoliciesCmd) Run(out io.Writer) error {
	set, _, err := readPolicies(c.File)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(out, "%d policies, no faults\n", len(set.GetPolicies()))
	return err
}

// readPolicies reads a file that has no fault.
func readPolicies(path string) (*samplingv1.PolicySet, *policy.Set, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, nil, fmt.Errorf("read policies: %w", err)
	}
	m, err := policy.Read(b)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", path, err)
	}
	set, faults := policy.Compile(m)
	if len(faults) > 0 {
		text := fmt.Sprintf("%s: %d faults", path, len(faults))
		for _, f := range faults {
			text += fmt.Sprintf("\n  %s: %s", f.Path, f.Text)
		}
		return nil, nil, fmt.Errorf("%s", text)
	}
	return m, set, nil
}
