package policy

import (
	"errors"
	"fmt"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
)

const (
	maxExpressionBytes = 4096
	// maxCost limits one evaluation, in CEL cost units. A comparison costs about 1.
	maxCost = 100_000
	// maxRegexp limits the instructions of a regular expression built from span data.
	maxRegexp = 1000
)

// celEnv compiles CEL expressions with these variables:
//
//	trace   duration, root_duration, critical_path, status, span_count, has_root, services
//	root    the root span; an error if there is none
//	spans   all spans: spans.exists(s, s.service == "cart" && s.status == "error")
//	span    the current span, in span or root scope
//
// fields.go defines their fields. An expression that fails, for example on a missing attribute,
// does not match.
type celEnv struct {
	trace, span *cel.Env
}

func newCELEnv() (*celEnv, error) {
	registry, err := types.NewRegistry()
	if err != nil {
		return nil, err
	}
	traceEnv, err := cel.NewEnv(
		cel.CustomTypeProvider(&provider{registry, fields()}),
		cel.CustomTypeAdapter(registry),
		cel.Variable("trace", traceType),
		cel.Variable("root", spanType),
		cel.Variable("spans", cel.ListType(spanType)),
		cel.Function("text", cel.Overload("text_dyn", []*cel.Type{cel.DynType}, cel.StringType, cel.UnaryBinding(toText))),
		cel.CrossTypeNumericComparisons(true),
		cel.ParserExpressionSizeLimit(maxExpressionBytes),
		cel.ParserRecursionLimit(64),
		cel.RegexProgramSizeLimit(maxRegexp),
	)
	if err != nil {
		return nil, err
	}
	spanEnv, err := traceEnv.Extend(cel.Variable("span", spanType))
	return &celEnv{traceEnv, spanEnv}, err
}

func (c *compiler) expression(path, text string, sc scope) predicate {
	if n := len(text); n < 1 || n > maxExpressionBytes {
		c.errorf(path, "%d bytes, want 1 to %d", n, maxExpressionBytes)
		return nil
	}
	if c.env == nil {
		l, err := newCELEnv()
		if err != nil {
			c.errorf(path, "set up expressions: %v", err)
			return nil
		}
		c.env = l
	}
	program, err := c.env.compile(text, sc)
	if err != nil {
		c.errorf(path, "%q: %v", text, err)
		return nil
	}
	return func(t *Trace, at int) bool {
		v, _, err := program.Eval(&activation{t, at})
		return err == nil && v == types.True
	}
}

func (e *celEnv) compile(text string, sc scope) (cel.Program, error) {
	env := e.trace
	if sc == spanScope {
		env = e.span
	}
	tree, issues := env.Compile(text)
	if issues.Err() != nil {
		first, _, _ := strings.Cut(issues.Errors()[0].Message, "\n")
		return nil, errors.New(first)
	}
	if out := tree.OutputType(); !out.IsExactType(cel.BoolType) && !out.IsExactType(cel.DynType) {
		return nil, fmt.Errorf("type %s, want bool", out)
	}
	return env.Program(tree, cel.EvalOptions(cel.OptOptimize), cel.CostLimit(maxCost))
}

// activation binds the variables of an expression.
type activation struct {
	trace *Trace
	at    int
}

// ResolveName implements cel.Activation.
func (a *activation) ResolveName(name string) (any, bool) {
	switch name {
	case "trace":
		return object{traceType, a.trace}, true
	case "span":
		return object{spanType, spanOf(a.trace, a.at)}, true
	case "root":
		if root := a.trace.Spans.Root(); root >= 0 {
			return object{spanType, spanOf(a.trace, root)}, true
		}
	case "spans":
		list := make([]ref.Val, a.trace.Spans.Len())
		for i := range list {
			list[i] = object{spanType, spanOf(a.trace, i)}
		}
		return types.NewRefValList(types.DefaultTypeAdapter, list), true
	}
	return nil, false
}

// Parent implements cel.Activation.
func (a *activation) Parent() cel.Activation { return nil }

// provider adds the Trace, Span and Event types to CEL's registry.
type provider struct {
	*types.Registry
	fields map[string]map[string]field
}

func (p *provider) FindStructType(name string) (*types.Type, bool) {
	if _, custom := p.fields[name]; custom {
		return types.NewTypeTypeWithParam(types.NewObjectType(name)), true
	}
	return p.Registry.FindStructType(name)
}

func (p *provider) FindStructFieldType(name, fieldName string) (*types.FieldType, bool) {
	all, custom := p.fields[name]
	if !custom {
		return p.Registry.FindStructFieldType(name, fieldName)
	}
	f, ok := all[fieldName]
	if !ok {
		return nil, false
	}
	return &types.FieldType{
		Type:    f.typ,
		IsSet:   func(any) bool { return true },
		GetFrom: func(target any) (any, error) { return f.get(target), nil },
	}, true
}
