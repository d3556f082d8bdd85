package playbook

import (
	"errors"
	"fmt"
	"reflect"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/ext"
	"go.yaml.in/yaml/v3"

	remediationv1 "github.com/triflow/triflow/proto/gen/triflow/remediation/v1"
)

const (
	// maxCost limits the CEL cost of one evaluation. A comparison costs about 1.
	maxCost = 100_000
	// maxExpression limits the length of an expression in bytes.
	maxExpression = 4 << 10
	// maxValue limits an expanded template, in bytes.
	maxValue = 4 << 10
)

// condition is a compiled boolean expression. The zero value is always true.
type condition struct{ program cel.Program }

// template is text with expressions in it.
type template []part

// part is literal text, or an expression when program is set.
type part struct {
	text    string
	program cel.Program
}

func (f Facts) variables() map[string]any {
	return map[string]any{"tenant": f.Tenant, "cause": f.Cause, "incident": f.Incident, "webhook_url": f.WebhookURL}
}

func (c condition) eval(vars map[string]any) (bool, error) {
	if c.program == nil {
		return true, nil
	}
	v, _, err := c.program.Eval(vars)
	if err != nil {
		return false, err
	}
	return v == types.True, nil
}

func (t template) eval(vars map[string]any) (string, error) {
	var b strings.Builder
	for _, p := range t {
		b.WriteString(p.text)
		if p.program == nil {
			continue
		}
		v, _, err := p.program.Eval(vars)
		if err != nil {
			return "", err
		}
		s, ok := asString(v)
		if !ok {
			return "", fmt.Errorf("cannot convert %s to a string", v.Type().TypeName())
		}
		if b.WriteString(s); b.Len() > maxValue {
			return "", fmt.Errorf("value exceeds %d bytes", maxValue)
		}
	}
	return b.String(), nil
}

func asString(v ref.Val) (string, bool) {
	s, ok := v.ConvertToType(types.StringType).(types.String)
	return string(s), ok
}

// path locates a YAML node by its keys and indexes.
type path []any

// compiler compiles a file and collects its errors.
type compiler struct {
	root *yaml.Node
	env  *cel.Env
	errs []error
}

func newCompiler(root *yaml.Node) (*compiler, error) {
	cause, incident := reflect.TypeFor[Cause](), reflect.TypeFor[Incident]()
	env, err := cel.NewEnv(
		ext.NativeTypes(cause, incident, ext.ParseStructTags(true)),
		cel.Variable("cause", cel.ObjectType(cause.String())),
		cel.Variable("incident", cel.ObjectType(incident.String())),
		cel.Variable("tenant", cel.StringType),
		cel.Variable("webhook_url", cel.StringType),
		ext.Strings(),
	)
	if err != nil {
		return nil, fmt.Errorf("create CEL environment: %w", err)
	}
	return &compiler{root: root, env: env}, nil
}

func (c *compiler) rule(at path, y ruleYAML) *rule {
	r := &rule{name: y.Name, ties: y.Ties}
	if y.Name == "" || len(y.Name) > 64 {
		c.addError(at, fmt.Errorf("name must be 1 to 64 bytes, got %d", len(y.Name)))
	}
	if y.When == "" {
		c.addError(at, errors.New(`when is required (use "true" to always match)`))
	}
	r.when = c.condition(at.to("when"), y.When)
	if len(y.Steps) > maxSteps {
		c.addError(at, fmt.Errorf("must have at most %d steps, got %d", maxSteps, len(y.Steps)))
	}
	for i, s := range y.Steps {
		r.steps = append(r.steps, c.step(at.to("steps").to(i), s))
	}
	return r
}

func (c *compiler) step(at path, y stepYAML) step {
	s := step{when: c.condition(at.to("when"), y.When)}
	switch {
	case (y.SamplingBoost == nil) == (y.Webhook == nil):
		c.addError(at, errors.New("must have exactly one of sampling_boost and webhook"))
	case y.SamplingBoost != nil:
		s.kind = remediationv1.ActionKind_ACTION_KIND_SAMPLING_BOOST
		b := *y.SamplingBoost
		s.parameters = c.templates(at.to("sampling_boost"), map[string]string{"service": b.Service, "ratio": b.Ratio, "for": b.For})
		c.checkFixed(at.to("sampling_boost"), s)
	default:
		s.kind = remediationv1.ActionKind_ACTION_KIND_WEBHOOK
		s.parameters = c.templates(at.to("webhook"), map[string]string{"url": y.Webhook.URL, "message": y.Webhook.Message})
		c.checkFixed(at.to("webhook"), s)
	}
	return s
}

