package knowledge

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/triflow/triflow/pkg/rca/evidence"
	"github.com/triflow/triflow/pkg/rca/symptom"
)

// Limits that keep one definition from overriding all evidence.
const (
	maxWeight = 5
	maxPrior  = 100
)

var namePattern = regexp.MustCompile(`^[a-z][a-z0-9_]*$`)

// decodeStrict decodes a mapping into a pointer to a struct. Unlike yaml.Node.Decode, it rejects
// unknown fields and reports the line of an invalid regular expression.
func decodeStrict(node *yaml.Node, target any) error {
	if node.Kind != yaml.MappingNode && node.Tag != "!!null" {
		return fmt.Errorf("line %d: must be a mapping", node.Line)
	}
	value := reflect.ValueOf(target).Elem()
	var names []string
	for field := range value.Type().Fields() {
		names = append(names, field.Tag.Get("yaml"))
	}
	seen := map[string]bool{}
	for pair := range slices.Chunk(node.Content, 2) {
		name := pair[0].Value
		i := slices.Index(names, name)
		if i < 0 {
			return fieldError(node, name, "unknown field, must be one of %s", strings.Join(names, ", "))
		}
		if seen[name] {
			return fieldError(node, name, "must be set only once")
		}
		seen[name] = true
		if value.Field(i).Type() == reflect.TypeOf(namePattern) && pair[1].Kind != yaml.ScalarNode {
			return fieldError(node, name, "must be a string")
		}
		if err := pair[1].Decode(value.Field(i).Addr().Interface()); err != nil {
			return fieldError(node, name, "%w", err)
		}
	}
	return nil
}

// fieldError returns an error with the line of a field, or that of its mapping if it is missing.
func fieldError(mapping *yaml.Node, field, format string, args ...any) error {
	line := mapping.Line
	for pair := range slices.Chunk(mapping.Content, 2) {
		if pair[0].Value == field {
			line = pair[0].Line
		}
	}
	return fmt.Errorf("line %d: %s: %w", line, field, fmt.Errorf(format, args...))
}

func checkAllowed[T ~string](node *yaml.Node, field string, values []T, allowed ...T) error {
	for _, v := range values {
		if !slices.Contains(allowed, v) {
			return fieldError(node, field, "must be one of %v, got %q", allowed, v)
		}
	}
	return nil
}

func validateSymptom(node *yaml.Node, s *Symptom) error {
	switch {
	case !namePattern.MatchString(string(s.Name)):
		return fieldError(node, "name", "must match %s, got %q", namePattern, s.Name)
	case !(s.Weight >= 0 && s.Weight <= maxWeight):
		return fieldError(node, "weight", "must be between 0 and %d, got %v", maxWeight, s.Weight)
	case s.Metric == nil && s.Text == nil && Default().Symptom(s.Name) == nil:
		return fieldError(node, "name", "the new symptom %q requires metric or text", s.Name)
	}
	return checkAllowed(node, "induced_by", s.InducedBy, EffectDependency, EffectLoad, EffectStall)
}

func validateFault(node *yaml.Node, f *Fault) error {
	emptyGroup := slices.ContainsFunc(f.Required, func(group []symptom.Kind) bool { return len(group) == 0 })
	switch {
	case !namePattern.MatchString(string(f.Kind)):
		return fieldError(node, "kind", "must match %s, got %q", namePattern, f.Kind)
	case f.Title == "":
		return fieldError(node, "title", "must not be empty")
	case !(f.Prior >= 0 && f.Prior <= maxPrior):
		return fieldError(node, "prior", "must be between 0 and %d, got %v", maxPrior, f.Prior)
	case emptyGroup || len(f.Required) == 0 && f.Kind != Unknown:
		return fieldError(node, "required", "must have at least one group, each with at least one symptom")
	case f.Induces != "" && f.Induces != EffectLoad && f.Induces != EffectStall:
		return fieldError(node, "induces", "must be %s or %s, got %q", EffectLoad, EffectStall, f.Induces)
	}
	for _, name := range slices.Sorted(maps.Keys(f.Expected)) {
		if p := f.Expected[name]; !(p > 0 && p < 1) {
			return fieldError(node, "expected", "%s must be above 0 and below 1, got %v", name, p)
		}
	}
	return checkAllowed(node, "entities", f.Entities,
		evidence.Service, evidence.Database, evidence.Queue, evidence.External, evidence.Host)
}

func (b *Base) validateReferences(node *yaml.Node, f *Fault) error {
	check := func(field string, names []symptom.Kind) error {
		for _, name := range names {
			if b.Symptom(name) == nil {
				return fieldError(node, field, "unknown symptom %q", name)
			}
		}
		return nil
	}
	required := slices.Concat(f.Required...)
	for _, name := range f.Contradicting {
		if slices.Contains(required, name) {
			return fieldError(node, "contradicting", "%s is also required", name)
		}
	}
	return cmp.Or(
		check("required", required),
		check("expected", slices.Sorted(maps.Keys(f.Expected))),
		check("contradicting", f.Contradicting),
	)
}
