// Package playbook maps a root cause to remediation steps using YAML rules:
//
//	playbooks:
//	  - name: boost-root-cause-sampling   # unique
//	    when: cause.confidence >= 0.5 && cause.kind in ["SLOW", "FAILING"]
//	    ties: false                       # true also matches tied causes
//	    steps:
//	      - sampling_boost: {service: "${cause.service_id}", ratio: "1", for: 10m}
//	      - when: webhook_url != ""       # optional step condition
//	        webhook: {url: "${webhook_url}", message: "${incident.title}"}
//
// Conditions and ${…} placeholders are cost-limited CEL expressions over these variables:
//
//	tenant                             string
//	cause.service, cause.service_id    string; the ID includes the namespace and environment
//	cause.explanation                  string
//	cause.kind                         a CauseKind without its prefix, such as SLOW or BAD_DEPLOY
//	cause.fault_type                   string; the name in the knowledge base, such as slow_code
//	cause.confidence                   double
//	incident.id, incident.title        string
//	incident.services                  list of string
//	incident.start                     timestamp
//	webhook_url                        string, from the configuration
//
// Only the first matching playbook is used, so one without steps suppresses those after it. Unknown
// keys, variables and fields are rejected when the file is parsed.
package playbook

import (
	"bytes"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"time"

	"go.yaml.in/yaml/v3"

	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

// Default is the YAML source of the built-in playbooks.
//
//go:embed default.yaml
var Default []byte

const (
	maxFile      = 1 << 20
	maxPlaybooks = 100
	maxSteps     = 10
)

// Cause is the type of the CEL variable cause.
type Cause struct {
	Service     string  `cel:"service"`
	ServiceID   string  `cel:"service_id"`
	Kind        string  `cel:"kind"`
	FaultType   string  `cel:"fault_type"`
	Confidence  float64 `cel:"confidence"`
	Explanation string  `cel:"explanation"`
}

// Incident is the type of the CEL variable incident.
type Incident struct {
	ID       string    `cel:"id"`
	Title    string    `cel:"title"`
	Services []string  `cel:"services"`
	Start    time.Time `cel:"start"`
}

// Facts is the input to Match. Tied reports that another cause is equally probable.
type Facts struct {
	Tenant     string
	Cause      Cause
	Incident   Incident
	WebhookURL string
	Tied       bool
}

// Set is an ordered list of compiled playbooks. It is safe for concurrent use.
type Set struct {
	playbooks []*rule
}

type rule struct {
	name  string
	when  condition
	ties  bool
	steps []step
}

type step struct {
	when       condition
	kind       remediationv1.ActionKind
	parameters map[string]template
}

type file struct {
	Playbooks []ruleYAML `yaml:"playbooks"`
}

type ruleYAML struct {
	Name  string     `yaml:"name"`
	When  string     `yaml:"when"`
	Ties  bool       `yaml:"ties"`
	Steps []stepYAML `yaml:"steps"`
}

type stepYAML struct {
	When          string       `yaml:"when"`
	SamplingBoost *boostYAML   `yaml:"sampling_boost"`
	Webhook       *webhookYAML `yaml:"webhook"`
}

type boostYAML struct {
	Service string `yaml:"service"`
	Ratio   string `yaml:"ratio"`
	For     string `yaml:"for"`
}

type webhookYAML struct {
	URL     string `yaml:"url"`
	Message string `yaml:"message"`
}

// Parse compiles a playbook file. Errors include line numbers.
func Parse(text []byte) (*Set, error) {
	if len(text) > maxFile {
		return nil, fmt.Errorf("file must be at most %d bytes, got %d", maxFile, len(text))
	}
	var f file
	var root yaml.Node
	dec := yaml.NewDecoder(bytes.NewReader(text))
	dec.KnownFields(true)
	if err := dec.Decode(&f); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if err := dec.Decode(&struct{}{}); !errors.Is(err, io.EOF) {
		return nil, errors.New("file must contain a single YAML document")
	}
	if err := yaml.Unmarshal(text, &root); err != nil {
		return nil, err
	}
	if len(f.Playbooks) > maxPlaybooks {
		return nil, fmt.Errorf("file must have at most %d playbooks, got %d", maxPlaybooks, len(f.Playbooks))
	}
	c, err := newCompiler(&root)
	if err != nil {
		return nil, err
	}
	set := &Set{}
	names := map[string]bool{}
	for i, y := range f.Playbooks {
		at := path{"playbooks", i}
		if names[y.Name] {
			c.addError(append(at, "name"), fmt.Errorf("duplicate name %q", y.Name))
		}
		names[y.Name] = true
		set.playbooks = append(set.playbooks, c.rule(at, y))
	}
	return set, errors.Join(c.errs...)
}

// WithDefaults returns the playbooks of s followed by the defaults that s does not override by
// name.
func (s *Set) WithDefaults(defaults *Set) *Set {
	names := map[string]bool{}
	out := &Set{}
	for _, r := range s.playbooks {
		names[r.name] = true
		out.playbooks = append(out.playbooks, r)
	}
	for _, r := range defaults.playbooks {
		if !names[r.name] {
			out.playbooks = append(out.playbooks, r)
		}
	}
	return out
}

// Match returns the name and steps of the first matching playbook, or "". An evaluation error ends
// the search, so that a later playbook does not run by accident.
func (s *Set) Match(f Facts) (name string, steps []*remediationv1.Step, err error) {
	vars := f.variables()
	for _, r := range s.playbooks {
		if f.Tied && !r.ties {
			continue
		}
		matched, err := r.when.eval(vars)
		if err != nil {
			return "", nil, fmt.Errorf("playbook %s: when: %w", r.name, err)
		}
		if !matched {
			continue
		}
		steps, err := r.expand(vars)
		if err != nil {
			return "", nil, fmt.Errorf("playbook %s: %w", r.name, err)
		}
		return r.name, steps, nil
	}
	return "", nil, nil
}

// expand evaluates the steps whose conditions are true.
func (r *rule) expand(vars map[string]any) ([]*remediationv1.Step, error) {
	var out []*remediationv1.Step
	for i, s := range r.steps {
		matched, err := s.when.eval(vars)
		if err != nil {
			return nil, fmt.Errorf("steps[%d].when: %w", i, err)
		}
		if !matched {
			continue
		}
		expanded := &remediationv1.Step{Kind: s.kind, Parameters: map[string]string{}}
		for name, t := range s.parameters {
			value, err := t.eval(vars)
			if err != nil {
				return nil, fmt.Errorf("steps[%d].%s: %w", i, name, err)
			}
			expanded.Parameters[name] = value
		}
		if err := check(s.kind, expanded.Parameters); err != nil {
			return nil, fmt.Errorf("steps[%d].%w", i, err)
		}
		out = append(out, expanded)
	}
	return out, nil
}