// checkFixed validates literal values. Values with expressions are validated after evaluation.
func (c *compiler) checkFixed(at path, s step) {
	for name, t := range s.parameters {
		if fixed, ok := t.fixed(); ok {
			if err := checkValue(s.kind, name, fixed); err != nil {
				c.addError(at.to(name), err)
			}
		}
	}
}

func (t template) fixed() (string, bool) {
	text := ""
	for _, p := range t {
		if p.program != nil {
			return "", false
		}
		text += p.text
	}
	return text, true
}

func (c *compiler) condition(at path, text string) condition {
	if text == "" {
		return condition{}
	}
	program, out, err := c.compile(text)
	if err == nil && !out.IsExactType(cel.BoolType) {
		err = fmt.Errorf("%q must be a bool, got %s", text, out)
	}
	c.addError(at, err)
	return condition{program}
}

func (c *compiler) templates(at path, values map[string]string) map[string]template {
	out := map[string]template{}
	for name, text := range values {
		t, err := c.template(text)
		c.addError(at.to(name), err)
		out[name] = t
	}
	return out
}

// template splits text into literals and ${…} expressions, each of which ends at the first "}".
func (c *compiler) template(text string) (template, error) {
	var out template
	for {
		before, rest, found := strings.Cut(text, "${")
		out = append(out, part{text: before})
		if !found {
			return out, nil
		}
		expression, after, closed := strings.Cut(rest, "}")
		if !closed {
			return nil, fmt.Errorf("unterminated ${ in %q", text)
		}
		program, kind, err := c.compile(expression)
		if err != nil {
			return nil, err
		}
		switch kind.Kind() {
		case types.StringKind, types.IntKind, types.UintKind, types.DoubleKind, types.BoolKind, types.TimestampKind:
		default:
			return nil, fmt.Errorf("%q must be a string or number, got %s", expression, kind)
		}
		out = append(out, part{program: program})
		text = after
	}
}

func (c *compiler) compile(text string) (cel.Program, *cel.Type, error) {
	if len(text) > maxExpression {
		return nil, nil, fmt.Errorf("expression must be at most %d bytes, got %d", maxExpression, len(text))
	}
	ast, issues := c.env.Compile(text)
	if issues.Err() != nil {
		first := issues.Errors()[0]
		return nil, nil, fmt.Errorf("%q: column %d: %s", text, first.Location.Column()+1, first.Message)
	}
	program, err := c.env.Program(ast, cel.CostLimit(maxCost))
	if err != nil {
		return nil, nil, fmt.Errorf("%q: %w", text, err)
	}
	return program, ast.OutputType(), nil
}

// addError records a non-nil err with its line and path.
func (c *compiler) addError(at path, err error) {
	if err != nil {
		c.errs = append(c.errs, fmt.Errorf("line %d: %s: %w", c.line(at), at, err))
	}
}

// line returns the line of the deepest existing node on the path.
func (c *compiler) line(at path) int {
	node := c.root
	if node.Kind == yaml.DocumentNode && len(node.Content) > 0 {
		node = node.Content[0]
	}
	for _, p := range at {
		next := child(node, p)
		if next == nil {
			break
		}
		node = next
	}
	return node.Line
}

func child(node *yaml.Node, p any) *yaml.Node {
	switch key := p.(type) {
	case int:
		if node.Kind == yaml.SequenceNode && key < len(node.Content) {
			return node.Content[key]
		}
	case string:
		for i := 0; node.Kind == yaml.MappingNode && i+1 < len(node.Content); i += 2 {
			if node.Content[i].Value == key {
				return node.Content[i+1]
			}
		}
	}
	return nil
}

func (p path) to(next any) path { return append(p[:len(p):len(p)], next) }

func (p path) String() string {
	text := ""
	for _, e := range p {
		switch e := e.(type) {
		case int:
			text += fmt.Sprintf("[%d]", e)
		case string:
			text += "." + e
		}
	}
	return strings.TrimPrefix(text, ".")
}
