package rules

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"go.yaml.in/yaml/v3"
	"google.golang.org/protobuf/proto"

	"github.com/triflow/triflow/internal/strictyaml"
	"github.com/triflow/triflow/pkg/summary"
	diagnosisv1 "github.com/triflow/triflow/proto/gen/triflow/diagnosis/v1"
)

const maxRules, maxFieldBytes = 500, 256

type field struct{ name, value string }

func fieldsOf(r *diagnosisv1.Rule) []field {
	return []field{
		{"environment", r.GetEnvironment()},
		{"namespace", r.GetNamespace()},
		{"service", r.GetService()},
		{"route", r.GetRoute()},
		{"log", r.GetLog()},
		{"importance", r.GetImportance()},
		{"team", r.GetTeam()},
	}
}

// ETag returns a nonempty digest of the contents of l.
func (l List) ETag() string {
	var text []byte
	for _, r := range l {
		text = fmt.Appendf(text, "%q", fieldsOf(r))
	}

	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:8])
}

// Validate returns an error that names the first invalid rule and its field. It accepts the rules that stored already has, so that
// they prevent no other edit. stored may be nil.
func (l List) Validate(stored List) error {
	if len(l) > maxRules {
		return fmt.Errorf("must have at most %d rules, got %d", maxRules, len(l))
	}

	for i, r := range l {
		if err := validate(r); err != nil && !stored.Has(r) {
			return fmt.Errorf("rule %d: %w", i+1, err)
		}
	}
	return nil
}

// Has reports whether l has a rule with the contents of r.
func (l List) Has(r *diagnosisv1.Rule) bool {
	return slices.ContainsFunc(l, func(other *diagnosisv1.Rule) bool { return proto.Equal(other, r) })
}

func validate(r *diagnosisv1.Rule) error {
	for _, f := range fieldsOf(r) {
		if len(f.value) > maxFieldBytes {
			return fmt.Errorf("%s must be at most %d bytes, got %d", f.name, maxFieldBytes, len(f.value))
		}
		if strings.TrimSpace(f.value) != f.value || strings.ContainsFunc(f.value, unicode.IsControl) {
			return fmt.Errorf("%s must not have control characters or surrounding spaces, got %q", f.name, f.value)
		}
	}

	switch importance := r.GetImportance(); {
	case importance == "" && r.GetTeam() == "":
		return errors.New("importance or team is required")
	case r.GetLog() != "" && (r.GetRoute() != "" || r.GetTeam() != ""):
		return errors.New("log cannot be combined with route or team")
	case hasVariableWord(r.GetLog()):
		return fmt.Errorf("log cannot match, because %s replaces each word with a digit in a message", summary.Wildcard)
	case importance != "" && !IsImportance(importance):
		return fmt.Errorf("importance must be one of critical, high, medium and low, got %q", importance)
	case lowersByOmission(r):
		return fmt.Errorf(`%s importance needs an environment, a namespace, a service or a route; to lower every incident, set service to "*"`, importance)
	case strings.Contains(r.GetService(), ",namespace="), strings.Contains(r.GetService(), ",environment="):
		return errors.New("service must be a name, not an ID; set namespace and environment separately")
	}
	return nil
}

// Parse decodes and validates a YAML or JSON document with the list "rules". It also returns the optional
// field "etag", which the response of GetRules has. Unknown fields and empty values are errors.
func Parse(text []byte) (list List, etag string, err error) {
	errNoRules := errors.New(`rules is required; write "rules: []" for an empty list`)

	root, err := strictyaml.Parse(text)
	if err != nil {
		return nil, "", err
	}
	if root == nil {
		return nil, "", errNoRules
	}

	var document struct {
		Rules []yaml.Node `yaml:"rules"`
		ETag  string      `yaml:"etag"`
		// Warnings is a part of the response of GetRules, and is ignored.
		Warnings []string `yaml:"warnings"`
	}
	if err := strictyaml.Decode(root, &document); err != nil {
		return nil, "", err
	}
	if document.Rules == nil {
		return nil, "", errNoRules
	}

	for i := range document.Rules {
		r, err := decodeRule(&document.Rules[i])
		if err != nil {
			return nil, "", err
		}

		list = append(list, r)
	}
	return list, document.ETag, list.Validate(nil)
}

func decodeRule(node *yaml.Node) (*diagnosisv1.Rule, error) {
	var r struct {
		Environment string `yaml:"environment"`
		Namespace   string `yaml:"namespace"`
		Service     string `yaml:"service"`
		Route       string `yaml:"route"`
		Log         string `yaml:"log"`
		Importance  string `yaml:"importance"`
		Team        string `yaml:"team"`
	}
	if err := strictyaml.Decode(node, &r); err != nil {
		return nil, err
	}

	rule := &diagnosisv1.Rule{
		Environment: r.Environment, Namespace: r.Namespace, Service: r.Service, Route: r.Route, Log: r.Log,
		Importance: r.Importance, Team: r.Team,
	}

	var names []string
	for _, f := range fieldsOf(rule) {
		names = append(names, f.name)
	}

	// An empty value would match everything. The response of GetRules has every field, with "" for those that are unset.
	isFromResponse := len(node.Content) == 2*len(names) && !slices.ContainsFunc(node.Content, strictyaml.IsNull)
	if isFromResponse {
		return rule, nil
	}
	return rule, strictyaml.RequireValues(node, names...)
}

func hasVariableWord(pattern string) bool {
	template := string(summary.AppendTemplate(nil, []byte(pattern)))

	return strings.Count(template, summary.Wildcard) > strings.Count(pattern, summary.Wildcard)
}
