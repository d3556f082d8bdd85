package knowledge

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/triflow/triflow/internal/strictyaml"
	"github.com/triflow/triflow/pkg/cause/evidence"
	"github.com/triflow/triflow/pkg/cause/fact"
)

// maxPrior keeps one definition from overriding all evidence.
const maxPrior = 100

var namePattern = regexp.MustCompile(`^[a-z][a-z0-9_]*$`)

func validateSymptom(node *yaml.Node, s *Symptom) error {
	switch {
	case !namePattern.MatchString(string(s.Name)):
		return strictyaml.Errorf(node, "name", "must match %s, got %q", namePattern, s.Name)
	case s.Metric == nil && s.Text == nil && s.Severity == "" && Default().Symptom(s.Name) == nil:
		return strictyaml.Errorf(node, "name", "the new symptom %q requires metric, text or severity", s.Name)
	case s.Metric != nil && s.Severity != "":
		return strictyaml.Errorf(node, "severity", "cannot be combined with metric; add a state to the metric under metrics")
	case s.For < 0:
		return strictyaml.Errorf(node, "for", "must not be negative, got %v", s.For)
	}
	return strictyaml.CheckOptional(node, "severity", s.Severity, "info", "warning", "critical")
}

func validateFault(node *yaml.Node, f *Fault) error {
	emptyGroup := slices.ContainsFunc(f.Required, func(group []fact.Symptom) bool { return len(group) == 0 })
	switch {
	case !namePattern.MatchString(string(f.Kind)):
		return strictyaml.Errorf(node, "kind", "must match %s, got %q", namePattern, f.Kind)
	case f.Title == "":
		return strictyaml.Errorf(node, "title", "must not be empty")
	case !(f.Prior >= 0 && f.Prior <= maxPrior):
		return strictyaml.Errorf(node, "prior", "must be between 0 and %d, got %v", maxPrior, f.Prior)
	case emptyGroup || len(f.Required) == 0 && f.Kind != Unknown:
		return strictyaml.Errorf(node, "required", "must have at least one group, each with at least one symptom")
	}

	for _, name := range slices.Sorted(maps.Keys(f.Expected)) {
		if p := f.Expected[name]; !(p > 0 && p < 1) {
			return strictyaml.Errorf(node, "expected", "%s must be above 0 and below 1, got %v", name, p)
		}
	}
	return strictyaml.CheckAllowed(node, "entities", f.Entities,
		evidence.Service, evidence.Database, evidence.Queue, evidence.External, evidence.Host)
}

func (b *Base) validateReferences(node *yaml.Node, f *Fault) error {
	check := func(field string, names []fact.Symptom) error {
		for _, name := range names {
			if b.Symptom(name) == nil {
				return strictyaml.Errorf(node, field, "unknown symptom %q", name)
			}
		}
		return nil
	}
	required := slices.Concat(f.Required...)

	for _, name := range f.Contradicting {
		if slices.Contains(required, name) {
			return strictyaml.Errorf(node, "contradicting", "%s is also required", name)
		}
	}
	return cmp.Or(
		check("required", required),
		check("expected", slices.Sorted(maps.Keys(f.Expected))),
		check("contradicting", f.Contradicting),
	)
}

// checkState returns an error unless a bad state can have the named symptom.
func (b *Base) checkState(name string) error {
	if b.Symptom(fact.Symptom(name)) == nil {
		return fmt.Errorf("unknown symptom %q", name)
	}
	return nil
}
