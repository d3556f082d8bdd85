package remediationcmd

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"

	"github.com/triflow/triflow/cmd/triflow/internal/cli"
	"github.com/triflow/triflow/pkg/incidentreport"
	"github.com/triflow/triflow/pkg/remediation/hook"
	"github.com/triflow/triflow/pkg/remediation/playbook"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
	"github.com/triflow/triflow/services/diagnosis"
)

const noPlaybook = "none"

type testPlaybookCmd struct {
	cli.OutputFlags
	Playbooks string   `placeholder:"PATH" help:"YAML file or directory of playbooks, which precede the built-in ones."`
	Tenant    string   `default:"default" help:"Tenant that the incidents belong to."`
	Expect    string   `placeholder:"NAME" help:"Fail unless this playbook is the first match for every incident. 'none' expects no match."`
	Bundles   []string `arg:"" name:"bundle" help:"Bundles from 'triflow incidents export'."`
}

type incidentResult struct {
	Bundle     string           `json:"bundle"`
	Title      string           `json:"title"`
	Verdict    string           `json:"verdict"`
	FirstMatch string           `json:"firstMatch"`
	Playbooks  []playbookResult `json:"playbooks"`
}

type playbookResult struct {
	Name         string       `json:"name"`
	Mode         string       `json:"mode"`
	Matched      bool         `json:"matched"`
	Reason       string       `json:"reason"`
	Steps        []stepResult `json:"steps,omitempty"`
	Verification string       `json:"verification,omitempty"`
}

type stepResult struct {
	Action     string            `json:"action"`
	Parameters map[string]string `json:"parameters"`
}

// Run prints the result of every playbook for every incident. It then returns an error if an
// expression failed or the expectation was not met.
func (c testPlaybookCmd) Run(out io.Writer) error {
	set, err := load(c.Playbooks)
	if err != nil {
		return err
	}
	var results []incidentResult
	var failures []error
	for _, path := range c.Bundles {
		incidents, err := analyze(path)
		if err != nil {
			return err
		}

		for _, incident := range incidents {
			r, err := c.match(set, path, incident)
			results = append(results, r)
			failures = append(failures, err)
		}
	}
	return errors.Join(c.write(out, results), errors.Join(failures...))
}

// analyze returns the incidents of a bundle, of which there is at least one.
func analyze(path string) ([]*diagnosisv1.Incident, error) {
	bundle, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}

	incidents, err := diagnosis.AnalyzeBundle(diagnosis.Config{}, bundle)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if len(incidents) == 0 {
		return nil, fmt.Errorf("%s: the bundle contains no incident", path)
	}
	return incidents, nil
}

func (c testPlaybookCmd) match(set *playbook.Set, path string, incident *diagnosisv1.Incident) (r incidentResult, err error) {
	r = incidentResult{Bundle: path, Title: incident.GetTitle(), Verdict: incidentreport.EnumWord(incident.GetVerdict())}
	cause := playbook.CauseOf(incident)
	for _, m := range set.Explain(c.Tenant, incident, cause) {
		if m.Matched {
			if r.FirstMatch == "" {
				r.FirstMatch = m.Name
			}
		} else if m.Err != nil {
			err = fmt.Errorf("%s: playbook %s (%s): %w", path, m.Name, m.Source, m.Err)
		}

		confirmed := incident.GetVerdict() == diagnosisv1.Verdict_VERDICT_CONFIRMED && !cause.GetTied()
		if m.Matched && m.Mode == remediationv1.Mode_MODE_AUTOMATIC && !confirmed {
			m.Mode = remediationv1.Mode_MODE_APPROVAL
			m.Reason += "; approval is required because the cause is not confirmed"
		}

		r.Playbooks = append(r.Playbooks, newPlaybookResult(m))
	}

	got := cmp.Or(r.FirstMatch, noPlaybook)
	isUnexpected := c.Expect != "" && got != c.Expect
	if err == nil && isUnexpected {
		err = fmt.Errorf("%s: the first match is %s, want %s", path, got, c.Expect)
	}
	return r, err
}

func newPlaybookResult(m playbook.Match) playbookResult {
	r := playbookResult{
		Name: m.Name, Mode: incidentreport.EnumWord(m.Mode), Matched: m.Matched, Reason: m.Reason, Verification: m.Verification.GetDescription(),
	}
	for _, s := range m.Steps {
		for name, value := range s.GetParameters() {
			if playbook.IsURL(name) {
				s.Parameters[name] = hook.Redact(value)
			}
		}

		r.Steps = append(r.Steps, stepResult{incidentreport.EnumWord(s.GetKind()), s.GetParameters()})
	}
	return r
}

func (c testPlaybookCmd) write(out io.Writer, results []incidentResult) error {
	if c.Output == "json" {
		encoder := json.NewEncoder(out)
		encoder.SetIndent("", "  ")
		return encoder.Encode(map[string]any{"incidents": results})
	}

	for i, r := range results {
		if i > 0 {
			fmt.Fprintln(out)
		}
		if err := r.writeTable(out); err != nil {
			return err
		}
	}
	return nil
}

func (r incidentResult) writeTable(out io.Writer) error {
	firstMatch := cmp.Or(r.FirstMatch, noPlaybook)
	fmt.Fprintf(out, "%s: %s (%s)\nFirst match: %s\n\n", r.Bundle, cli.SingleLine(r.Title), r.Verdict, firstMatch)

	w := newTable(out, "PLAYBOOK\tMODE\tMATCH\tDETAILS")
	for _, p := range r.Playbooks {
		matched := "no"
		if p.Matched {
			matched = "yes"
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", p.Name, p.Mode, matched, cli.SingleLine(p.Reason))

		for i, s := range p.Steps {
			fmt.Fprintf(w, "\t\t\tstep %d: %s", i+1, s.Action)

			for _, name := range slices.Sorted(maps.Keys(s.Parameters)) {
				fmt.Fprintf(w, " %s=%q", name, s.Parameters[name])
			}
			fmt.Fprintln(w)
		}
	}
	return w.Flush()
}
