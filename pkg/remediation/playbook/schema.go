package playbook

import (
	_ "embed"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"
)

//go:embed schema.json
var schemaJSON string

// Schema returns the JSON Schema with which Parse validates files. Parse also checks what a schema
// cannot express: expressions, URL syntax, limits on durations, and the names of other playbooks.
func Schema() string { return schemaJSON }

const schemaURL = "urn:triflow:playbooks"

// newCompiler returns a compiler that has the schema. It is not safe for concurrent use.
func newCompiler() *jsonschema.Compiler {
	c := jsonschema.NewCompiler()
	doc, err := jsonschema.UnmarshalJSON(strings.NewReader(schemaJSON))
	if err == nil {
		err = c.AddResource(schemaURL, doc)
	}
	if err != nil {
		panic(err) // the file is embedded and tested
	}
	return c
}

var compiledSchema = sync.OnceValue(func() *jsonschema.Schema { return newCompiler().MustCompile(schemaURL) })

// reportViolations records the leaves of a tree of validation errors.
func (d *document) reportViolations(c *jsonschema.Compiler, e *jsonschema.ValidationError) {
	if _, oneOf := e.ErrorKind.(*kind.OneOf); len(e.Causes) > 0 && !oneOf {
		for _, cause := range e.Causes {
			d.reportViolations(c, cause)
		}
		return
	}

	at, schema := location{d, e.InstanceLocation}, c.MustCompile(e.SchemaURL)
	unknown, ok := e.ErrorKind.(*kind.AdditionalProperties)
	if !ok {
		at.errorf("%s", describeViolation(e, schema))
		return
	}

	hint := "the action has no parameters"
	if len(schema.Properties) > 0 {
		hint = "the fields are " + strings.Join(slices.Sorted(maps.Keys(schema.Properties)), ", ")
	}

	for _, name := range unknown.Properties {
		at.to(name).errorf("unknown field; %s", hint)
	}
}

// describeViolation never quotes a value that may be a URL.
func describeViolation(e *jsonschema.ValidationError, schema *jsonschema.Schema) string {
	switch k := e.ErrorKind.(type) {
	case *kind.Enum:
		if k.Got == nil {
			return fmt.Sprintf("must be one of %v, got no value", k.Want)
		}

		return fmt.Sprintf("must be one of %v, got %q", k.Want, fmt.Sprint(k.Got))
	case *kind.Type:
		return fmt.Sprintf("must be of type %s, got %s", strings.Join(k.Want, " or "), k.Got)
	case *kind.Required:
		return strings.Join(k.Missing, ", ") + " is required"
	case *kind.DependentRequired:
		return fmt.Sprintf("%s is required with %s", strings.Join(k.Missing, ", "), k.Prop)
	case *kind.InvalidJsonValue:
		return "must be valid in JSON; quote dates and keys that are not strings, and use finite numbers"
	case *kind.MinItems, *kind.MinLength:
		return "must not be empty"
	case *kind.Pattern:
		return "must be " + schema.Title
	case *kind.OneOf, *kind.MinProperties, *kind.MaxProperties:
		if schema.Title != "" {
			return "must have " + schema.Title
		}
	}
	return e.BasicOutput().Error.String()
}
