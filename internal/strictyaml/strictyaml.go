// Package strictyaml decodes YAML mappings and reports the line and field of each error.
package strictyaml

import (
	"encoding"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Decode decodes a mapping into a pointer to a struct. Unlike yaml.Node.Decode, it rejects unknown
// fields and reports the line of an invalid regular expression.
func Decode(node *yaml.Node, target any) error {
	if node.Kind != yaml.MappingNode && node.Tag != "!!null" {
		return fmt.Errorf("line %d: must be a mapping", node.Line)
	}

	value := reflect.ValueOf(target).Elem()
	var names []string
	fields := map[string]reflect.Value{}
	for _, field := range reflect.VisibleFields(value.Type()) {
		if name := field.Tag.Get("yaml"); name != "" && !field.Anonymous {
			names = append(names, name)
			fields[name] = value.FieldByIndex(field.Index)
		}
	}

	for pair := range slices.Chunk(node.Content, 2) {
		name := pair[0].Value
		field, unset := fields[name]
		switch {
		case !slices.Contains(names, name):
			return Errorf(node, name, "unknown field, must be one of %s", strings.Join(names, ", "))
		case !unset:
			return Errorf(node, name, "must be set only once")
		case field.Type().Implements(reflect.TypeFor[encoding.TextUnmarshaler]()) && pair[1].Kind != yaml.ScalarNode:
			return Errorf(node, name, "must be a string")
		}
		delete(fields, name)
		if err := pair[1].Decode(field.Addr().Interface()); err != nil {
			return Errorf(node, name, "%w", err)
		}
	}
	return nil
}

// Errorf returns an error with the line of a field, or that of its mapping if it is missing.
func Errorf(mapping *yaml.Node, field, format string, args ...any) error {
	line := mapping.Line
	for pair := range slices.Chunk(mapping.Content, 2) {
		if pair[0].Value == field {
			line = pair[0].Line
		}
	}
	return fmt.Errorf("line %d: %s: %w", line, field, fmt.Errorf(format, args...))
}

// CheckAllowed returns an error if one of the values of a field is not allowed.
func CheckAllowed[T ~string](node *yaml.Node, field string, values []T, allowed ...T) error {
	for _, v := range values {
		if !slices.Contains(allowed, v) {
			return Errorf(node, field, "must be one of %v, got %q", allowed, v)
		}
	}
	return nil
}

// CheckOptional is like CheckAllowed for a single value that may be empty.
func CheckOptional[T ~string](node *yaml.Node, field string, value T, allowed ...T) error {
	if value == "" {
		return nil
	}
	return CheckAllowed(node, field, []T{value}, allowed...)
}
