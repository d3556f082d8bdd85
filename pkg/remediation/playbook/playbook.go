// Package playbook maps the cause of an incident to remediation steps. Playbooks are YAML files in
// the format of Schema, which docs/how-to/remediation.md#playbooks describes.
package playbook

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

// DataPrefix precedes the keys of a webhook's data in the parameters of a step.
const DataPrefix = "data."

// IsURL reports whether a step parameter is a URL, which may contain a secret.
func IsURL(parameter string) bool {
	return parameter == "url" || parameter == "undo_url" || parameter == "dry_run_url"
}

// ErrSuppressed is the error of a matching playbook with an empty list of steps.
var ErrSuppressed = errors.New("the playbook has no steps and suppresses later playbooks")

// Set is an ordered list of playbooks. It is immutable and safe for concurrent use.
type Set struct {
	playbooks []*rule
}

// Playbook describes a member of a Set.
type Playbook struct {
	Name        string
	Description string
	Mode        remediationv1.Mode
	// Source is the file and line of the definition, or of the entry that adjusts it.
	Source string
}

// Match is the result of evaluating a playbook. The caller owns its messages.
type Match struct {
	Playbook
	// Matched reports whether the playbook applies, and Reason explains why or why not.
	Matched bool
	Reason  string
	// Steps have a kind and expanded parameters. The URLs of a webhook may contain secrets.
	Steps []*remediationv1.Step
	// Verification is nil if the steps only collect evidence.
	Verification *remediationv1.Verification
	// Digest changes if the steps or the verification of the playbook are edited.
	Digest string
	// Err is ErrSuppressed or an evaluation error. If it is set, there are no steps and no later
	// playbook matches, so that a more general one does not run by accident.
	Err error
}

type rule struct {
	Playbook
	disabled           bool
	selector           selector
	when               []expression
	stableFor, timeout time.Duration
	steps              []step
}

type step struct {
	kind       remediationv1.ActionKind
	parameters map[string]template
}

// Playbooks returns the enabled playbooks in order.
func (s *Set) Playbooks() []Playbook {
	var out []Playbook
	for _, r := range s.playbooks {
		if !r.disabled {
			out = append(out, r.Playbook)
		}
	}
	return out
}

// Match returns the playbooks that apply to a cause of the incident, in order of preference. Only
// the last can have an error. Nothing matches a nil cause.
func (s *Set) Match(tenant string, incident *diagnosisv1.Incident, cause *diagnosisv1.Cause) []Match {
	matches := []Match{}
	for _, m := range s.Explain(tenant, incident, cause) {
		if m.Matched || m.Err != nil {
			matches = append(matches, m)
		}
	}
	return matches
}

// Explain is like Match but returns a result for every playbook, including disabled ones.
func (s *Set) Explain(tenant string, incident *diagnosisv1.Incident, cause *diagnosisv1.Cause) []Match {
	f := facts{tenant, cause, incident}
	var skip string
	if cause == nil {
		skip = "the incident has no cause"
	}

	out := make([]Match, len(s.playbooks))
	for i, r := range s.playbooks {
		switch {
		case r.disabled:
			out[i].Reason = "disabled at " + r.Source
		case skip != "":
			out[i].Reason = skip
		default:
			out[i] = r.evaluate(f)
		}

		out[i].Playbook = r.Playbook
		if err := out[i].Err; err != nil {
			out[i].Reason, skip = err.Error(), "matching stopped at "+r.Name
		}
	}
	return out
}

func (r *rule) evaluate(f facts) Match {
	met, unmet := r.selector.evaluate(f)
	if len(unmet) > 0 {
		return Match{Reason: strings.Join(unmet, "; ")}
	}

	for _, e := range r.when {
		value, err := e.evaluate(f)
		if err != nil {
			return Match{Err: fmt.Errorf("when: %w", err)}
		}

		reason := fmt.Sprintf("`%s` is %s", strings.Join(strings.Fields(e.source), " "), value)
		if value != "true" {
			return Match{Reason: reason}
		}

		met = append(met, reason)
	}
	if len(r.steps) == 0 {
		return Match{Matched: true, Err: ErrSuppressed}
	}
	if len(met) == 0 {
		met = []string{"the playbook has no conditions"}
	}

	steps, err := r.expand(f)
	if err != nil {
		return Match{Err: err}
	}
	return Match{Matched: true, Reason: strings.Join(met, "; "), Steps: steps, Verification: r.verification(), Digest: r.digest()}
}

func (r *rule) digest() string {
	h := sha256.New()
	fmt.Fprintln(h, r.stableFor, r.timeout)

	for _, s := range r.steps {
		fmt.Fprintln(h, s.kind)

		for _, name := range slices.Sorted(maps.Keys(s.parameters)) {
			fmt.Fprintf(h, "%q %q\n", name, s.parameters[name].literals)

			for _, e := range s.parameters[name].expressions {
				fmt.Fprintf(h, "%q\n", e.source)
			}
		}
	}
	return hex.EncodeToString(h.Sum(nil)[:8])
}

func (r *rule) expand(f facts) ([]*remediationv1.Step, error) {
	steps := make([]*remediationv1.Step, len(r.steps))
	for i, s := range r.steps {
		steps[i] = &remediationv1.Step{Kind: s.kind, Parameters: map[string]string{}}
		for _, name := range slices.Sorted(maps.Keys(s.parameters)) {
			value, err := s.parameters[name].expand(f)
			if err != nil {
				return nil, fmt.Errorf("steps[%d]: %s: %w", i, name, err)
			}

			steps[i].Parameters[name] = value
		}
	}
	return steps, nil
}

func (r *rule) verification() *remediationv1.Verification {
	if r.onlyBoostsSampling() {
		return nil
	}

	return &remediationv1.Verification{
		Description: fmt.Sprintf("Within %s, the signals of the incident must be normal for %s while traffic flows.",
			formatDuration(r.timeout), formatDuration(r.stableFor)),
		StableFor: durationpb.New(r.stableFor),
		Timeout:   durationpb.New(r.timeout),
	}
}

// onlyBoostsSampling reports whether every step is a sampling boost.
func (r *rule) onlyBoostsSampling() bool {
	for _, s := range r.steps {
		if s.kind != remediationv1.ActionKind_ACTION_KIND_SAMPLING_BOOST {
			return false
		}
	}
	return true
}

// formatDuration omits trailing zero units.
func formatDuration(d time.Duration) string {
	return strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(d.String())
}
