package main

import (
	"fmt"
	"io"
	"os"

	"github.com/triflow/triflow/pkg/sampling/policy"
	"github.com/triflow/triflow/pkg/sampling/policy/importer"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

type policiesCmd struct {
	Import importPoliciesCmd `cmd:"" help:"Convert an OpenTelemetry Collector or Refinery sampling configuration to policies."`
	Check  checkPoliciesCmd  `cmd:"" help:"Validate a policy file."`
	Apply  applyPoliciesCmd  `cmd:"" help:"Apply policies to a running server."`
	Try    tryPoliciesCmd    `cmd:"" help:"Evaluate policies on recorded traces, optionally against a baseline."`
}

type importPoliciesCmd struct {
	From        string `enum:"collector,refinery" required:"" help:"Source format: ${enum}."`
	Approximate bool   `help:"Accept settings that have only an approximate equivalent. Unsupported settings still fail."`
	File        string `arg:"" type:"existingfile" help:"Collector configuration with a tail_sampling processor, or Refinery rules file."`
}

// Run prints the policies as YAML, preceded by a conversion report in comments. It prints nothing
// if the policies would not behave like the original.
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
