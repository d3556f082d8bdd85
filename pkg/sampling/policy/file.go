package policy

import (
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/triflow/triflow/internal/strictyaml"
	samplingv1 "github.com/triflow/triflow/proto/gen/triflow/sampling/v1"
)

// Read parses a policy set from protojson or equivalent YAML. It also accepts short enum names such
// as "error" and Go durations such as "200ms". Unknown fields and null values are errors.
func Read(b []byte) (*samplingv1.PolicySet, error) {
	m := &samplingv1.PolicySet{}
	if protojson.Unmarshal(b, m) == nil { // the YAML parser rejects some valid JSON
		return m, nil
	}

	m = &samplingv1.PolicySet{}

	text, err := strictyaml.Parse(b)
	if err != nil {
		return nil, fmt.Errorf("read policies: %w", err)
	}
	if text == nil {
		return nil, errors.New(`read policies: the file is empty; write "policies: []" for no policies`)
	}
	if err := visit(text, m.ProtoReflect().Descriptor(), toProtoJSON); err != nil {
		return nil, fmt.Errorf("read policies: %w", err)
	}
	var tree any
	if err := text.Decode(&tree); err != nil {
		return nil, fmt.Errorf("read policies: %w", err)
	}

	plain, err := json.Marshal(tree)
	if err != nil {
		return nil, fmt.Errorf("read policies: %w", err)
	}
	if err := protojson.Unmarshal(plain, m); err != nil {
		return nil, fmt.Errorf("read policies: %w", withSourceLine(b, plain, err))
	}
	return m, nil
}

// visit calls act for each scalar of a YAML message. Aliased nodes are visited at their anchor.
func visit(n *yaml.Node, desc protoreflect.MessageDescriptor, act func(*yaml.Node, protoreflect.FieldDescriptor) error) error {
	if n.Kind == yaml.DocumentNode {
		return visit(n.Content[0], desc, act)
	}

	if n.Kind != yaml.MappingNode {
		return nil
	}

	for i := 0; i+1 < len(n.Content); i += 2 {
		key, value := n.Content[i], n.Content[i+1]
		field := desc.Fields().ByTextName(key.Value)
		if field == nil {
			field = desc.Fields().ByJSONName(key.Value)
		}

		if field == nil && key.Tag != "!!merge" {
			return fmt.Errorf("line %d: unknown field %q", key.Line, key.Value)
		}

		isScalar := value.Kind == yaml.ScalarNode && value.Tag != "!!null"
		if field != nil && field.IsList() && isScalar {
			return fmt.Errorf("line %d: %s: %s, want a list such as [%s]", value.Line, key.Value, value.Value, value.Value)
		}

		values := []*yaml.Node{value}
		if value.Kind == yaml.SequenceNode {
			values = value.Content
		}

		for _, v := range values {
			var err error
			switch {
			case v != value && strictyaml.IsNull(v):
				err = fmt.Errorf("line %d: %s: has an empty item; fill it in or remove it", v.Line, key.Value)
			case v.Kind == yaml.ScalarNode && field != nil:
				err = act(v, field)
			case field == nil:
				err = visit(v, desc, act)
			case field.Message() != nil:
				err = visit(v, field.Message(), act)
			}

			if err != nil {
				return err
			}
		}
	}

	return nil
}

// toProtoJSON rewrites a scalar to its protojson form.
func toProtoJSON(n *yaml.Node, field protoreflect.FieldDescriptor) error {
	switch {
	case strictyaml.IsNull(n) && field.ContainingMessage().Name() != "PolicySet":
		// A condition without a value would match every trace.
		return fmt.Errorf("line %d: %s: has an empty value; set it or remove the field", n.Line, field.Name())
	case field.Kind() == protoreflect.StringKind && n.Tag != "!!null":
		n.Tag = "!!str" // keep values such as 1.10 as strings
	case field.Enum() != nil && n.Tag == "!!str":
		names, long := field.Enum().Values(), enumPrefix(field.Enum())+strings.ToUpper(n.Value)
		if names.ByName(protoreflect.Name(long)) != nil {
			n.Value = long
		} else if names.ByName(protoreflect.Name(n.Value)) == nil {
			return fmt.Errorf("line %d: %s: %q, want %s", n.Line, field.Name(), n.Value, choices(field.Enum()))
		}
	case field.Message() != nil && field.Message().FullName() == "google.protobuf.Duration" && n.Tag != "!!null":
		d, err := time.ParseDuration(n.Value)
		if err != nil {
			return fmt.Errorf("line %d: %s: %q, want a duration such as 200ms", n.Line, field.Name(), n.Value)
		}

		n.Value, n.Tag = strconv.FormatFloat(d.Seconds(), 'f', -1, 64)+"s", "!!str"
	}
	return nil
}

// shortName rewrites an enum value to its short form.
func shortName(n *yaml.Node, field protoreflect.FieldDescriptor) error {
	if field.Enum() != nil {
		n.Value = strings.ToLower(strings.TrimPrefix(n.Value, enumPrefix(field.Enum())))
	}
	return nil
}

// enumPrefix returns the common prefix of the value names, derived from the UNSPECIFIED value.
func enumPrefix(e protoreflect.EnumDescriptor) string {
	return strings.TrimSuffix(string(e.Values().ByNumber(0).Name()), "UNSPECIFIED")
}

// choices lists the short names of an enum.
func choices(e protoreflect.EnumDescriptor) string {
	var names []string
	for i := 1; i < e.Values().Len(); i++ {
		names = append(names, strings.ToLower(strings.TrimPrefix(string(e.Values().Get(i).Name()), enumPrefix(e))))
	}
	return strings.Join(names, ", ")
}

// Write formats a policy set as YAML that Read accepts.
func Write(m *samplingv1.PolicySet) ([]byte, error) {
	text, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(m)
	if err != nil {
		return nil, fmt.Errorf("write policies: %w", err)
	}
	var tree yaml.Node
	if err := yaml.Unmarshal(text, &tree); err != nil { // JSON is YAML
		return nil, fmt.Errorf("write policies: %w", err)
	}
	if err := visit(&tree, m.ProtoReflect().Descriptor(), shortName); err != nil {
		return nil, fmt.Errorf("write policies: %w", err)
	}
	setStyle(&tree)
	return yaml.Marshal(&tree)
}

// setStyle uses flow style for collections of scalars and block style otherwise.
func setStyle(n *yaml.Node) {
	n.Style = 0
	for _, c := range n.Content {
		setStyle(c)
	}

	plain := true
	for _, c := range n.Content {
		plain = plain && c.Kind == yaml.ScalarNode
	}

	isCollection := len(n.Content) > 0 || n.Kind != yaml.ScalarNode
	if isCollection && plain {
		n.Style = yaml.FlowStyle
	}
}
